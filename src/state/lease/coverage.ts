// Remembers which sets of keys contain all keys of a large lease. While authentication is enabled,
// each put with a lease and each renewal asks this about the caller's permissions.

/** A set of keys in latin1 that never changes. */
export interface KeyFilter {
  has(key: string): boolean;
}

/** The keys of a smaller lease are checked each time. */
export const coveredKeysMin = 64;
/** The maximum number of sets for one lease. Beyond it, the oldest is forgotten. */
export const filtersMax = 32;

export class Coverage {
  #filters: readonly KeyFilter[] = [];

  includes(filter: KeyFilter): boolean {
    return this.#filters.includes(filter);
  }

  add(filter: KeyFilter): void {
    this.#filters = [...this.#filters, filter].slice(-filtersMax);
  }

  onAttached(key: string): void {
    this.#filters = this.#filters.filter((filter) => filter.has(key));
  }
}

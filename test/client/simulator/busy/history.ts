// Every change of a cluster's keys, in the order of the revisions.

export interface Change {
  readonly key: string;
  /** It is undefined if the key was deleted. */
  readonly value: string | undefined;
  readonly revision: number;
  readonly createRevision: number;
  readonly lease: bigint;
}

export class History<T extends Change = Change> {
  readonly changes: T[] = [];
  revision = 1;
  onChange: ((change: T) => void) | undefined;
  readonly #changesByKey = new Map<string, T[]>();

  add(change: T): void {
    const changes = this.#changesByKey.get(change.key) ?? [];
    changes.push(change);
    this.#changesByKey.set(change.key, changes);
    this.changes.push(change);
    this.revision = change.revision;
    this.onChange?.(change);
  }

  /** @returns undefined if the key does not exist at that revision. */
  get(key: string, revision = this.revision): T | undefined {
    const change = this.#changesByKey.get(key)?.findLast((one) => one.revision <= revision);
    return change?.value === undefined ? undefined : change;
  }

  /** Lists the keys that exist at a revision, in their order. */
  list(isWanted: (key: string) => boolean, revision = this.revision): T[] {
    const keys = [...this.#changesByKey.keys()].filter(isWanted).sort();
    return keys.flatMap((key) => this.get(key, revision) ?? []);
  }

  listChanges(prefix: string, from = 0, to = this.revision): T[] {
    return this.changes.filter(
      ({ key, revision }) => revision >= from && revision <= to && key.startsWith(prefix),
    );
  }
}

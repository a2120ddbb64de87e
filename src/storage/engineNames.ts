// The packages that bind LMDB.

/** The packages, in the order in which they are tried. */
export const engineNames = ["node-lmdb", "lmdb"] as const;
export type EngineName = (typeof engineNames)[number];

/**
 * The values of the option. `auto` selects the package that wrote the data if it loads, and
 * otherwise the first one that does.
 */
export const storeEngines = ["auto", ...engineNames] as const;
export type StoreEngine = (typeof storeEngines)[number];

/** @returns undefined for an unknown name. */
export const findStoreEngine = (name: string): StoreEngine | undefined =>
  storeEngines.find((known) => known === name);

// A Piscina task that loads the pages of some rows into the page cache. It returns nothing, so a
// commit that changes the file meanwhile can only make it load the wrong pages.
import { Table } from "../src/storage/engine.ts";
import type { FetchTask } from "../src/storage/lmdb/coldReads.ts";
import { LmdbLookup } from "../src/storage/lmdb/lmdbLookup.ts";

export function fetchRows({ file, keys, keyBytes }: FetchTask): void {
  const lookup = LmdbLookup.open(file, Table.key);
  try {
    for (let at = 0; at < keys.length; at += keyBytes)
      lookup?.load(keys.subarray(at, at + keyBytes));
  } finally {
    lookup?.close();
  }
}

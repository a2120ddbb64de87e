// Reads all rows of a table from the file. This is safe while no batch is in progress, since the
// pages of the newest state then stay unchanged. The start has checked all pages (lmdbCheck.ts), so
// any damage found here is new.
import fs from "node:fs";
import type { Table } from "../engine.ts";
import { LmdbTrees, type VisitRow } from "./lmdbTree.ts";
import { PageReader } from "./pageReader.ts";

/**
 * Visits the rows of `table` in key order.
 *
 * @param from.isChecked skip the checksums: they are known to be correct.
 * @param visit returns false to stop.
 * @throws {EngineFault} damaged.
 */
export function scanLmdbFile(
  file: string,
  from: { readonly table: Table; readonly isChecked: boolean },
  visit: VisitRow,
): void {
  withLmdbTrees(file, (trees) => trees.rows(from.table, from).next(visit));
}

/** Opens the file for the duration of `read`. */
export function withLmdbTrees<T>(file: string, read: (trees: LmdbTrees) => T): T {
  const fd = fs.openSync(file, "r");
  try {
    return read(new LmdbTrees(new PageReader(fd)));
  } finally {
    fs.closeSync(fd);
  }
}

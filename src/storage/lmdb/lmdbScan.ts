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
  const fd = fs.openSync(file, "r");
  try {
    new LmdbTrees(new PageReader(fd)).rows(from.table, from).next(visit);
  } finally {
    fs.closeSync(fd);
  }
}

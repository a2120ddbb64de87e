// Reads the pages of some rows of the key table, so that the system caches them. No row is returned,
// so a commit that changes the file meanwhile can only make it read the wrong pages.
import fs from "node:fs";
import { precedes } from "../../base/bytes.ts";
import { runBytes, Table } from "../engine.ts";
import { LmdbLookup } from "./lmdbLookup.ts";
import { LmdbTrees } from "./lmdbTree.ts";
import { PageReader } from "./pageReader.ts";

interface RowsTask {
  readonly file: string;
  /** Keys, one after the other. */
  readonly keys: Uint8Array;
  readonly keyBytes: number;
}

interface RunTask {
  readonly file: string;
  readonly from: Uint8Array;
}

export type FetchTask = RowsTask | RunTask;
/** The end of a run; see `ColdReads.fetchRun`. */
export type FetchResult = Uint8Array | undefined;

export function fetchPages(task: FetchTask): FetchResult {
  let end: FetchResult;
  try {
    if ("keys" in task) fetchRows(task);
    else {
      const isAtEnd = !fetchRun(task, (key) => {
        end = key;
      });
      if (isAtEnd) return undefined;
    }
  } catch {
    // A page was reused meanwhile. Real damage is reported when the member reads the row.
  }
  return end;
}

function fetchRows({ file, keys, keyBytes }: RowsTask): void {
  const lookup = LmdbLookup.open(file, Table.key);
  try {
    for (let at = 0; at < keys.length; at += keyBytes)
      lookup?.load(keys.subarray(at, at + keyBytes));
  } finally {
    lookup?.close();
  }
}

/** @returns false at the end of the table. */
function fetchRun({ file, from }: RunTask, onKey: (key: Uint8Array) => void): boolean {
  const fd = fs.openSync(file, "r");
  try {
    let bytes = 0;
    const rows = new LmdbTrees(new PageReader(fd)).rowsFrom(Table.key, from, { isChecked: true });
    return rows.next((key, value) => {
      bytes += value.length;
      if (!precedes(from, key)) return true;
      onKey(key.slice());
      return bytes < runBytes;
    });
  } finally {
    fs.closeSync(fd);
  }
}

// Reads the pages of some rows of the key table, so that the system caches them. No row is
// returned, so a commit that changes the file meanwhile can only make it read the wrong pages.
//
// All buffers are reused. V8 lets each thread discard 32 MiB of them before it collects any.
import fs from "node:fs";
import { precedes } from "../../base/bytes.ts";
import { runBytes, Table } from "../engine.ts";
import { LmdbLookup } from "./lmdbLookup.ts";
import { LmdbTrees } from "./lmdbTree.ts";
import { PageReader } from "./pageReader.ts";

interface RowsTask {
  /** Keys, one after the other. */
  readonly keys: Uint8Array;
  readonly keyBytes: number;
  /** A number that changes with each commit. */
  readonly version: number;
}

interface RunTask {
  readonly from: Uint8Array;
}

export type FetchTask = RowsTask | RunTask;
/** The end of a run; see `ColdReads.fetchRun`. */
export type FetchResult = Uint8Array | undefined;

/** Holds the largest value of the default settings. Only the part that is used takes memory. */
const valueBufferBytes = 2 << 20;

/** The file stays open until the thread ends. */
export class PageFetcher {
  readonly #file: string;
  readonly #values = Buffer.allocUnsafeSlow(valueBufferBytes);
  #lookup: LmdbLookup | undefined;
  #version = Number.NaN;
  #reader: PageReader | undefined;

  constructor(file: string) {
    this.#file = file;
  }

  fetch(task: FetchTask): FetchResult {
    let end: FetchResult;
    try {
      if ("keys" in task) {
        this.#fetchRows(task);
      } else {
        const isAtEnd = !this.#fetchRun(task, (key) => {
          end = key;
        });
        if (isAtEnd) return undefined;
      }
    } catch {
      // A page was reused meanwhile. Real damage is reported when the member reads the row.
    }
    return end;
  }

  #fetchRows({ keys, keyBytes, version }: RowsTask): void {
    if (version !== this.#version) this.#lookup?.refresh();
    this.#lookup ??= LmdbLookup.open(this.#file, Table.key, { cachesPages: false });
    this.#version = version;

    for (let at = 0; at < keys.length; at += keyBytes) {
      this.#lookup?.load(keys.subarray(at, at + keyBytes), this.#values);
    }
  }

  /** @returns false at the end of the table. */
  #fetchRun({ from }: RunTask, onKey: (key: Uint8Array) => void): boolean {
    this.#reader ??= new PageReader(fs.openSync(this.#file, "r"));
    this.#reader.reset();

    const options = { isChecked: true, valueBuffer: this.#values };
    let bytes = 0;
    return new LmdbTrees(this.#reader).rowsFrom(Table.key, from, options).next((key, value) => {
      bytes += value.length;
      if (!precedes(from, key)) return true;
      onKey(key.slice());
      return bytes < runBytes;
    });
  }
}

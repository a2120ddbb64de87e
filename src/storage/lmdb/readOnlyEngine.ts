// An Engine for inspection, which reads the pages of a store that no process is writing. Unlike
// LMDB, it needs no lock file, and it reads the files of both packages.
import fs from "node:fs";
import { unreachable } from "../../base/assert.ts";
import { copyBytes, equalBytes, precedes } from "../../base/bytes.ts";
import type { Engine, EngineSize, PinnedRows, ScanRange, Table } from "../engine.ts";
import { checkOwnerRow, type StoreOwner } from "./lmdbOwner.ts";
import { LmdbTrees, type VisitRow } from "./lmdbTree.ts";
import { PageReader } from "./pageReader.ts";

/** Its methods throw `EngineFault` for damaged pages. */
export class ReadOnlyEngine implements Engine {
  readonly #fd: number;
  readonly #trees: LmdbTrees;

  /** @throws {EngineFault} if the store belongs to another member. */
  constructor(file: string, owner: StoreOwner | undefined) {
    this.#fd = fs.openSync(file, "r");
    try {
      this.#trees = new LmdbTrees(new PageReader(this.#fd));
      this.#trees.ownerRows().next((key, value) => {
        if (owner) checkOwnerRow(key, value, owner);
        return true;
      });
    } catch (error) {
      fs.closeSync(this.#fd);
      throw error;
    }
  }

  get(table: Table, key: Uint8Array): Uint8Array | undefined {
    let found: Uint8Array | undefined;
    this.scan({ table, from: key }, (first, value) => {
      if (equalBytes(first, key)) found = copyBytes(value);
      return false;
    });
    return found;
  }

  rowCount(table: Table): number {
    return this.#trees.rows(table).total;
  }

  scan({ table, from, to }: ScanRange, visit: VisitRow): void {
    this.#trees
      .rowsFrom(table, from)
      .next((key, value) => (to === undefined || precedes(key, to)) && visit(key, value));
  }

  size(): EngineSize {
    return { allocatedBytes: fs.fstatSync(this.#fd).size, inUseBytes: this.#trees.usedBytes() };
  }

  submit(): void {
    unreachable("a read-only engine accepts no batches");
  }

  pin(): PinnedRows {
    return unreachable("a read-only engine needs no pins");
  }

  async close(): Promise<void> {
    fs.closeSync(this.#fd);
  }
}

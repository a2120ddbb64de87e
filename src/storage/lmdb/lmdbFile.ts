// The newest state of an engine's file, read without LMDB. The file stays open between batches.
import fs from "node:fs";
import type { Table } from "../engine.ts";
import { type LastLeaf, LmdbTrees } from "./lmdbTree.ts";
import { PageReader } from "./pageReader.ts";

export class LmdbFile {
  readonly #path: string;
  #reader: PageReader | undefined;
  #trees: LmdbTrees | undefined;

  constructor(path: string) {
    this.#path = path;
  }

  /**
   * Call it only while no batch is in progress.
   * @returns undefined if the file cannot be read, for example for lack of descriptors.
   */
  trees(): LmdbTrees | undefined {
    try {
      this.#reader ??= new PageReader(fs.openSync(this.#path, "r"));
      this.#trees ??= new LmdbTrees(this.#reader);
    } catch {
      return undefined;
    }
    return this.#trees;
  }

  /**
   * As `trees().lastLeaf`, but reads only pages that recent batches wrote, and not their
   * neighbours, which may be on disk.
   * @throws if the file cannot be read.
   */
  lastLeaf(table: Table): LastLeaf | undefined {
    this.#reader ??= new PageReader(fs.openSync(this.#path, "r"));
    return new LmdbTrees(new PageReader(this.#reader.fd, { isScattered: true })).lastLeaf(table);
  }

  /** Call it after each batch. */
  invalidate(): void {
    this.#reader?.invalidate();
    this.#trees = undefined;
  }

  /** A later call of `trees` opens the file again. */
  close(): void {
    if (this.#reader !== undefined) fs.closeSync(this.#reader.fd);
    this.#reader = undefined;
    this.#trees = undefined;
  }
}

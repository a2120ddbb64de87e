// Reads the keys of a snapshot of Quorlet or etcd without restoring it.
import { openSync, statSync } from "node:fs";
import { setImmediate as afterTurn } from "node:timers/promises";
import { attempt } from "../base/attempt.ts";
import { emptyBytes } from "../base/bytes.ts";
import { decodeKeyValue } from "../protocol/proto/keyValue.ts";
import type { KeyValue } from "../protocol/proto/kv.ts";
import { Malformed } from "../protocol/proto/reader.ts";
import { type EtcdChange, EtcdDatabase } from "../state/etcdFormat/etcdDatabase.ts";
import { BoltFileError } from "../storage/bolt/fileReader.ts";
import { startsLikeBoltFile } from "../storage/bolt/page.ts";
import { lockForReading } from "../storage/directory/dataDirLock.ts";
import { RowPlaces } from "./rowPlaces.ts";
import { SnapshotFile, SnapshotFileError } from "./snapshotFile.ts";

const headBytes = 512;
/** A command that has a listener for signals can be stopped only between turns. */
export const rowsPerTurn = 256;

export interface SnapshotChange {
  /** The key-value. For a deletion, only its key is set. */
  readonly keyValue: KeyValue;
  readonly isDeletion: boolean;
  readonly revision: number;
}

/** Returns false for an unreadable file, and for a pipe, whose contents a read would consume. */
export const isSnapshot = (path: string): boolean =>
  attempt(() => statSync(path).isFile() && startsLikeBoltFile(readFileHead(path))) ?? false;

/** The first bytes of a regular file, which identify its format. */
export function readFileHead(path: string): Uint8Array {
  using file = new SnapshotFile(openSync(path, "r"));
  return file.read(0, headBytes);
}

/** Iterations throw a `BoltFileError` if the file is damaged. Only one may run at a time. */
export class SnapshotKeys {
  readonly #file: SnapshotFile;
  readonly #database: EtcdDatabase;
  readonly #release: () => Promise<void>;
  /** The file offset of each page in memory, from which the offset of a row follows. */
  readonly #offsets = new WeakMap<ArrayBufferLike, number>();

  private constructor(file: SnapshotFile, release: () => Promise<void>) {
    this.#file = file;
    this.#release = release;
    const read = (at: number, length: number): Buffer => {
      // A copy, because a small buffer shares its memory with others.
      const { buffer } = new Uint8Array(file.read(at, length));
      this.#offsets.set(buffer, at);
      return Buffer.from(buffer);
    };
    this.#database = new EtcdDatabase({ length: file.length, read });
  }

  /**
   * Opens a snapshot and verifies its checksum, or opens the `db` file of a stopped etcd.
   *
   * @throws {SnapshotFileError | BoltFileError}, or an error of the system.
   */
  static async open(path: string): Promise<SnapshotKeys> {
    const lock = await lockForReading(path);
    if (lock === undefined) {
      throw new SnapshotFileError("it is in use by a running etcd; use snapshot save to copy it");
    }

    let file: SnapshotFile | undefined;
    try {
      file = new SnapshotFile(path);
      const keys = new SnapshotKeys(file, () => lock.release());
      await file.checkIntegrity();
      return keys;
    } catch (error) {
      file?.[Symbol.dispose]();
      await lock.release();
      throw error;
    }
  }

  /** A file without a checksum may have damage that is not detected. */
  get hasChecksum(): boolean {
    return this.#file.hasSum;
  }

  /** The last compaction, whose rows may still be in the file; -1 if there is none. */
  compactedRevision(): number {
    return this.#database.meta.compacted;
  }

  /** Yields every put and deletion that the file holds, oldest first, in constant memory. */
  *changes(): Generator<SnapshotChange, void> {
    for (const { value, isDeletion, revision } of this.#rows()) {
      yield { keyValue: decode(value), isDeletion, revision };
    }
  }

  /**
   * Finds the keys with a prefix that exist at the snapshot's revision. Their names are held in
   * memory, and their values are read during each iteration.
   *
   * @returns the key-values, sorted by key.
   */
  async current(prefix: Uint8Array = emptyBytes): Promise<Iterable<KeyValue>> {
    const places = new RowPlaces();
    let rowCount = 0;
    for (const { value: row, isDeletion } of this.#rows()) {
      rowCount++;
      if (rowCount % rowsPerTurn === 0) await afterTurn();

      const { key } = decode(row);
      if (!prefix.every((byte, index) => key[index] === byte)) continue;
      const at = (this.#offsets.get(row.buffer) ?? 0) + row.byteOffset;
      places.add(key, isDeletion ? undefined : { at, bytes: row.length });
    }

    return places.latest((at, bytes) => decode(this.#file.read(at, bytes)));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#file[Symbol.dispose]();
    await this.#release();
  }

  *#rows(): Generator<EtcdChange, void> {
    for (const change of this.#database.changes()) {
      if (change.value.length > 0) yield change;
    }
  }
}

function decode(row: Uint8Array): KeyValue {
  const keyValue = decodeKeyValue(row);
  if (keyValue instanceof Malformed || keyValue.key.length === 0) {
    throw new BoltFileError("the file is damaged: invalid key-value record");
  }
  return keyValue;
}

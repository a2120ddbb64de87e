// A row as etcd keeps it in its bucket `key`:
//
//   | main u64 | '_' | sub u64 | and a 't' behind it for a tombstone → mvccpb.KeyValue      big endian
import { setUint32Be } from "../../../base/integers.ts";
import { rowKeyField } from "../../../protocol/proto/row.ts";
import { isTombstone, rowOfStored } from "./row.ts";

export const revisionBytes = 17;
export const tombstoneMark = 0x74;
const underscore = 0x5f;

export class EtcdKeyWriter {
  readonly #tombstoneKey = Buffer.alloc(revisionBytes + 1, tombstoneMark);
  readonly #putKey = this.#tombstoneKey.subarray(0, revisionBytes);

  /** @returns bytes that are valid until the next call. */
  write(main: number, sub: number, stored: Uint8Array): Uint8Array {
    writeRevision(this.#putKey, main, sub);
    return isTombstone(stored) ? this.#tombstoneKey : this.#putKey;
  }
}

/** For a deletion, etcd only stores the key. */
export function toEtcdValue(stored: Uint8Array): Uint8Array {
  const row = rowOfStored(stored);
  return isTombstone(stored) ? rowKeyField(row) : row;
}

/** The length of the value as etcd stores it. */
export function etcdValueBytes(stored: Uint8Array): number {
  return isTombstone(stored) ? toEtcdValue(stored).length : stored.length - 1;
}

export function encodeEtcdRevision(main: number): Buffer {
  const bytes = Buffer.alloc(revisionBytes);
  writeRevision(bytes, main, 0);
  return bytes;
}

function writeRevision(to: Buffer, main: number, sub: number): void {
  setUint32Be(to, 0, Math.floor(main / 2 ** 32));
  setUint32Be(to, 4, main);
  to[8] = underscore;
  setUint32Be(to, 9, 0);
  setUint32Be(to, 13, sub);
}

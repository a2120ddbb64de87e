// A file as `snapshot save` writes it, with the rows that a test names.
import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { DbFileWriter, headPages } from "../../src/storage/bolt/dbFile.ts";

/** Key and value; texts are latin1. */
export type Row = readonly [key: string | Uint8Array, value: string | Uint8Array];

export function etcdFileOf(buckets: Readonly<Record<string, readonly Row[]>>): Buffer {
  const pages: Buffer[] = [];
  const writer = new DbFileWriter((bytes, fillBytes) => {
    pages.push(Buffer.from(bytes), Buffer.alloc(fillBytes));
  });
  for (const [name, rows] of Object.entries(buckets)) {
    const bucket = writer.bucket(name);
    for (const [key, value] of rows) bucket.add(bytesOf(key), bytesOf(value));
  }
  const shape = writer.finish();
  return Buffer.concat([...headPages(shape), ...pages]);
}

export function writeWithSum(path: string, state: Uint8Array): void {
  writeFileSync(path, Buffer.concat([state, createHash("sha256").update(state).digest()]));
}

/** A revision as etcd stores it. */
export function revisionOf(main: number, sub = 0, mark = ""): Buffer {
  const bytes = Buffer.alloc(17 + mark.length, mark);
  bytes.writeBigUInt64BE(BigInt(main));
  bytes[8] = 0x5f;
  bytes.writeBigUInt64BE(BigInt(sub), 9);
  return bytes;
}

const bytesOf = (part: string | Uint8Array): Uint8Array =>
  typeof part === "string" ? Buffer.from(part, "latin1") : part;

// Logs that crashes, elections and bad disks leave.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { crc32c } from "../../src/base/crc.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { translateEtcdRequest } from "../../src/restore/etcdCommands.ts";
import { EtcdLog } from "../../src/restore/etcdLog.ts";
import { EtcdRecordType } from "../../src/restore/etcdRecords.ts";

type Written = readonly [type: number, data: Uint8Array];

/** Numbers in the first fields, and bytes in the next one. */
function messageOf(numbers: readonly number[], data: Uint8Array = Buffer.of()): Buffer {
  const writer = new Writer();
  writer.bytes(((numbers.length + 1) << 3) | 2, data);
  for (const [i, value] of [...numbers.entries()].reverse()) writer.integer((i + 1) << 3, value);
  return Buffer.from(writer.finish());
}

const entry = (index: number, term = 1, text = `${index}@${term}`): Written => [
  EtcdRecordType.entry,
  messageOf([0, term, index], Buffer.from(text)),
];

const commit = (index: number): Written => [EtcdRecordType.state, messageOf([1, 1, index])];

const snapshot = (index: number, term: number): Written => [
  EtcdRecordType.snapshot,
  messageOf([index, term]),
];

function fileOf(...records: readonly Written[]): Buffer {
  let sum = 77;
  const first: Written = [EtcdRecordType.checksum, Buffer.of()];
  const frames = [first, ...records].flatMap(([type, data]) => {
    sum = crc32c(data, 0, data.length, sum);
    const record = messageOf([type, sum], data);
    const padding = -record.length & 7;
    const head = Buffer.alloc(8);
    head.writeUInt32LE(record.length);
    head[7] = padding && 0x80 | padding;
    return [head, record, Buffer.alloc(padding)];
  });
  return Buffer.concat(frames, 8192);
}

/** @param files by their first index. */
function requestsAfter(applied: number, files: Readonly<Record<number, Buffer>>): string {
  const folder = tempDir();
  const hex = (value: number): string => value.toString(16).padStart(16, "0");
  for (const [i, [first, bytes]] of Object.entries(files).entries()) {
    writeFileSync(join(folder, `${hex(i)}-${hex(Number(first))}.wal`), bytes);
  }
  return [...new EtcdLog(folder, applied).entries()].map(({ request }) => request).join(" ");
}

const three = [entry(1), entry(2), entry(3)];

test("entries are read to the end of the log, except those that a later leader replaced", () => {
  assert.equal(requestsAfter(1, { 0: fileOf(...three, commit(2)) }), "2@1 3@1");
  assert.equal(requestsAfter(2, { 0: fileOf(...three), 4: fileOf(entry(4)) }), "3@1 4@1");
  assert.equal(requestsAfter(1, { 0: fileOf(...three), 4: fileOf(entry(2, 2)) }), "2@2");
  assert.equal(requestsAfter(2, { 0: fileOf(...three, entry(2, 2)) }), "");
  assert.equal(requestsAfter(2, { 0: fileOf(...three, snapshot(2, 2)) }), "");
  assert.equal(requestsAfter(2, { 0: fileOf(...three, snapshot(2, 1)) }), "3@1");
  assert.equal(requestsAfter(9, { 0: fileOf(...three, snapshot(9, 2), entry(10, 2)) }), "10@2");
});

test("a log that does not continue from the database's index is rejected", () => {
  const gap = /entry 4 is neither in its database nor in its log/;
  assert.throws(() => requestsAfter(3, { 5: fileOf(entry(5)) }), gap);
  assert.throws(() => requestsAfter(1, { 0: fileOf(...three, entry(5)) }), gap);
  assert.throws(() => requestsAfter(1, { 0: fileOf(...three, snapshot(9, 2), commit(9)) }), gap);
});

test("a torn last record ends the log, and other corruption is rejected", () => {
  const long = (): Buffer => fileOf(entry(1), entry(2, 1, "x".repeat(2000)));
  // A disk sector inside the text of the second entry.
  const sector = { from: 1024, to: 1536 };
  assert.equal(requestsAfter(0, { 0: long().fill(0, sector.from, sector.to) }), "1@1");
  assert.equal(requestsAfter(0, { 0: long().subarray(0, sector.from) }), "1@1");

  const damaged = /its log is damaged: byte \d+ of/;
  const withWrongByte = long().fill(1, sector.from, sector.from + 1);
  assert.throws(() => requestsAfter(0, { 0: withWrongByte }), damaged);
  assert.throws(() => requestsAfter(0, { 0: long().fill(0, sector.from), 3: fileOf() }), damaged);
  // Byte 17 belongs to the length of the first entry.
  assert.throws(() => requestsAfter(0, { 0: long().fill(16, 17, 18) }), damaged);
});

const translate = (...bytes: number[]): unknown =>
  translateEtcdRequest({ index: 1, term: 1, request: Buffer.from(bytes) });

test("an unknown or malformed request in the log is rejected, not skipped", () => {
  assert.throws(() => translate(0x62, 0), /unknown kind 12/);
  assert.throws(() => translate(0x22, 9), /malformed request/);
  // A checkpoint whose lease ID is cut off.
  assert.throws(() => translate(0x5a, 3, 0x0a, 1, 0x08), /malformed request/);
});

test("the request with which etcd tests a downgrade has no effect", () => {
  assert.equal(translate(0xe2, 0xea, 0x04, 0), undefined);
});

// Requests for rows that are not in memory: they wait for a fetch, and get the same responses.
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  CompareResult,
  CompareTarget,
  SortOrder,
  SortTarget,
} from "../../../src/protocol/proto/kv.ts";
import { message } from "../localServer.ts";
import { Disk, filledServer } from "./coldDisk.ts";

const range = message("key/", "key0");

const txnOf = (op: Buffer): Buffer =>
  Buffer.concat([Buffer.of(0x12, op.length + 2, 0x0a, op.length), op]);

const field = (tag: number, bytes: Buffer): Buffer =>
  Buffer.concat([Buffer.of(tag, bytes.length), bytes]);

/** Compares the values of the keys with an empty one, which is less than all. */
const valueCompare = (key: string, rangeEnd = ""): Buffer =>
  field(
    0x0a,
    Buffer.concat([
      message(CompareResult.greater, CompareTarget.value, key),
      Buffer.of(0x82, 0x04, rangeEnd.length),
      Buffer.from(rangeEnd),
    ]),
  );

const putOp = field(0x12, field(0x12, message("other", "new")));

// The values of numeric fields. `message` takes the fields in the order of their numbers.
const limit = 100;
const latestRevision = 0;
const noLease = 0;
const serializable = 1;
const withPrevKv = 1;

const requests: readonly (readonly [name: string, method: string, request: Buffer])[] = [
  ["a get", "Range", message("key/7")],
  ["a list with a limit", "Range", message("key/", "key0", limit)],
  [
    "a serializable list",
    "Range",
    message("key/", "key0", limit, latestRevision, SortOrder.none, SortTarget.key, serializable),
  ],
  ["a read-only transaction", "Txn", txnOf(message("key/7"))],
  [
    "a sorted list",
    "Range",
    message("key/", "key0", limit, latestRevision, SortOrder.descend, SortTarget.mod),
  ],
  ["a compare in a read-only transaction", "Txn", valueCompare("key/7")],
  ["a long compare in a read-only transaction", "Txn", valueCompare("key/", "key0")],
  ["a compare before a put", "Txn", Buffer.concat([valueCompare("key/7"), putOp])],
  ["a long compare before a put", "Txn", Buffer.concat([valueCompare("key/", "key0"), putOp])],
  ["a get beside a put", "Txn", Buffer.concat([txnOf(message("key/7")), putOp])],
  ["a put with prev_kv", "Put", message("key/7", "new", noLease, withPrevKv)],
  ["a small deletion with prev_kv", "DeleteRange", message("key/70", "key/71", withPrevKv)],
  ["a large deletion with prev_kv", "DeleteRange", message("key/", "key0", withPrevKv)],
];

for (const [name, method, request] of requests) {
  test(`${name} waits for its rows without blocking, and gets the usual response`, async () => {
    const path = `/etcdserverpb.KV/${method}`;
    const warm = await filledServer(new Disk());
    const expected = warm.call("a", path, request);
    await warm.settle();

    const disk = new Disk();
    const server = await filledServer(disk);
    disk.isCold = true;
    const call = server.call("a", path, request);
    await server.settle();
    assert.equal(call.result, "waiting");

    await disk.finish(server);
    assert.deepEqual(call.response, expected.response);
    assert.equal(call.result, "ok");
    assert.equal(disk.blockingReads, 0);
  });
}

test("a list that finds the store cold fetches its remaining rows", async () => {
  const disk = new Disk();
  const server = await filledServer(disk);
  disk.isEvicted = true;

  const list = server.call("a", "/etcdserverpb.KV/Range", range);
  await server.settle();
  await disk.finish(server);
  assert.equal(disk.blockingReads, 1);

  disk.isCold = false;
  const again = server.call("a", "/etcdserverpb.KV/Range", range);
  await server.settle();
  assert.equal(list.result, "ok");
  assert.deepEqual(list.response, again.response);
});

test("another client's put and get do not wait for all rows of a list", async () => {
  const disk = new Disk();
  const server = await filledServer(disk);
  disk.isCold = true;
  const list = server.call("a", "/etcdserverpb.KV/Range", range);
  await server.settle();

  const put = server.call("b", "/etcdserverpb.KV/Put", message("other", "v"));
  const get = server.call("b", "/etcdserverpb.KV/Range", message("key/999"));
  await server.settle();
  assert.equal(put.result, "ok");

  for (let i = 0; i < 8; i++) disk.fetches.shift()?.();
  await server.settle();
  assert.deepEqual({ get: get.result, list: list.result }, { get: "ok", list: "waiting" });
});

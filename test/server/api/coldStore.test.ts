// Requests for rows that are not in memory: they wait for a fetch, and get the same responses.
import assert from "node:assert/strict";
import { test } from "node:test";
import { toLatin1 } from "../../../src/base/bytes.ts";
import { type ColdReads, Table } from "../../../src/storage/engine.ts";
import { MemoryEngine } from "../../../src/storage/memory/memoryEngine.ts";
import { LocalServer, message } from "./localServer.ts";

const keyCount = 1_200;

/** Records the rows that were read without having been fetched. */
class Disk implements ColdReads {
  isCold = false;
  waitCount = 0;
  blockingReads = 0;
  /** The next read waits for the disk, which shows that the store is cold. */
  isEvicted = false;
  readonly fetches: (() => void)[] = [];
  readonly #fetched = new Set<string>();

  fetch(keys: Uint8Array, keyBytes: number, done: () => void): void {
    this.fetches.push(() => {
      for (let at = 0; at < keys.length; at += keyBytes)
        this.#fetched.add(toLatin1(keys.subarray(at, at + keyBytes)));
      done();
    });
  }

  onRead(key: Uint8Array): void {
    if (this.isEvicted) {
      this.isEvicted = false;
      this.isCold = true;
      this.waitCount++;
    }
    if (this.isCold && !this.#fetched.has(toLatin1(key))) this.blockingReads++;
  }
}

async function filledServer(disk: Disk): Promise<LocalServer> {
  class Engine extends MemoryEngine {
    readonly cold = disk;

    override get(table: Table, key: Uint8Array): Uint8Array | undefined {
      if (table === Table.key) disk.onRead(key);
      return super.get(table, key);
    }
  }
  const server = new LocalServer({
    engineOf: (options) => new Engine(options),
    thresholds: { recentBytesMax: 0 },
  });
  for (let i = 0; i < keyCount; i++)
    server.call("loader", "/etcdserverpb.KV/Put", message(`key/${i}`, `value ${i}`));
  server.cluster.tick(30);
  await server.settle();
  return server;
}

const range = message("key/", "key0");
const txnOf = (op: Buffer): Buffer =>
  Buffer.concat([Buffer.of(0x12, op.length + 2, 0x0a, op.length), op]);

const requests: readonly (readonly [string, string, Buffer])[] = [
  ["a get", "Range", message("key/7")],
  ["a list with a limit", "Range", message("key/", "key0", 100)],
  ["a serializable list", "Range", message("key/", "key0", 100, 0, 0, 0, 1)],
  ["a read-only transaction", "Txn", txnOf(message("key/7"))],
  ["a put with prev_kv", "Put", message("key/7", "new", 0, 1)],
  ["a small deletion with prev_kv", "DeleteRange", message("key/70", "key/71", 1)],
  ["a large deletion with prev_kv", "DeleteRange", message("key/", "key0", 1)],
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
    for (let fetch = disk.fetches.shift(); fetch; fetch = disk.fetches.shift()) {
      fetch();
      server.cluster.tick(1);
    }
    await server.settle();
    assert.deepEqual(call, expected);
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
  for (let fetch = disk.fetches.shift(); fetch; fetch = disk.fetches.shift()) {
    fetch();
    server.cluster.tick(1);
  }
  await server.settle();
  assert.equal(disk.blockingReads, 1);
  disk.isCold = false;
  const again = server.call("a", "/etcdserverpb.KV/Range", range);
  await server.settle();
  assert.deepEqual([list.result, list.response], ["ok", again.response]);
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
  assert.deepEqual([get.result, list.result], ["ok", "waiting"]);
});

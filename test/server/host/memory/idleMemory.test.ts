// Memory is given back by a thread that is idle and has grown, and by no other.
import assert from "node:assert/strict";
import { test } from "node:test";
import { cachedDataVersionTag } from "node:v8";
import { silentLog } from "../../../../src/base/ports.ts";
import {
  busyShareMax,
  grownBytesMin,
  IdleMemory,
  idleChecksMin,
  lightLoad,
  thisThread,
} from "../../../../src/server/host/memory/idleMemory.ts";

class Thread {
  busy = 0;
  used = 50 << 20;
  /** Of that, what is no garbage. */
  needed = 50 << 20;
  collections = 0;

  busyShare(): number {
    return this.busy;
  }

  usedBytes(): number {
    return this.used;
  }

  collect(onDone: () => void): void {
    this.collections++;
    this.used = this.needed;
    onDone();
  }
}

test("garbage is collected once after a thread has been idle for several checks", () => {
  const thread = new Thread();
  const idle = new IdleMemory(silentLog, thread);
  idle.check();

  thread.used += grownBytesMin;
  thread.busy = 2 * busyShareMax;
  for (let i = 0; i < 9; i++) idle.check();
  assert.equal(thread.collections, 0, "it is busy");

  thread.busy = 0;
  for (let i = 1; i < idleChecksMin; i++) idle.check();
  assert.equal(thread.collections, 0, "it may only have paused");

  idle.check();
  assert.equal(thread.collections, 1);

  for (let i = 0; i < 9; i++) idle.check();
  assert.equal(thread.collections, 1, "there is nothing to gain");
});

test("memory that is still in use triggers only one collection", () => {
  const thread = new Thread();
  const idle = new IdleMemory(silentLog, thread);
  idle.check();

  thread.needed = 50 * grownBytesMin;
  thread.used = thread.needed;
  for (let i = 0; i < 9; i++) idle.check();
  assert.equal(thread.collections, 1);

  thread.used += grownBytesMin - 1;
  for (let i = 0; i < 9; i++) idle.check();
  assert.equal(thread.collections, 1, "little more is no reason");
});

test("the garbage of a load that began before the first check is collected", () => {
  const thread = new Thread();
  const idle = new IdleMemory(silentLog, thread);

  thread.used += grownBytesMin;
  for (let i = 0; i < idleChecksMin; i++) idle.check();

  assert.equal(thread.collections, 1);
});

test("during a light load, only much garbage justifies the pause", () => {
  const thread = new Thread();
  let operationCount = 0;
  const store = { trim: () => false, operationCount: () => operationCount };
  const idle = new IdleMemory(silentLog, thread, store);
  const serve = (): void => {
    operationCount += lightLoad.operationsMin;
    idle.check();
  };

  thread.used += lightLoad.grownBytesMin - 1;
  for (let i = 0; i < 9; i++) serve();
  assert.equal(thread.collections, 0);

  idle.check();
  assert.equal(thread.collections, 1, "the load has ended");

  thread.used += lightLoad.grownBytesMin;
  serve();
  assert.equal(thread.collections, 2);
});

test("emptying the store also triggers a collection", () => {
  const thread = new Thread();
  const idle = new IdleMemory(silentLog, thread, { trim: () => true, operationCount: () => 0 });
  for (let i = 0; i < idleChecksMin; i++) idle.check();
  assert.equal(thread.collections, 1);
});

test("a thread collects its garbage without changing V8 flags", async (t) => {
  const flags = cachedDataVersionTag();
  const keepAlive = setInterval(() => {}, 10);
  t.after(() => clearInterval(keepAlive));
  const { collect, usedBytes } = thisThread();
  let garbage: object[] | undefined = Array.from({ length: 1_000_000 }, (_, i) => ({ i }));
  const before = usedBytes();
  assert.equal(garbage.length, 1_000_000);

  garbage = undefined;
  await new Promise<void>((resolve) => collect(resolve));

  assert.equal(cachedDataVersionTag(), flags);
  assert.ok(usedBytes() < before - (16 << 20), `${usedBytes()} of ${before} bytes`);
});

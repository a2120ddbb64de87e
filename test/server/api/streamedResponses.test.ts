// Responses whose rows are read again while the client receives them.
import assert from "node:assert/strict";
import { test } from "node:test";
import { type EtcdError, errTimeout } from "../../../src/base/errors.ts";
import { defaultTiming } from "../../../src/member/events.ts";
import { compactionDelayMsMax } from "../../../src/member/store/historyTasks.ts";
import { LongReads } from "../../../src/member/turn/longReads.ts";
import { defaultReadBounds } from "../../../src/state/apply/readBounds.ts";
import { type CallState, LocalServer, message } from "./localServer.ts";

const kv = "/etcdserverpb.KV";
const keyCount = 40;
const valueBytes = 100_000;
const delayTicks = compactionDelayMsMax / defaultTiming.tickMs;

async function filledServer(): Promise<LocalServer> {
  const readBounds = { ...defaultReadBounds, singleStepKeysMax: 10 };
  const memoryLimits = { keptResponseBytes: valueBytes };
  const server = new LocalServer({ thresholds: { readBounds, memoryLimits } });
  for (let i = 0; i < keyCount; i++)
    server.call("a", `${kv}/Put`, message(`k${i}`, "v".repeat(valueBytes)));
  await server.settle(10);
  return server;
}

/** A client that receives one part for each call of `request`. */
function readerOf({ later }: CallState) {
  assert.ok(later, "the response is streamed");
  const reader = {
    bytes: 0,
    errors: [] as EtcdError[],
    later,
    request: (): void =>
      later.request({
        onPart: (part) => {
          reader.bytes += part.length;
        },
        onFailed: (error) => void reader.errors.push(error),
      }),
  };
  return reader;
}

for (const [method, request] of [
  ["Range", message("k", "l")],
  ["DeleteRange", message("k", "l", 1)],
] as const)
  for (const hasBegun of [true, false])
    test(`a ${method} whose client ${hasBegun ? "pauses" : "reads nothing"} fails once it has delayed a compaction too long`, async () => {
      const server = await filledServer();
      const call = server.call("a", `${kv}/${method}`, request);
      await server.settle();
      const reader = readerOf(call);
      assert.equal(reader.later.hasEffect, method === "DeleteRange");
      if (hasBegun) reader.request();
      server.call("b", `${kv}/Put`, message("k9", ""));
      await server.settle(2 * delayTicks);
      assert.equal(reader.errors.length, 0, "a pause alone does not end it");
      const compaction = server.call("b", `${kv}/Compact`, message(keyCount + 2, 1));
      await server.settle(delayTicks - 1);
      assert.deepEqual([compaction.result, reader.errors.length], ["waiting", 0]);
      await server.settle(10);
      assert.equal(compaction.result, "ok");
      if (!hasBegun) reader.request();
      await server.settle();
      assert.deepEqual(reader.errors, [errTimeout]);
      assert.equal(reader.bytes > 0, hasBegun);
    });

test("a read of few keys that turns out to be streamed starts again among the large reads", async (t) => {
  const server = await filledServer();
  const { mock } = t.mock.method(LongReads.prototype, "add");
  const call = server.call("a", `${kv}/Range`, message("k", "l"));
  await server.settle();
  const [first, second] = mock.calls;
  assert.equal(mock.callCount(), 2);
  assert.ok(first?.this !== second?.this && first?.arguments[0] === second?.arguments[0]);
  const reader = readerOf(call);
  for (let parts = 0; parts < keyCount && reader.bytes < reader.later.length; parts++) {
    reader.request();
    await server.settle(1);
  }
  assert.ok(reader.bytes > keyCount * valueBytes && reader.bytes === reader.later.length);
  const queues = new Set(mock.calls.map((each) => each.this));
  assert.equal(queues.size, 3, "the parts have a queue of their own");
  // Neither attempt still holds its revision.
  server.call("b", `${kv}/Put`, message("k9", ""));
  const compaction = server.call("b", `${kv}/Compact`, message(keyCount + 2, 1));
  await server.settle(10);
  assert.equal(compaction.result, "ok");
});

for (const isCancelled of [false, true])
  test(`the response to a write waits for memory until ${isCancelled ? "it is cancelled" : "there is some"}`, async () => {
    const server = await filledServer();
    const waiters: NonNullable<LocalServer["waiters"]> = [];
    server.waiters = waiters;
    const call = server.call("a", `${kv}/DeleteRange`, message("k", "l", 1));
    await server.settle();
    assert.deepEqual([call.result, waiters.length], ["waiting", 1]);
    server.waiters = undefined;
    if (isCancelled) call.cancel();
    else {
      waiters[0]?.onCapacity();
      assert.ok(readerOf(call).later.length > keyCount * valueBytes);
      call.later?.close();
    }
    const compaction = server.call("b", `${kv}/Compact`, message(keyCount + 2, 1));
    await server.settle(10);
    assert.equal(compaction.result, "ok");
  });

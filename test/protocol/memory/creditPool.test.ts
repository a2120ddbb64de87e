import assert from "node:assert/strict";
import { test } from "node:test";
import { CreditPool } from "../../../src/protocol/memory/creditPool.ts";
import { clientMemory } from "../http2/memoryHost.ts";

function borrowers(limit: number) {
  const credit = new CreditPool(() => limit);
  const granted: string[] = [];
  const borrow = (name: string, bytes: number) => credit.request(bytes, () => granted.push(name));
  return { credit, granted, borrow };
}

test("credit is granted in order, and a single message may exceed the limit", () => {
  const { granted, borrow } = borrowers(100);

  const endFirst = borrow("a", 60);
  const endLarge = borrow("large", 500);
  const cancel = borrow("cancelled", 1);
  borrow("b", 1);
  assert.deepEqual(granted, ["a"]);

  cancel();
  endFirst();
  assert.deepEqual(granted, ["a", "large"]);

  endLarge();
  assert.deepEqual(granted, ["a", "large", "b"]);
});

test("a client that does not finish its message delays the others for at most two sweeps", () => {
  const { credit, granted, borrow } = borrowers(100);
  borrow("stalled", 100);
  borrow("a", 100);
  borrow("b", 100);

  credit.sweep(1_000);
  assert.deepEqual(granted, ["stalled"]);

  credit.sweep(2_000);
  assert.deepEqual(granted, ["stalled", "a"]);
});

test("the credit stays below what the write queue holds, however much memory requests may borrow", () => {
  const { credit } = clientMemory({ unfinishedRequestBytes: 1 << 30, queuedWriteBytes: 1_000 });
  let grantedBytes = 0;
  for (let i = 0; i < 20; i++) credit.request(100, () => (grantedBytes += 100));
  assert.equal(grantedBytes, 500);
});

test("heavy clients are slowed before their complete requests fill the write queue", () => {
  const memory = clientMemory({ callBytes: 1 << 30, queuedWriteBytes: 1_000 });
  const calls = memory.openCalls.open({ group: "a", reclaim: () => assert.fail() });

  calls.take(500);
  assert.equal(memory.isShort, false);

  calls.take(1);
  assert.equal(memory.isShort, true);
});

test("quiet streams slow no client until they leave little of the account of open calls", () => {
  const memory = clientMemory({ callBytes: 3_072_000 });
  const calls = memory.openCalls.open({ group: "a", reclaim: () => assert.fail() });
  calls.take(100_000);

  for (const isShort of [false, true]) {
    calls.take(450 * 3_072);
    memory.streamCallCount += 450;
    assert.equal(memory.isShort, isShort);
  }
});

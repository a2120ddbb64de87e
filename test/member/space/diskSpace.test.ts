// What a member takes on a full disk, and when it takes everything again.
import assert from "node:assert/strict";
import { test } from "node:test";
import { silentLog } from "../../../src/base/ports.ts";
import { DiskSpace } from "../../../src/member/space/diskSpace.ts";

test("a member with a full disk rejects writes, except those that still fit into the log", () => {
  const full = { log: false, store: false };
  const lines: string[] = [];
  let checks = 0;
  let handedOver = 0;
  const diskSpace = new DiskSpace({
    raftLog: {
      get isOutOfSpace() {
        return full.log;
      },
      hasSpace: (bytes) => !full.log || bytes <= 10,
      checkSpace: () => void checks++,
    },
    store: {
      writer: {
        get isOutOfSpace() {
          return full.store;
        },
      },
    },
    log: { ...silentLog, warn: (message) => void lines.push(message) },
  });
  const accepts = (...lengths: readonly number[]): boolean =>
    diskSpace.accepts(lengths.map((length) => new Uint8Array(length)));

  for (const { state, isFull, acceptsMore, reason } of [
    { state: {}, isFull: false, acceptsMore: true, reason: "there is room" },
    { state: { log: true }, isFull: true, acceptsMore: false, reason: "the rest of a segment" },
    {
      state: { log: false, store: true },
      isFull: true,
      acceptsMore: true,
      reason: "memory holds it",
    },
    { state: { store: false }, isFull: false, acceptsMore: true, reason: "there is room again" },
  ]) {
    Object.assign(full, state);
    if (diskSpace.tick() === "full") handedOver++;

    assert.equal(diskSpace.isFull, isFull, reason);
    assert.equal(accepts(), true, reason);
    assert.equal(accepts(5, 5), true, reason);
    assert.equal(accepts(5, 6), acceptsMore, reason);
  }

  assert.deepEqual(
    { checks, handedOver, warnings: lines.length },
    { checks: 4, handedOver: 1, warnings: 2 },
  );
});

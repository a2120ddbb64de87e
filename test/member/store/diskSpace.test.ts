// What a member takes on a full disk, and when it takes everything again.
import assert from "node:assert/strict";
import { test } from "node:test";
import { silentLog } from "../../../src/base/ports.ts";
import { DiskSpace } from "../../../src/member/store/diskSpace.ts";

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
  for (const [state, want, reason] of [
    [{}, [false, true, true, true], "there is room"],
    [{ log: true }, [true, true, true, false], "the rest of a segment"],
    [{ log: false, store: true }, [true, true, true, true], "memory holds it"],
    [{ store: false }, [false, true, true, true], "there is room again"],
  ] as const) {
    Object.assign(full, state);
    if (diskSpace.tick() === "full") handedOver++;
    assert.deepEqual([diskSpace.isFull, accepts(), accepts(5, 5), accepts(5, 6)], want, reason);
  }
  assert.deepEqual([checks, handedOver, lines.length], [4, 1, 2]);
});

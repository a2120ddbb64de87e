// A client must never believe that its lease lasts longer than the server does.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LeaseKeeper } from "../../../src/client/concurrency/leaseKeeper.ts";
import type { StreamReader } from "../../../src/client/connection/channel.ts";
import { realTime } from "../../../src/client/platform.ts";

test("a delayed response extends the lease from its own request, not from a retry", async (t) => {
  let nowMs = 0;
  t.mock.method(realTime, "nowMs", () => nowMs);
  t.mock.timers.enable({ apis: ["setTimeout"] });
  t.mock.method(realTime, "start", setTimeout);
  t.mock.method(realTime, "stop", clearTimeout);
  const advanceTo = (endMs: number): void => {
    while (nowMs < endMs) {
      nowMs += 100;
      t.mock.timers.tick(100);
    }
  };
  /** Lease 1 has a TTL of 9 seconds. */
  const response = Uint8Array.of(0x10, 1, 0x18, 9);
  const readers: StreamReader[] = [];
  const keeper = new LeaseKeeper({
    closed: false,
    unary: async () => response,
    stream: (_path, reader) => {
      readers.push(reader);
      return { send() {}, halfClose() {}, cancel() {}, pause() {}, resume() {} };
    },
    close() {},
  });
  const lease = await keeper.grant({ ttl: 9 });
  // The first keep-alive is sent at 3 s and repeated every second. Only that one succeeds.
  advanceTo(8_000);
  readers[0]?.onMessage(response);
  advanceTo(11_900);
  assert.equal(lease.lost.aborted, false);
  advanceTo(12_000);
  assert.equal(lease.lost.aborted, true);
});

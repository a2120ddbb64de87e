// A client must never believe that its lease lasts longer than the server does.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { errNoLeader, errPermissionDenied } from "../../../src/base/errors.ts";
import { LeaseKeeper } from "../../../src/client/concurrency/leaseKeeper.ts";
import type { StreamReader } from "../../../src/client/connection/channel.ts";
import { realTime } from "../../../src/client/platform.ts";
import { turnsUntil } from "../../support/turns.ts";

/** @returns a function that advances the client's clock to a time. */
function mockClock(t: TestContext): (endMs: number) => void {
  let nowMs = 0;
  t.mock.method(realTime, "nowMs", () => nowMs);
  t.mock.timers.enable({ apis: ["setTimeout"] });
  t.mock.method(realTime, "start", setTimeout);
  t.mock.method(realTime, "stop", clearTimeout);
  return (endMs) => {
    while (nowMs < endMs) {
      nowMs += 100;
      t.mock.timers.tick(100);
    }
  };
}

test("a delayed response extends the lease from its own request, not from a retry", async (t) => {
  const advanceTo = mockClock(t);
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

test("the time of the retries before a grant does not count against its lease", async (t) => {
  let nowMs = 0;
  t.mock.method(realTime, "nowMs", () => nowMs);
  const keeper = new LeaseKeeper({
    closed: false,
    retryForMs: 60_000,
    unary: async () => {
      if (nowMs > 0) return Uint8Array.of(0x10, 1, 0x18, 9);
      nowMs = 10_000;
      throw errNoLeader;
    },
    stream: () => assert.fail("no keep-alive is due"),
    close() {},
  });
  t.after(() => keeper.close());

  const lease = await keeper.grant({ ttl: 9 });

  assert.equal(lease.lost.aborted, false);
});

for (const isAnswered of [true, false]) {
  const outcome = isAnswered ? "counts from that renewal" : "is lost without a response";

  test(`a lease whose grant comes late is renewed first, and ${outcome}`, async (t) => {
    const advanceTo = mockClock(t);
    const response = Uint8Array.of(0x10, 1, 0x18, 9);
    const readers: StreamReader[] = [];
    const keeper = new LeaseKeeper({
      closed: false,
      unary: async () => {
        advanceTo(8_500);
        return response;
      },
      stream: (_path, reader, options) => {
        readers.push(reader);
        options?.signal?.addEventListener("abort", () => reader.onEnd(errNoLeader));
        return { send() {}, halfClose() {}, cancel() {}, pause() {}, resume() {} };
      },
      close() {},
    });
    const grant = keeper.grant({ ttl: 9 });
    await turnsUntil(() => readers.length === 1, "the keep-alive is sent");

    advanceTo(isAnswered ? 10_000 : 17_500);
    if (isAnswered) readers[0]?.onMessage(response);
    const lease = await grant;

    advanceTo(17_400);
    assert.equal(lease.lost.aborted, !isAnswered);
    advanceTo(17_600);
    assert.equal(lease.lost.aborted, true);
  });
}

test("a lease that may not be renewed does not end the other leases", async (t) => {
  const advanceTo = mockClock(t);
  const responseFor = (id: number): Uint8Array => Uint8Array.of(0x10, id, 0x18, 9);
  /** The IDs that each open stream has sent since the member last responded. */
  const streams = new Map<StreamReader, number[]>();
  let lastId = 0;
  const keeper = new LeaseKeeper({
    closed: false,
    unary: async () => responseFor(++lastId),
    stream: (_path, reader) => {
      streams.set(reader, []);
      return {
        send: (message) => void streams.get(reader)?.push(message[1] ?? 0),
        cancel: () => void streams.delete(reader),
        halfClose() {},
        pause() {},
        resume() {},
      };
    },
    close() {},
  });
  const leases = await Promise.all([1, 2, 3, 4].map(() => keeper.grant({ ttl: 9 })));

  for (let nowMs = 100; nowMs <= 30_000; nowMs += 100) {
    advanceTo(nowMs);
    // Lease 2 loses its permission for good, and lease 3 for a short time.
    const isDenied = (id: number): boolean => id === 2 || (id === 3 && nowMs < 6_000);
    for (const [reader, ids] of [...streams]) {
      if (ids.some(isDenied)) {
        streams.delete(reader);
        reader.onEnd(errPermissionDenied);
      } else {
        for (const id of ids.splice(0)) reader.onMessage(responseFor(id));
      }
    }
  }

  assert.deepEqual(
    leases.filter(({ lost }) => lost.aborted).map(({ id }) => id),
    [2n],
  );
  assert.equal(streams.size, 1, "the remaining leases share a stream again");
  keeper.close();
});

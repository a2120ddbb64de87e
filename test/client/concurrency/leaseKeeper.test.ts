// A client must never believe that its lease lasts longer than the server does.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { errNoLeader, errPermissionDenied } from "../../../src/base/errors.ts";
import { LeaseKeeper } from "../../../src/client/concurrency/leaseKeeper.ts";
import type {
  Channel,
  ChannelListener,
  ClientStream,
  StreamReader,
} from "../../../src/client/connection/channel.ts";
import { errReconnected } from "../../../src/client/connection/retry.ts";
import { parsed } from "../../../src/client/kv/results.ts";
import { realTime } from "../../../src/client/platform.ts";
import { decodeLeaseIdRequest } from "../../../src/protocol/proto/leaseCodec.ts";
import { encode } from "../../../src/protocol/proto/message.ts";
import { turnsUntil } from "../../support/turns.ts";

/** @returns a function that advances the client's clock to a time. */
function mockClock(t: TestContext, stepMs = 100): (endMs: number) => void {
  let nowMs = 0;
  t.mock.method(realTime, "nowMs", () => nowMs);
  t.mock.method(realTime, "wallMs", () => nowMs);
  t.mock.timers.enable({ apis: ["setTimeout"] });
  t.mock.method(realTime, "start", setTimeout);
  t.mock.method(realTime, "stop", clearTimeout);
  return (endMs) => {
    while (nowMs < endMs) {
      nowMs += stepMs;
      t.mock.timers.tick(stepMs);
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

test("a keep-alive moves to the next connection at once, and keeps its time", async (t) => {
  const advanceTo = mockClock(t);
  const response = Uint8Array.of(0x10, 1, 0x18, 9);
  const readers: StreamReader[] = [];
  let bypassCount = 0;
  const keeper = new LeaseKeeper({
    closed: false,
    unary: async () => response,
    stream: (_path, reader) => {
      readers.push(reader);
      return { send() {}, halfClose() {}, cancel() {}, pause() {}, resume() {} };
    },
    openBypass: () => {
      bypassCount++;
      return undefined;
    },
    close() {},
  });
  await keeper.grant({ ttl: 9 });

  // The first keep-alive is sent at 3 s, and is overdue a second later.
  for (let count = 1; count <= 10; count++) {
    advanceTo(3_000 + 100 * count);
    readers.at(-1)?.onEnd(errReconnected);
    assert.equal(readers.length, count + 1);
  }

  assert.equal(bypassCount, 1);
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

/** A channel to a member that grants all leases with the same TTL. */
class FakeChannel implements Channel {
  closed = false;
  ttl = 9n;
  /** The time that each response to a keep-alive takes. */
  delayMs = 0;
  /** The `delayMs` of new bypasses. */
  bypassDelayMs = 0;
  /** The number of keep-alives that the member can handle in each call of `respond`. */
  responsesMax = Number.POSITIVE_INFINITY;
  keepAliveCount = 0;
  /** Whether the program's own traffic delays responses: by `delayMs`, or else until it ends. */
  isCongested = false;
  readonly bypasses: FakeChannel[] = [];
  #listener: ChannelListener | undefined;
  #lastId = 0n;
  readonly #unanswered: { readonly sentMs: number; respond(): void }[] = [];

  async unary(path: string): Promise<Uint8Array> {
    if (path.endsWith("/LeaseGrant")) this.#lastId++;
    const lease = { ID: this.#lastId, TTL: this.ttl };
    return path.endsWith("/LeaseTimeToLive")
      ? encode("etcdserverpb.LeaseTimeToLiveResponse", { ...lease, grantedTTL: this.ttl })
      : encode("etcdserverpb.LeaseGrantResponse", lease);
  }

  stream(_path: string, reader: StreamReader): ClientStream {
    const send = (message: Uint8Array): void => {
      const { id } = parsed(decodeLeaseIdRequest(message));
      const response = encode("etcdserverpb.LeaseKeepAliveResponse", { ID: id, TTL: this.ttl });
      const respond = (): void => reader.onMessage(response);
      this.keepAliveCount++;
      this.#unanswered.push({ sentMs: realTime.nowMs(), respond });
    };
    return { send, halfClose() {}, cancel() {}, pause() {}, resume() {} };
  }

  listen(listener: ChannelListener): void {
    this.#listener = listener;
  }

  openBypass(): Channel | undefined {
    if (!this.isCongested) return undefined;
    const bypass = new FakeChannel();
    bypass.ttl = this.ttl;
    bypass.delayMs = this.bypassDelayMs;
    this.bypasses.push(bypass);
    return bypass;
  }

  respond(): void {
    this.#listener?.onCheck?.(this.isCongested);
    for (const bypass of this.bypasses) bypass.respond();
    if (this.isCongested && this.delayMs === 0) return;

    const due = this.#unanswered.filter(({ sentMs }) => sentMs + this.delayMs <= realTime.nowMs());
    const count = Math.min(due.length, this.responsesMax);
    for (const { respond } of this.#unanswered.splice(0, count)) respond();
  }

  close(): void {
    this.closed = true;
  }
}

/** @returns a function that lets time pass until the given time, while the channel responds. */
function startRun(t: TestContext, channel: FakeChannel): (endMs: number) => void {
  const advanceTo = mockClock(t);
  return (endMs) => {
    while (realTime.nowMs() < endMs) {
      advanceTo(realTime.nowMs() + 100);
      channel.respond();
    }
  };
}

for (const isAnswered of [true, false]) {
  const outcome = isAnswered ? "the renewal" : "the loss";

  test(`leases that come and go do not postpone ${outcome} of another one`, async (t) => {
    const advanceTo = mockClock(t, 10);
    const channel = new FakeChannel();
    const keeper = new LeaseKeeper(channel);
    t.after(() => keeper.close());
    const { lost } = await keeper.grant({ ttl: 9 });

    for (let nowMs = 10; nowMs <= 9_050; nowMs += 10) {
      advanceTo(nowMs);
      if (isAnswered) channel.respond();
      (await keeper.grant({ ttl: 9 })).stopKeepAlive();
    }

    assert.equal(lost.aborted, !isAnswered);
    if (!isAnswered) return;
    advanceTo(12_000);
    assert.equal(lost.aborted, false);
  });
}

test("a lease that is adopted again outlives its release", async (t) => {
  const channel = new FakeChannel();
  const runUntil = startRun(t, channel);
  const keeper = new LeaseKeeper(channel);
  t.after(() => keeper.close());
  const released = await keeper.grant({ ttl: 9 });
  released.stopKeepAlive();

  const adopted = await keeper.adopt(released.id, {});
  runUntil(30_000);

  assert.ok(adopted.deadlineMs > 30_000);
});

test("a second connection renews a lease only while the first one is congested", async (t) => {
  const channel = new FakeChannel();
  const runUntil = startRun(t, channel);
  const routes: Channel[] = [];
  const keeper = new LeaseKeeper(channel, { onRoute: (route) => routes.push(route) });
  t.after(() => keeper.close());
  const lease = await keeper.grant({ ttl: 9 });
  runUntil(10_000);
  assert.equal(routes.length, 0);

  channel.isCongested = true;
  runUntil(40_000);
  const [bypass] = channel.bypasses;
  assert.equal(lease.lost.aborted, false);
  assert.equal(bypass?.closed, false);

  channel.isCongested = false;
  runUntil(45_000);
  assert.equal(lease.lost.aborted, false);
  assert.equal(bypass?.closed, true);
  assert.deepEqual(routes, [bypass, channel]);
});

test("congestion opens the second connection before a renewal is due only for a lock", async (t) => {
  const channel = new FakeChannel();
  const runUntil = startRun(t, channel);
  const keeper = new LeaseKeeper(channel);
  t.after(() => keeper.close());
  const lease = await keeper.grant({ ttl: 9 });
  channel.isCongested = true;
  runUntil(1_400);
  assert.equal(channel.bypasses.length, 0);

  lease.dependents.add({ onLost() {}, onKeepAliveStopped() {} });
  runUntil(2_600);
  assert.equal(channel.bypasses[0]?.closed, false);

  channel.isCongested = false;
  runUntil(2_900);
  assert.equal(channel.bypasses[0]?.closed, true);
});

const never = Number.POSITIVE_INFINITY;

/** Starts a keeper with the lease of a lock. */
async function hold(t: TestContext, ttl: number) {
  const channel = new FakeChannel();
  channel.ttl = BigInt(ttl);
  const runUntil = startRun(t, channel);
  const routes: Channel[] = [];
  const keeper = new LeaseKeeper(channel, { onRoute: (route) => routes.push(route) });
  t.after(() => keeper.close());

  const lease = await keeper.grant({ ttl });
  lease.dependents.add({ onLost() {}, onKeepAliveStopped() {} });
  return { channel, runUntil, routes, keeper, lease, lost: lease.lost };
}

test("a second connection that never responds replaces nothing on the first", async (t) => {
  const { channel, runUntil, routes, lost } = await hold(t, 9);
  Object.assign(channel, { isCongested: true, delayMs: 5_000, bypassDelayMs: never });

  runUntil(60_000);

  assert.equal(channel.bypasses.length, 1);
  assert.deepEqual(routes, []);
  assert.equal(lost.aborted, false);
});

test("the watches leave a stalled second connection soon, even with a long TTL", async (t) => {
  const { channel, runUntil, routes } = await hold(t, 300);
  channel.isCongested = true;
  runUntil(5_000);
  const bypass = channel.bypasses[0] ?? assert.fail("no second connection");

  bypass.delayMs = never;
  runUntil(6_500);
  assert.deepEqual(routes, [bypass, channel]);

  bypass.delayMs = 0;
  runUntil(7_000);
  assert.deepEqual(routes, [bypass, channel, bypass]);
});

test("a member that is only slow gets each repetition once, and the watches settle", async (t) => {
  const { channel, runUntil, routes, lost } = await hold(t, 9);
  Object.assign(channel, { isCongested: true, delayMs: 5_000, bypassDelayMs: 5_000 });
  runUntil(30_000);
  const { keepAliveCount } = channel;
  assert.equal(routes.splice(0).at(-1), channel.bypasses[0]);

  runUntil(80_000);

  assert.deepEqual(routes, []);
  assert.equal(lost.aborted, false);
  // Repetitions on the first connection would be one per second.
  assert.ok(channel.keepAliveCount - keepAliveCount <= 20, "two keep-alives per response time");
});

function jumpClock(t: TestContext, offsetMs: number): void {
  t.mock.method(realTime, "wallMs", () => realTime.nowMs() + offsetMs);
}

const hourMs = 3_600_000;

test("after a sleep, a lease is lost if its renewal gets no response in 5 s", async (t) => {
  const { channel, runUntil, lost } = await hold(t, 300);
  channel.delayMs = never;
  jumpClock(t, hourMs);

  runUntil(1_000);
  assert.equal(channel.keepAliveCount, 1);
  runUntil(5_900);
  assert.equal(lost.aborted, false);
  runUntil(6_000);
  assert.equal(lost.aborted, true);
});

/** Starts a keeper whose member needs 10 s to renew all its leases. */
async function holdMany(t: TestContext) {
  const { channel, runUntil, keeper, lost } = await hold(t, 300);
  const signals = [lost];
  while (signals.length < 100) signals.push((await keeper.grant({ ttl: 300 })).lost);
  channel.responsesMax = 1;

  const countLost = (): number => signals.filter(({ aborted }) => aborted).length;
  return { channel, runUntil, countLost };
}

test("after a jump, no lease is lost while it waits behind successful renewals", async (t) => {
  const { channel, runUntil, countLost } = await holdMany(t);
  jumpClock(t, hourMs);

  runUntil(5_000);
  assert.equal(channel.keepAliveCount, 100, "no keep-alive is repeated early");
  runUntil(30_000);
  assert.equal(countLost(), 0);
});

test("after a jump, the waiting leases are lost 5 s after the last renewal", async (t) => {
  const { channel, runUntil, countLost } = await holdMany(t);
  jumpClock(t, hourMs);
  runUntil(7_900);
  channel.delayMs = never;

  runUntil(12_800);
  assert.equal(countLost(), 0);
  runUntil(12_900);
  assert.equal(countLost(), 30);
});

test("a short sleep shortens a lease only by its duration", async (t) => {
  const { channel, runUntil, lost } = await hold(t, 60);
  channel.delayMs = never;
  jumpClock(t, 10_000);

  runUntil(49_900);
  assert.equal(lost.aborted, false);
  runUntil(50_000);
  assert.equal(lost.aborted, true);
});

test("a response to a renewal from before a sleep does not confirm the lease", async (t) => {
  const { channel, runUntil, lost } = await hold(t, 30);
  channel.delayMs = 2_000;
  runUntil(10_500);
  jumpClock(t, hourMs);
  runUntil(12_000);

  channel.delayMs = never;
  runUntil(16_000);

  assert.equal(lost.aborted, true);
});

test("a grant from before a sleep needs a renewal", async (t) => {
  const { channel, runUntil, keeper } = await hold(t, 300);
  channel.delayMs = never;
  const grant = keeper.grant({ ttl: 300 });
  runUntil(100);
  jumpClock(t, hourMs);

  await turnsUntil(() => channel.keepAliveCount > 0, "the late grant is renewed");
  runUntil(5_200);
  assert.equal((await grant).lost.aborted, true);
});

for (const isCongested of [false, true]) {
  const subject = isCongested ? "a congested" : "an idle";

  test(`steps of the clock lose no lease of ${subject} client`, async (t) => {
    const { channel, runUntil, lease, lost } = await hold(t, 300);
    lease.dependents.clear();
    channel.isCongested = isCongested;

    for (const offsetMs of [hourMs, -hourMs, 2_000 - hourMs, hourMs]) {
      jumpClock(t, offsetMs);
      runUntil(realTime.nowMs() + 10_000);
    }
    // Fake timers that were installed before the client was loaded advance the clock at any time.
    for (let step = 2; step < 200; step++) {
      jumpClock(t, step * hourMs);
      runUntil(realTime.nowMs() + 100);
    }

    assert.equal(lost.aborted, false);
  });
}

for (const hasExpired of [false, true]) {
  const outcome = hasExpired ? "is lost if it has expired" : "is kept if it still exists";

  test(`after a jump of the clock, a released lease ${outcome}`, async (t) => {
    const { channel, runUntil, lease, lost } = await hold(t, 300);
    lease.stopKeepAlive();
    if (hasExpired) channel.ttl = -1n;
    jumpClock(t, hourMs);

    runUntil(1_000);
    await nextTurn();
    runUntil(hasExpired ? 1_100 : 200_000);

    assert.equal(lost.aborted, hasExpired);
    assert.equal(channel.keepAliveCount, 0);
  });
}

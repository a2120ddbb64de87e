// Options that take a time or a duration accept Temporal values.
import assert from "node:assert/strict";
import { test } from "node:test";
import { resolveLimits } from "../../src/client/connection/channelLimits.ts";
import { toEpochMs } from "../../src/client/kv/times.ts";
import { clampTimeoutMs, roundUpTtl } from "../../src/client/numbers.ts";
import type { Duration, PointInTime } from "../../src/quorlet.ts";
import { keySpace } from "../../src/testing.ts";

type TemporalTypes = Record<"Duration", { from(text: string): Duration }> &
  Record<"Instant" | "ZonedDateTime" | "PlainDateTime", { from(text: string): PointInTime }>;

/** The project's TypeScript settings have no Temporal, like those of many programs. */
const temporal: TemporalTypes = Reflect.get(globalThis, "Temporal");
const duration = (text: string): Duration => temporal.Duration.from(text);

test("a duration is converted to the unit of its option", () => {
  assert.equal(clampTimeoutMs(duration("PT1M1.5S")), 61_500);
  assert.equal(clampTimeoutMs(duration("PT0.000001S")), 1);
  assert.equal(clampTimeoutMs(duration("-PT1S")), 0);
  assert.equal(roundUpTtl(duration("P1W1DT1H0.1S")), 8 * 86_400 + 3_601);

  const limits = resolveLimits({ idleTimeoutMs: duration("PT3S") });
  assert.deepEqual([limits.idleTimeoutMs, limits.timeoutMsDefault], [3_000, 30_000]);
});

test("a time is an instant, a time with a zone, or an age", (t) => {
  t.mock.method(Date, "now", () => 7_200_000);

  assert.equal(toEpochMs(temporal.Instant.from("1970-01-01T00:00:01Z")), 1_000);
  assert.equal(toEpochMs(temporal.ZonedDateTime.from("1970-01-01T01:00:01[+01:00]")), 1_000);
  assert.equal(toEpochMs(duration("PT1H")), 3_600_000);
  assert.throws(() => toEpochMs(duration("-PT1H")), /an age must not be negative; received -PT1H/);
  assert.throws(() => toEpochMs(temporal.PlainDateTime.from("2026-01-01T00:00")), TypeError);
});

test("the client's methods accept durations", async (t) => {
  const { client } = await keySpace(t);
  const ttl = duration("PT1H");
  const timeoutMs = duration("PT1M");

  await client.put("put", "", { ttl, timeoutMs, retryForMs: timeoutMs });
  await client.modify("modify", () => "", { ttl, timeoutMs });
  await client.transaction((tx) => tx.put("transaction", "", { ttl }), { timeoutMs });
  await using lock = await client.lock("lock", { ttl, timeoutMs });
  await using _registration = await client.register("register", "", { ttl, timeoutMs });
  await using watch = client.watch("put", { timeoutMs });
  await watch.ready({ timeoutMs });

  const ttls: number[] = [];
  for await (const { pairs } of client.pages({ all: true }, { timeoutMs })) {
    for (const { lease } of pairs) ttls.push((await client.timeToLive(lease)).grantedTtl);
  }
  assert.deepEqual(ttls, [3_600, 3_600, 3_600, 3_600, 3_600]);

  const waiting = client.lock("lock", { timeoutMs: duration("PT0.001S") });
  await assert.rejects(waiting, { reason: "deadline" });
  await lock.unlock({ timeoutMs });
});

test("months and years are refused before anything is written", async (t) => {
  const { client } = await keySpace(t);
  const month = duration("P1M");
  const message = /must not contain months or years, which have no fixed length; received P1M$/;

  for (const options of [{ ttl: month }, { timeoutMs: month }, { retryForMs: month }]) {
    await assert.rejects(client.put("key", "", options), { name: "RangeError", message });
  }
  await assert.rejects(client.get("key", { at: duration("P1Y") }), RangeError);
  await assert.rejects(client.put("key", "", { ttl: duration("PT0S") }), /received PT0S$/);
  assert.equal(await client.get("key"), undefined);
});

test("the end of a block closes a watch", async (t) => {
  const { client } = await keySpace(t);
  const watches = [client.watch("key"), client.watch("key")];
  {
    await using _first = watches[0];
    using _second = watches[1];
  }

  for (const watch of watches) await assert.rejects(watch.ready(), { reason: "closed" });
});

// Which loads wait for the spacing of rounds, counted in virtual time.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { ThreadTimes } from "../../src/base/ports.ts";
import { defaultTiming } from "../../src/member/events.ts";
import { defaultSpacingBounds, spacedBytesMax } from "../../src/member/turn/spacing.ts";
import { LocalCluster } from "../support/localCluster.ts";
import { kindOf, put } from "./support.ts";

/** The shares of the time in which the leader's thread runs, and waits for a processor. */
const threads = {
  "short of processors": { running: 0.4, waiting: 0.45 },
  "idle half of the time": { running: 0.25, waiting: 0.25 },
  "busy on its own processor": { running: 0.95, waiting: 0.01 },
  "not measured": undefined,
} as const;

/** Writes arrive at these intervals, in turn. */
const gapsMs = [1, 4];
const arrivalsPerTick = defaultTiming.tickMs / 2.5;

function start(thread: keyof typeof threads, members = 3) {
  const shares = threads[thread];
  let sampleCount = 0;
  const threadTimes = (nowMs: number): ThreadTimes | undefined => {
    sampleCount++;
    return shares && { runningMs: shares.running * nowMs, waitingMs: shares.waiting * nowMs };
  };
  const cluster = new LocalCluster(members, 1, { hasTimers: true, threadTimes });
  cluster.tick(100);
  const leader = cluster.leader();

  /**
   * Runs the load for one tick. A third of the writers arrive together, as in a real cluster.
   * @returns the number of arrivals that were not committed at once.
   */
  const runTick = (writers: number, value = "value"): number => {
    let waits = 0;
    for (let arrival = 0; arrival < arrivalsPerTick; arrival++) {
      cluster.pass(gapsMs[arrival % gapsMs.length] ?? 0);
      const results = Array.from({ length: Math.ceil(writers / 3) }, () => put(leader, "k", value));
      cluster.settleCounting();
      if (results.some((result) => kindOf(result) === "waiting")) waits++;
    }

    leader.handle({ kind: "tick" });
    cluster.settleCounting();
    return waits;
  };
  return { cluster, leader, runTick, sampleCount: () => sampleCount };
}

for (const [writers, thread, waits, samples] of [
  [1, "short of processors", 0, 0],
  [10, "short of processors", 0, 0],
  [30, "short of processors", 0, 0],
  [100, "short of processors", arrivalsPerTick / 2, 3],
  [10, "idle half of the time", 0, 0],
  [30, "idle half of the time", 0, 0],
  [100, "idle half of the time", 0, 3],
  [100, "busy on its own processor", 0, 3],
  [100, "not measured", 0, 3],
] as const) {
  test(`${writers} writers at a leader that is ${thread} wait ${waits} times`, () => {
    const { runTick, sampleCount } = start(thread);
    assert.deepEqual([runTick(writers), runTick(writers), runTick(writers)], [0, 0, waits]);
    assert.equal(sampleCount(), samples);
  });
}

test("large rounds are not spaced", () => {
  const { runTick, sampleCount } = start("short of processors");
  const writers = 3 * defaultSpacingBounds.commandsMin;
  runTick(writers, "v".repeat(spacedBytesMax / defaultSpacingBounds.commandsMin));
  assert.equal(sampleCount(), 0);
});

test("the rounds of a single member are not spaced", () => {
  const { runTick } = start("short of processors", 1);
  assert.deepEqual([runTick(100), runTick(100), runTick(100)], [0, 0, 0]);
});

test("a timer starts a spaced round, and the writer that remains after a load waits once", () => {
  const { cluster, leader, runTick } = start("short of processors");
  runTick(100);
  runTick(100);

  const first = put(leader, "k", "value");
  cluster.settleCounting();
  assert.equal(kindOf(first), "waiting");
  cluster.pass(defaultSpacingBounds.msMax);
  cluster.settleCounting();
  assert.equal(kindOf(first), "put");

  assert.equal(runTick(1), 0);
});

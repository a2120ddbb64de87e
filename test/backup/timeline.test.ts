// Recorded times, and their wall-clock meaning, when clocks step and processes change.
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { Clocks } from "../../src/backup/clocks.ts";
import type { Manifest } from "../../src/backup/format.ts";
import { spansMax, Timeline } from "../../src/backup/timeline.ts";
import { WallClock } from "../../src/backup/wallClock.ts";

const startMs = 1_800_000_000_000;
const hourMs = 3_600_000;

class Host implements Clocks {
  readonly pid = 1;
  trueMs = startMs;
  errorMs = 0;
  scope = "first boot";
  host = "h";
  wallMs = (): number => this.trueMs + this.errorMs;
  uptimeMs = (): number => this.trueMs - startMs;
}

/** What a writer would store now, for a period that began at `startMs`. */
function manifestOf(timeline: Timeline): Manifest {
  const timeMs = timeline.nowMs();
  const { scope, uptimeMs } = timeline.clocks;
  const process = { id: "w", host: "h", pid: 1, idleIntervalMs: 0, isStopped: false };
  const unused = { name: "", bytes: 0, sha256: "", eventBytes: 0, authVersion: "" };
  const snapshot = { ...unused, revision: 1, timeMs: startMs, nextSegment: 1 };
  const end = { ...unused, segment: 0, revision: 1, receivedMs: startMs, confirmedMs: timeMs };
  const period = { number: 1, clusterId: "1", gapReason: "", snapshots: [snapshot] };
  return {
    backupId: "b",
    writerId: "w",
    writer: { ...process, scope, timeMs, uptimeMs: uptimeMs() },
    clock: timeline.spans,
    periods: [{ ...period, end: { ...end, digests: [] } }],
  };
}

test("whatever the wall clock does, ages never exceed the true ones, and a corrected clock gives exact times", async () => {
  const phase = fc.record({
    errorMs: fc.constantFrom(0, 0, 0, 5_000, -5_000, hourMs, -hourMs, 720 * hourMs),
    start: fc.constantFrom("continue", "restart", "reboot"),
    seconds: fc.integer({ min: 1, max: 20 }),
  });

  await fc.assert(
    fc.property(fc.array(phase, { maxLength: 6 }), (phases) => {
      const host = new Host();
      let timeline = new Timeline(host);
      const recorded = new Map<number, number>();
      const last = { errorMs: 0, start: "continue", seconds: 5 };

      for (const [index, { errorMs, start, seconds }] of [last, ...phases, last].entries()) {
        const manifest = manifestOf(timeline);
        host.errorMs = errorMs;
        if (start !== "continue") host.trueMs += 10_000;
        if (start === "reboot") host.scope = `boot ${index}`;
        if (start !== "continue") timeline = new Timeline(host, manifest);
        timeline.nowMs();
        for (let second = 0; second < seconds; second++) {
          host.trueMs += 1_000;
          recorded.set(host.trueMs, timeline.nowMs());
        }
      }

      const times = [...recorded.values()];
      assert.deepEqual(
        times,
        times.toSorted((a, b) => a - b),
      );

      const clock = new WallClock(manifestOf(timeline));
      for (const [trueMs, timeMs] of recorded) {
        assert.ok(timeline.measuredAgeMs(timeMs) <= host.trueMs - trueMs);
        // After a reboot, a wrong clock cannot be told from another downtime.
        if (phases.some(({ start }) => start === "reboot")) continue;
        assert.equal(timeline.measuredAgeMs(timeMs), host.trueMs - trueMs);
        const [found = 0] = clock.fromWall(trueMs);
        assert.equal(found, timeMs);
      }
    }),
  );
});

test("after a wrong clock was corrected, only the times at which it was wrong are doubted", () => {
  const host = new Host();
  const timeline = new Timeline(host);

  for (const errorMs of [0, hourMs, 0]) {
    host.errorMs = errorMs;
    timeline.nowMs();
    host.trueMs += 10_000;
  }

  assert.deepEqual(timeline.takeSteps(), [hourMs, -hourMs]);

  const clock = new WallClock(manifestOf(timeline));
  const isInDoubt = (ms: number): boolean => Boolean(clock.doubtAbout(startMs + ms, startMs + ms));
  assert.equal(isInDoubt(5_000), false, "before the clock stepped");
  assert.equal(isInDoubt(15_000), true, "while the clock was an hour ahead");
  assert.equal(isInDoubt(25_000), false, "after the clock stepped back");
});

test("after a lasting step, all times are doubted until the new clock has run for a day", () => {
  const host = new Host();
  const timeline = new Timeline(host);
  host.trueMs += 60_000;
  host.errorMs = -10_000;
  timeline.nowMs();

  const resolve = (wallMs: number): { ms: number; isDoubted: boolean } => {
    const clock = new WallClock(manifestOf(timeline));
    const [timeMs = 0] = clock.fromWall(startMs + wallMs);
    const isDoubted = clock.doubtAbout(startMs + wallMs, timeMs) !== undefined;
    return { ms: timeMs - startMs, isDoubted };
  };

  host.trueMs += 60_000;
  assert.deepEqual(resolve(20_000), { ms: 20_000, isDoubted: true });
  assert.deepEqual(resolve(55_000), { ms: 65_000, isDoubted: true });
  assert.deepEqual(resolve(90_000), { ms: 100_000, isDoubted: true });

  host.trueMs += 24 * hourMs;
  assert.deepEqual(resolve(20_000), { ms: 20_000, isDoubted: true });
  assert.deepEqual(resolve(90_000), { ms: 100_000, isDoubted: false });
});

test("the clock of another host is a step if it is behind, or ahead of a manifest just written", () => {
  const host = new Host();
  const manifest = manifestOf(new Timeline(host));
  host.scope = "another host";
  const stepsWith = (errorMs: number, ageMsMax?: number): readonly number[] => {
    host.errorMs = errorMs;
    const timeline = new Timeline(host, manifest, ageMsMax);
    assert.equal(timeline.measuredAgeMs(startMs), 0);
    return timeline.takeSteps();
  };

  assert.deepEqual(stepsWith(-hourMs), [-hourMs]);
  assert.deepEqual(stepsWith(hourMs, 10_000), [hourMs]);
  assert.deepEqual(stepsWith(hourMs), []);
});

test("a future time that release 0.4.1 recorded does not age the backup", () => {
  const host = new Host();
  host.trueMs += 720 * hourMs;
  const { backupId, writerId, periods } = manifestOf(new Timeline(host));
  host.trueMs = startMs + 60_000;
  const timeline = new Timeline(host, { backupId, writerId, periods });
  assert.equal(timeline.measuredAgeMs(startMs), 60_000);
});

test("the number of spans is limited, and merging them makes nothing older", () => {
  const host = new Host();
  const timeline = new Timeline(host);

  for (let step = 0; step < 2 * spansMax; step++) {
    host.trueMs += 1_000;
    host.errorMs += 2_000;
    timeline.nowMs();
  }

  assert.equal(timeline.spans.length, spansMax);
  assert.ok(timeline.measuredAgeMs(startMs) <= host.trueMs - startMs);
});

test("a backup that began with a clock that was ahead finds the true times, also after its end", () => {
  const host = new Host();
  const timeline = new Timeline(host);
  host.trueMs += 10_000;
  host.errorMs = -hourMs;
  timeline.nowMs();
  host.trueMs += 10_000;

  const clock = new WallClock(manifestOf(timeline));
  for (const ms of [5_000, 15_000, 25_000]) {
    assert.equal(clock.fromWall(startMs - hourMs + ms)[0], startMs + ms);
  }
});

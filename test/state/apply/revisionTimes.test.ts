// The index of times: lookups, gaps, wrong clocks, compaction, and stores of releases before 0.4.0.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LogIndex } from "../../../src/base/brand.ts";
import { emptyBytes } from "../../../src/base/bytes.ts";
import { encodeTimestamp } from "../../../src/raft/timestamp.ts";
import { EntryKind } from "../../../src/raft/types.ts";
import { Applier } from "../../../src/state/apply/applier.ts";
import { lookUpTime, seriesMax } from "../../../src/state/apply/revisionTimes.ts";
import { blockSpans } from "../../../src/state/apply/spanList.ts";
import { deletedRowsMax, packedSpans } from "../../../src/state/apply/spanSeries.ts";
import { Table } from "../../../src/storage/engine.ts";
import { command, Machine } from "./support.ts";

class TimedMachine extends Machine {
  /** Applies a barrier and some puts. Without a time, the barrier is that of a new leader. */
  write(timeMs: number | undefined, puts = 1): void {
    const data = timeMs === undefined ? emptyBytes : encodeTimestamp(timeMs);
    const index = LogIndex(this.log.length + 1);
    const entry = { term: this.term, index, kind: EntryKind.barrier, data };
    this.log.push(entry);
    this.applier.skip(entry);
    for (let i = 0; i < puts; i++) this.do(command.put("k"));
  }

  reopen(): void {
    this.flush();
    this.applier = Applier.open(this.disk.engine);
  }

  /** The times of the revisions from 2 on. */
  get times(): readonly (number | undefined)[] {
    const { revision, revisionTimes } = this.applier;
    return Array.from({ length: revision - 1 }, (_, i) => revisionTimes.timeOf(i + 2));
  }

  at(timeMs: number, nowMs = 100_000): number | string {
    const lookup = lookUpTime(this.applier, timeMs, nowMs);
    if (lookup.kind === "unknown") return `unknown ${lookup.first}-${lookup.last}`;
    if (lookup.kind === "tooEarly" && lookup.isCompacted) return "compacted";
    return lookup.kind === "found" ? lookup.revision : lookup.kind;
  }
}

test("a time selects the last earlier write, also between a burst and a long silence", () => {
  const machine = new TimedMachine();
  assert.equal(machine.at(5_000), "tooEarly");

  machine.write(10_200, 3);
  machine.write(20_000, 0);
  machine.write(60_500, 2);

  const times = [10_199, 10_200, 30_000, 60_499, 60_500, 100_000, 102_000];
  assert.deepEqual(
    times.map((timeMs) => machine.at(timeMs)),
    ["tooEarly", 4, 4, 4, 6, 6, "future"],
  );
});

test("writes under a leader without timestamps have no time, and are not guessed", () => {
  const machine = new TimedMachine();
  machine.write(10_000);
  machine.write(undefined, 2);
  assert.equal(machine.at(15_000), "unknown 3-4");

  machine.write(20_000);
  machine.reopen();
  assert.deepEqual(machine.times, [10_000, undefined, undefined, 20_000]);
  assert.equal(machine.at(10_000), 2);
  assert.equal(machine.at(15_000), "unknown 3-4");
  assert.equal(machine.at(20_000), 5);
});

test("the times around a clock that was set back are rejected, and the others still work", () => {
  const machine = new TimedMachine();
  const written = [2_000, 4_000, 10_000, 9_500, 6_000, 8_000, 12_000, 14_000];
  for (const timeMs of written) machine.write(timeMs);
  machine.reopen();

  assert.deepEqual(machine.times, written.with(3, 10_000));
  assert.deepEqual(
    [3_000, 5_000, 7_000, 9_000, 11_000, 13_000].map((timeMs) => machine.at(timeMs)),
    [2, "conflict", "conflict", "conflict", "conflict", 8],
  );
});

test("after a clock was far ahead, times work again from the next write on", () => {
  const machine = new TimedMachine();
  for (const timeMs of [5_000, 10_000, 9_000_000]) machine.write(timeMs);
  assert.equal(machine.at(30_000), "wrongClock");

  machine.write(20_000);
  machine.reopen();
  machine.do(command.put("k"));
  machine.write(40_000);
  assert.deepEqual(
    [7_000, 15_000, 30_000, 50_000, 9_000_000].map((timeMs) => machine.at(timeMs)),
    [2, "wrongClock", 6, 7, "future"],
  );
});

test("a write under a clock that shows 1970 makes only its own period unknown", () => {
  const machine = new TimedMachine();
  const startMs = 1_800_000_000_000;
  for (const timeMs of [startMs, startMs + 10_000, 5_000, startMs + 20_000]) machine.write(timeMs);

  assert.deepEqual(
    [5_000, 15_000, 25_000].map((ms) => machine.at(startMs + ms, startMs + 30_000)),
    [2, "unknown 4-4", 5],
  );
});

test("a clock that keeps going back gets no times beyond the limit, until a compaction", () => {
  const machine = new TimedMachine();
  for (let step = 0; step <= seriesMax; step++) machine.write(90_000 - 2_000 * step);
  assert.equal(machine.times.indexOf(undefined), seriesMax);

  machine.do(command.compact(machine.applier.revision));
  machine.write(10_000);
  assert.equal(machine.at(20_000), machine.applier.revision);
});

test("a restart keeps the times, and the timestamp of the following entries", () => {
  const machine = new TimedMachine();
  machine.write(10_000, 2);
  machine.reopen();
  machine.do(command.put("k"));
  machine.reopen();

  assert.deepEqual(machine.times, [10_000, 10_000, 10_000]);
  assert.equal(machine.applier.takeBatch(), undefined, "an idle member writes nothing");
});

test("revisions that a release before 0.4.0 applied to the store have no time", () => {
  const machine = new TimedMachine();
  machine.write(10_000);
  machine.reopen();

  Object.assign(machine.applier.revisionTimes, { onBarrier() {}, stageChanges() {} });
  machine.write(20_000);
  machine.reopen();
  machine.do(command.put("k"));
  machine.write(30_000);

  assert.deepEqual(machine.times, [10_000, undefined, undefined, 30_000]);
});

test("older spans share rows, and keep their times across compactions and restarts", () => {
  const machine = new TimedMachine();
  machine.write(1_000);
  machine.flush();
  const otherRows = machine.disk.rowCount(Table.meta) - 1;

  const expected: (number | undefined)[] = [1_000];
  for (let second = 2; second <= 20 * packedSpans; second++) {
    machine.write(second * 1_000);
    if (second % 3 === 0) machine.flush();
    if (second % 7 === 0) machine.reopen();
    machine.do(command.put("k"));
    expected.push(second * 1_000, second * 1_000);
    if (second % 45 === 0) {
      // An even revision is the last of its span. The first compactions leave no packed row.
      const revision = second < 100 ? 2 * second - 4 : 2 * Math.floor(second / 2) + 100;
      machine.do(command.compact(revision));
      expected.fill(undefined, 0, revision - 3);
    }
    assert.deepEqual(machine.times, expected);
  }

  machine.flush();
  const spans = new Set(expected).size - 1;
  assert.ok(machine.disk.rowCount(Table.meta) - otherRows <= spans / packedSpans + packedSpans + 1);
});

test("a compaction removes the rows of earlier spans in batches, also across a restart", () => {
  const machine = new TimedMachine();
  machine.write(1_000, 2);
  machine.flush();
  const rowsWithOneSpan = machine.disk.rowCount(Table.meta);

  const rows = deletedRowsMax + 10;
  const spans = rows * packedSpans + 1;
  for (let second = 2; second <= spans; second++) machine.write(second * 1_000);
  machine.flush();

  const { revision } = machine.applier;
  machine.do(command.compact(revision));
  machine.reopen();
  assert.equal(machine.disk.rowCount(Table.meta), rowsWithOneSpan + rows - deletedRowsMax);

  const lastMs = spans * 1_000;
  for (let batch = 0; batch < 2; batch++) {
    assert.equal(machine.at(lastMs - 1, lastMs), "compacted");
    assert.equal(machine.at(lastMs), revision);
    machine.flush();
  }

  assert.equal(machine.disk.rowCount(Table.meta), rowsWithOneSpan);
  assert.equal(machine.at(lastMs), revision);
});

test("the times of a slow writer take few bytes each, which a compaction releases at once", () => {
  const machine = new TimedMachine();
  const spans = 10 * blockSpans;
  const expected = Array.from({ length: spans }, (_, i) => 1_800_000_000_000 + 1_003 * i);
  for (const timeMs of expected) machine.write(timeMs);
  const { bytes } = machine.applier.revisionTimes;
  assert.ok(bytes > 3 * spans && bytes < 5 * spans, `${bytes} bytes`);

  machine.reopen();
  assert.deepEqual(machine.times, expected);
  assert.equal(machine.applier.revisionTimes.bytes, bytes);

  machine.do(command.compact(machine.applier.revision));
  assert.ok(machine.applier.revisionTimes.bytes < 5);
});

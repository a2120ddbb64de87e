// The index of times: lookups, gaps, wrong clocks, compaction, and stores that an earlier release used.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LogIndex } from "../../../src/base/brand.ts";
import { emptyBytes } from "../../../src/base/bytes.ts";
import { encodeTimestamp } from "../../../src/raft/timestamp.ts";
import { EntryKind } from "../../../src/raft/types.ts";
import { Applier } from "../../../src/state/apply/applier.ts";
import { deletedRowsMax, lookUpTime, packedSpans } from "../../../src/state/apply/revisionTimes.ts";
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
  assert.deepEqual(
    [machine.at(10_000), machine.at(15_000), machine.at(20_000)],
    [2, "unknown 3-4", 5],
  );
});

test("a clock that is behind never makes times run backwards", () => {
  const machine = new TimedMachine();
  for (const timeMs of [10_000, 9_500, 5_000, 11_000]) machine.write(timeMs);
  assert.deepEqual(machine.times, [10_000, 10_000, undefined, 11_000]);
});

test("a time from a clock far ahead is reported, and a compaction removes it", () => {
  const machine = new TimedMachine();
  for (const timeMs of [10_000, 9_000_000, 20_000]) machine.write(timeMs);
  assert.equal(machine.at(30_000), "wrongClock");
  machine.do(command.compact(3));
  assert.equal(machine.at(30_000), "wrongClock");
  machine.do(command.compact(4));
  machine.write(40_000);
  assert.equal(machine.at(50_000), 5);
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

test("revisions that an earlier release applied to the store have no time", () => {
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
    assert.deepEqual([machine.at(lastMs - 1, lastMs), machine.at(lastMs)], ["compacted", revision]);
    machine.flush();
  }
  assert.equal(machine.disk.rowCount(Table.meta), rowsWithOneSpan);
  assert.equal(machine.at(lastMs), revision);
});

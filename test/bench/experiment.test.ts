// The load beside an event, and the tables and verdicts of the specialized commands.
import assert from "node:assert/strict";
import { test } from "node:test";
import { gzipSync } from "node:zlib";
import { classifyFailure } from "../../bench/failures.ts";
import type { Caller } from "../../bench/load/caller.ts";
import { runLoad } from "../../bench/load/generator.ts";
import type { LoadTask } from "../../bench/load/loadTask.ts";
import { newScope } from "../../bench/load/scope.ts";
import { endRun, newStartGate, openGate } from "../../bench/load/startGate.ts";
import { comparisons } from "../../bench/pairs.ts";
import { formatCsv } from "../../bench/report/csv.ts";
import { experimentConclusions, experimentTables } from "../../bench/report/figures.ts";
import type { BenchResult } from "../../bench/result.ts";
import { findDifferences } from "../../bench/settings.ts";
import { resultOf } from "./support.ts";

const runOf = (name: string, time: number, changes: Partial<BenchResult> = {}): BenchResult =>
  resultOf({
    name,
    row: "restart",
    section: "experiment",
    figures: { "time, s": time, "memory, MiB": 6 / time, elections: time },
    costs: ["time, s", "memory, MiB"],
    ...changes,
  });

test("a run lasts as long as its event, and each put can have another value", async () => {
  const gate = newStartGate();
  const sent: Buffer[] = [];
  const caller: Caller = {
    isGone: false,
    call(_path, message, onReply) {
      if (sent.push(Buffer.from(message)) === 200) endRun(gate);
      setImmediate(onReply, new Uint8Array(), "");
    },
    stream: () => assert.fail("puts need no stream"),
    flush() {},
    close() {},
  };
  const task = {
    ...{ verb: "put", clients: 2, ratePerSec: 0, total: Infinity, durationMs: Infinity },
    ...{ gate, hasEvent: true, pids: [], scope: newScope(), progress: new Float64Array(1) },
    scenario: { keySize: 8, valSize: 256, keySpace: 10, txnOps: 1, randomValues: true },
  };

  openGate(gate);
  const { latencies, errors } = await runLoad(task as unknown as LoadTask, [caller]);

  assert.equal(latencies.count, 200);
  assert.equal(errors.size, 0);
  assert.ok(gzipSync(Buffer.concat(sent)).length > 0.7 * 200 * 256);
});

test("a table has the median and the range of each figure, or a line for each of many cases", () => {
  const [table] = experimentTables([1, 2, 6].map((time) => runOf("a", time)));
  assert.deepEqual(table?.rows[0], ["time, s", "2\n(1 to 6)"]);

  const many = [1, 2, 3, 4, 6].map((time) => runOf("a", time, { row: `step ${time}` }));
  const [lines, other] = experimentTables([...many, runOf("a", 1, { figures: { loss: -12.34 } })]);
  assert.deepEqual(lines?.head, ["", "time, s", "memory, MiB", "elections"]);
  assert.deepEqual(lines?.rows.at(-1), ["step 6", "6", "1", "6"]);
  assert.deepEqual(other?.rows, [["loss", "-12.3"]]);

  const sides = experimentTables([...many, ...many.map((run) => ({ ...run, name: "b" }))]);
  assert.deepEqual(
    sides.map(({ title }) => title),
    ["a", "b"],
  );

  assert.match(
    formatCsv(many.slice(1, 2)),
    /,"time, s","memory, MiB","elections"\r\n.*,2,3,2\r\n$/,
  );
});

test("a verdict compares only the costs, and no row in which requests failed", () => {
  const [verdict = ""] = experimentConclusions([runOf("a", 1), runOf("b", 2)]);
  assert.match(verdict, /won in time \(0.50×: [\d.]+ \S+ against [\d.]+ \S+\)/);
  assert.match(verdict, /lost in memory \(2.00×: [\d.]+ MiB against [\d.]+ MiB\)/);
  assert.doesNotMatch(verdict, /elections/);

  const failed = experimentConclusions([runOf("a", 1, { errors: { gone: 1 } }), runOf("b", 2)]);
  assert.match(failed.join(), /No figure.*a failed in restart/);
});

test("a comparison has the medians of each side's own figures", () => {
  const [row] = comparisons(
    [1, 2, 6].map((time) => runOf("a", time)),
    [runOf("b", 3)],
  );
  assert.deepEqual(row?.first.figures, { "time, s": 2, "memory, MiB": 3, elections: 2 });
  assert.equal(row?.second.figures["time, s"], 3);
});

test("a pause during an event is no stall, and another size is another setting", () => {
  assert.equal(
    classifyFailure(runOf("a", 1, { timeline: { everyMs: 100, counts: [1] } })),
    undefined,
  );

  const [few = [], many = []] = [10, 20].map((keys) => [runOf("a", 1, { options: { keys } })]);
  assert.deepEqual(findDifferences(few, many), [{ name: "--keys", first: "10", second: "20" }]);
});

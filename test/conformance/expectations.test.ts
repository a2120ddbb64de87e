// The conformance command fails on every result that its list of exceptions does not predict.
import assert from "node:assert/strict";
import { test } from "node:test";
import { formatCounts, listProblems, type SuiteReport } from "./report.ts";
import {
  applyEdits,
  buildSkipFlag,
  type Exception,
  findStalePatterns,
  type GoTest,
  isOmitted,
} from "./rules.ts";
import { checkRun, type Verdict } from "./verdict.ts";

const goTest: GoTest = { name: "TestA", file: "a_test.go", source: 'run("slow disk")' };

const omitted = (...tests: string[]): Exception => ({ kind: "omitted", tests, reason: "" });
const skips = (...tests: string[]): Exception => ({ kind: "skips", tests, reason: "" });
const fails = (...tests: string[]): Exception => ({
  kind: "fails",
  tests,
  reason: "",
  output: /known cause/,
});

/** Checks output in which a line such as "PASS TestA" stands for Go's line with that result. */
function check(lines: readonly string[], ...exceptions: Exception[]): Verdict {
  const output = lines.join("\n").replace(/^(PASS|FAIL|SKIP) (.*)/gm, "--- $1: $2 (0.01s)");
  return checkRun(goTest, { output, exitCode: output.includes("FAIL") ? 1 : 0 }, exceptions);
}

function assertFailed(verdict: Verdict, problem: RegExp): void {
  assert.equal(verdict.outcome, "FAILED");
  assert.match(verdict.problems.join("\n"), problem);
}

function buildReport(...outcomes: Verdict["outcome"][]): SuiteReport {
  const details = { name: "TestA", logFile: "", seconds: 0, problems: [] };
  const traits = { isAdapted: false, isPartial: false, startedServer: true };
  const results = outcomes.map((outcome) => ({ outcome, ...details, ...traits }));
  return { title: "", total: 9, unselected: 0, omitted: 6, results, stalePatterns: [] };
}

test("passes, listed failures and listed skips are accepted", () => {
  assert.equal(check(["PASS TestA"], fails("TestAB")).outcome, "passed");
  assert.equal(check(["SKIP TestA"], skips("TestA")).outcome, "skipped");

  const lines = ["known cause", "FAIL TestA", "FAIL TestA/x", "PASS TestA/y"];
  assert.equal(check(lines, fails("TestA/x")).outcome, "failed as expected");
});

test("an unlisted failure or skip is rejected, also in a subtest", () => {
  assertFailed(check(["FAIL TestA"]), /TestA was not expected to fail/);
  assertFailed(check(["SKIP TestA"]), /TestA was not expected to skip/);
  assertFailed(check(["PASS TestA", "SKIP TestA/x"]), /TestA\/x was not expected to skip/);

  const lines = ["known cause", "FAIL TestA", "FAIL TestA/x", "FAIL TestA/y"];
  assertFailed(check(lines, fails("TestA/x")), /^TestA\/y was not expected to fail$/);
});

test("a listed test must fail for the listed reason", () => {
  assertFailed(check(["FAIL TestA"], fails("TestA")), /another reason/);
  assertFailed(check(["known cause", "FAIL TestA", "panic: nil"], fails("TestA")), /panic: nil/);
});

test("a missing result or an unclean exit is rejected", () => {
  assertFailed(check(["PASS TestAB"]), /TestA reported no result/);
  assertFailed(check(["known cause"], fails("TestA")), /TestA reported no result/);
  assertFailed(check(["=== RUN   TestA/x", "PASS TestA"]), /TestA\/x reported no result/);

  const killed = { output: "--- PASS: TestA (0.01s)", exitCode: null };
  assertFailed(checkRun(goTest, killed, []), /ended with a signal/);
});

test("an entry is stale if its test passes", () => {
  assertFailed(check(["PASS TestA"], fails("TestA")), /stale entry: TestA did not fail/);
  assertFailed(check(["PASS TestA"], skips("TestA/x")), /stale entry: TestA\/x did not skip/);
});

test("an entry is stale if it applies to no test", () => {
  const current = ["Test*", "a_test.go", "TestA/slow_*"];
  const stale = ["Test", "b_test.go", "TestA/fast_*"];
  assert.deepEqual(findStalePatterns([omitted(...current, ...stale)], [goTest]), stale);
  assert.deepEqual(findStalePatterns([omitted("Test*"), fails("TestA")], [goTest]), ["TestA"]);
});

test("an adaptation is stale if it changes nothing", () => {
  const edits = [{ file: "a.go", find: /old/, replace: "new" }];
  const list: Exception[] = [{ kind: "adapted", tests: [], reason: "", edits }];
  const changed = applyEdits(new Map([["a.go", "old"]]), list);
  assert.equal(changed.get("a.go"), "new");
  assert.throws(() => applyEdits(changed, list), /Stale entry/);
});

test("an omission applies only to what it names", () => {
  assert.ok(isOmitted([omitted("a_test.go")], goTest));
  assert.ok(!isOmitted([{ ...omitted("a_test.go"), except: ["TestA"] }], goTest));

  const list = [omitted("TestA/*/x", "TestA/y", "TestB/z")];
  assert.ok(!isOmitted(list, goTest));
  assert.equal(buildSkipFlag(list, goTest), "^TestA$/^y$|^TestA$/^[^/]*$/^x$");
});

test("the command fails on an unexpected result, a stale entry or an empty run", () => {
  const report = buildReport("passed", "skipped", "failed as expected");
  assert.deepEqual(listProblems([report]), []);
  assert.match(formatCounts(report), /passed +1\n.*omitted +6\n/s);

  assert.equal(listProblems([report, buildReport("FAILED")]).length, 1);
  assert.equal(listProblems([{ ...report, stalePatterns: ["TestB"] }]).length, 1);
  assert.equal(listProblems([buildReport()]).length, 1);
});

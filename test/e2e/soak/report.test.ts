import assert from "node:assert/strict";
import { test } from "node:test";
import { disturbances } from "./disturbances/all.ts";
import { knownFailures } from "./knownFailures.ts";
import { clientNames } from "./ordinaryClients.ts";
import { type Column, type RowResult, reportOf } from "./report.ts";

const passed = new Set<Column>([...clientNames, "members", "own"]);
const row = (name: string, ...failures: readonly (readonly [Column, string])[]): RowResult => ({
  name,
  passed,
  failures: new Map(failures),
});
const known = [
  { row: "paused", cells: ["compact"], cause: "a reader holds its revision" },
] as const;

test("a known failure and a row that cannot run are acceptable, but do not count as passed", () => {
  const notRun = {
    name: "disk",
    passed: new Set<Column>(),
    failures: new Map(),
    notRun: "requires root",
  };
  const { lines, isAcceptable } = reportOf(
    "",
    [row("none"), row("paused", ["compact", "too late"]), notRun],
    known,
  );
  assert.ok(isAcceptable);
  assert.equal(lines.at(-1), "Rows: 1 passed, 0 failed, 1 with known failures, 1 not run.");
  assert.match(lines.join("\n"), /^disk( +-){11}$.*KF compact: too late.*Not run: requires root/ms);
});

test("a failure in another cell or row than the known one is not acceptable", () => {
  for (const result of [
    row("paused", ["compact", ""], ["writer", ""]),
    row("none", ["compact", ""]),
  ])
    assert.equal(reportOf("", [result], known).isAcceptable, false);
});

test("a known failure that does not occur is pointed out", () => {
  assert.match(reportOf("", [row("paused")], known).lines.join("\n"), /did not occur/);
});

test("the report of all rows fits into 80 columns", () => {
  const reason = `${"word ".repeat(30)}\n${"x".repeat(200)}`;
  const results = disturbances.map(({ name }) => row(name, ["writer", reason], ["own", reason]));
  const text = reportOf("title", results, []).lines.join("\n");
  assert.deepEqual(
    text.split("\n").filter((line) => line.length > 80),
    [],
  );
  for (const { name } of disturbances) assert.match(text, new RegExp(`^${name} +FAIL`, "m"));
});

test("the rows have different names, and each known failure names one of them", () => {
  const names = new Set(disturbances.map(({ name }) => name));
  assert.equal(names.size, disturbances.length);
  for (const { row: name } of knownFailures) assert.ok(names.has(name), name);
});

import assert from "node:assert/strict";
import { test } from "node:test";
import { disturbances } from "./disturbances/all.ts";
import { clientNames } from "./ordinaryClients.ts";
import { type Column, type RowResult, reportOf } from "./report.ts";

const passed = new Set<Column>([...clientNames, "members", "own"]);

const row = (name: string, ...failures: readonly (readonly [Column, string])[]): RowResult => ({
  name,
  passed,
  failures: new Map(failures),
});

test("a row that cannot run is acceptable, but does not count as passed", () => {
  const notRun = {
    name: "disk",
    passed: new Set<Column>(),
    failures: new Map(),
    notRun: "requires root",
  };

  const { lines, isAcceptable } = reportOf("", [row("none"), notRun]);

  assert.ok(isAcceptable);
  assert.equal(lines.at(-1), "Rows: 1 passed, 0 failed, 1 not run.");
  assert.match(lines.join("\n"), /^disk( +-){11}$.*Not run: requires root/ms);
});

test("one failed cell makes the table unacceptable", () => {
  assert.equal(reportOf("", [row("none"), row("paused", ["compact", ""])]).isAcceptable, false);
});

test("the report of all rows fits into 80 columns", () => {
  const reason = `${"word ".repeat(30)}\n${"x".repeat(200)}`;
  const results = disturbances.map(({ name }) => row(name, ["writer", reason], ["own", reason]));

  const text = reportOf("title", results).lines.join("\n");

  assert.deepEqual(
    text.split("\n").filter((line) => line.length > 80),
    [],
  );
  for (const { name } of disturbances) assert.match(text, new RegExp(`^${name} +FAIL`, "m"));
});

test("the rows have different names", () => {
  const names = new Set(disturbances.map(({ name }) => name));
  assert.equal(names.size, disturbances.length);
});

// List flags and their variables. The expected values are those of etcdctl 3.5.30.
import assert from "node:assert/strict";
import { test } from "node:test";
import { parseLine } from "../../../src/cli/flags/clientSyntax.ts";
import { globalFlags, parseGlobals } from "../../../src/cli/globals.ts";

const fromFlags = (...values: string[]): readonly string[] => {
  const args = values.map((value) => `--endpoints=${value}`);
  return parseGlobals(parseLine(args, globalFlags).given, {}, { isStrict: true }).endpoints;
};

test("a list in a flag or variable is the first record of a CSV text", () => {
  for (const [text, expected] of [
    ['"a:1"', ["a:1"]],
    ['"a:1","b:2",c:3', ["a:1", "b:2", "c:3"]],
    ['"a:1,b:2"', ["a:1,b:2"]],
    ["'a:1'", ["'a:1'"]],
    ["a:1,", ["a:1", ""]],
    ["a:1\r", ["a:1"]],
    ["a:1\nb:2", ["a:1"]],
  ] as const) {
    assert.deepEqual(fromFlags(text), expected);
    const globals = parseGlobals(new Map(), { ETCDCTL_ENDPOINTS: text }, { isStrict: true });
    assert.deepEqual(globals.endpoints, expected);
  }

  assert.deepEqual(fromFlags("a:1\n", '"b:2"', "c:3"), ["a:1", "b:2", "c:3"]);
});

test("a list with a misplaced quote is rejected with etcdctl's message", () => {
  assert.throws(() => fromFlags('"127.0.0.1:1'), /column 13: extraneous or missing "/);
  assert.throws(() => fromFlags('"127.0.0.1:1"x'), /column 13: extraneous or missing "/);
  assert.throws(() => fromFlags('127.0.0.1:1"'), /column 12: bare " in non-quoted-field/);
  assert.throws(() => fromFlags("\n"), /flag: EOF/);
});

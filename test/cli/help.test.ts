// `quorlet help COMMAND` describes the command and never runs it.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { serverEntry } from "../support/paths.ts";

for (const [line, expected] of [
  ["help", /^Usage: quorlet COMMAND/m],
  ["help dev", /^Usage: quorlet dev/m],
  ["help lease grant", /^Create a lease/],
  ["help version -- x", /^Print the tool and API versions/],
  ["help dev -- x", /^Usage: quorlet dev/m],
] as const) {
  test(`quorlet ${line}`, () => {
    const args = [serverEntry, ...line.split(" ")];
    assert.match(execFileSync(process.execPath, args, { encoding: "utf8" }), expected);
  });
}

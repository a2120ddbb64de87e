// The benchmark's flags for sizes take plain numbers, and sizes with units.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Command } from "commander";
import { withLists } from "../../bench/lists.ts";
import { conditionFlags, requestFlags } from "../../bench/options.ts";

function parse(line: string): Readonly<Record<string, unknown>> {
  const command = new Command().exitOverride().configureOutput({ writeErr() {} });
  for (const flag of withLists([...requestFlags(), ...conditionFlags()])) command.addOption(flag);
  return command.parse(line.split(" "), { from: "user" }).opts();
}

test("a size is a number of bytes, or has a decimal or binary unit", () => {
  const { valSize, keySize } = parse("--val-size 0,1_000,16B,2kB,2KiB,1.5MB --key-size 1KiB");
  assert.deepEqual(valSize, [0, 1_000, 16, 2_000, 2_048, 1_500_000]);
  assert.equal(keySize, 1_024);
});

test("a memory limit without a unit is in MiB", () => {
  const limits = ["256", "1GiB", "500MB"].map(
    (text) => parse(`--memory-limit ${text}`).memoryLimit,
  );
  assert.deepEqual(limits, [256, 1_024, 477]);
});

test("an unknown unit, and a size outside the flag's range, are rejected", () => {
  for (const text of ["2kBit", "kB", "-1kB", "1.5", "1GB"]) {
    assert.throws(() => parse(`--val-size=${text}`), /from 0 to 268435456 bytes, or a size/, text);
  }
  assert.throws(() => parse("--memory-limit 256kB"), /from 64 to \d+ MiB/);
});

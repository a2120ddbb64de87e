// The order of the servers in the runs of `npm run figures`, and the runs that it accepts.
import assert from "node:assert/strict";
import { test } from "node:test";
import { benchCommand } from "../../../bench/cli.ts";
import { unsentReason } from "../../../bench/failures.ts";
import {
  hasOnlyEtcdMissedRate,
  isMeasurementName,
  listCommands,
  measurements,
  moveEtcdLast,
  repetitions,
} from "./measurements.ts";

test("the servers take turns at being first, in commands that accept the flag", () => {
  const isPeerFirst = Array.from({ length: repetitions }, (_, at) =>
    listCommands("headline", at + 1).some((command) => command.endsWith(" --peer-first")),
  );
  assert.deepEqual(isPeerFirst, [false, true, false, true, false]);

  const { commands } = benchCommand("");
  for (const name of Object.keys(measurements).filter(isMeasurementName)) {
    for (const line of listCommands(name, 2)) {
      const command = commands.find((one) => line.startsWith(`${one.name()} `));
      const hasFlag = command?.options.some(({ long }) => long === "--peer-first");
      assert.equal(line.endsWith(" --peer-first"), hasFlag, line);
    }
  }
});

test("the results of a run are saved with Quorlet's first, each server's in their order", () => {
  const format = (...results: readonly string[]): string =>
    results.map((name) => `${JSON.stringify({ name })}\n`).join("");

  assert.equal(
    moveEtcdLast(format("etcd b", "quorlet b", "etcd a", "quorlet a")),
    format("quorlet b", "quorlet a", "etcd b", "etcd a"),
  );
});

test("a failed run is accepted only if it is complete and etcd has merely missed a rate", () => {
  const format = (name: string, reason: string): string =>
    `${JSON.stringify({ name, errors: { [reason]: 1 } })}\n`;
  const missed = format("etcd 3.7.4", unsentReason);
  const lastLine = "FAIL: etcd 3.7.4: kubernetes at 1000/s: operations failed\n";

  assert.equal(hasOnlyEtcdMissedRate(missed, lastLine), true);
  assert.equal(hasOnlyEtcdMissedRate(missed, "Error: a member has exited\n"), false);
  assert.equal(hasOnlyEtcdMissedRate(missed + format("quorlet", unsentReason), lastLine), false);
  assert.equal(hasOnlyEtcdMissedRate(missed + format("etcd 3.7.4", "timeout"), lastLine), false);
});

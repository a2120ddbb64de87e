// The order of the servers in the runs of `npm run figures`.
import assert from "node:assert/strict";
import { test } from "node:test";
import { benchCommand } from "../../../bench/cli.ts";
import {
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

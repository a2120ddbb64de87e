// The command lines of etcd's `benchmark` tool.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Command } from "commander";
import { addEtcdSyntax, normalizeArguments } from "../../bench/etcdSyntax.ts";
import { loadFlags, requestCommands, requestFlags } from "../../bench/options.ts";

function optionsOf(line: string): Readonly<Record<string, unknown>> {
  const program = new Command().exitOverride();
  const names = Object.keys(requestCommands);
  let options = {};
  for (const name of names) {
    const command = program.command(name).action(() => {
      options = command.opts();
    });
    for (const flag of [...loadFlags("put"), ...requestFlags()]) command.addOption(flag);
    addEtcdSyntax(command);
  }

  program.parse(normalizeArguments(line.split(" "), program, names), { from: "user" });
  return options;
}

test("etcd's flags and arguments set the equivalent options", () => {
  const lines = {
    "--target-leader=true put --sequential-keys=false": { targetLeader: true, sequential: false },
    "range mvcc --consistency=s": {
      serializable: true,
      givenRange: { key: "mvcc", end: "", limit: 0 },
    },
    "txn-mixed key --rw-ratio .125": { reads: 0.125, prefix: true, limit: 1_000 },
    "txn-mixed --reads 2": { reads: 2, prefix: false },
    "watch --watch-per-stream=7 --put-total=5": { totalStreams: 10, watchers: 70, total: 5 },
    "watch-latency --watchers-per-stream=2 --streams=3": { totalStreams: 3, watchers: 6 },
    "stm --keys=9 --keys-per-txn=2 --isolation=r": { keySpace: 9, txnOps: 2, isolation: undefined },
  };

  for (const [line, expected] of Object.entries(lines)) {
    const options = optionsOf(line);
    assert.deepEqual(options, { ...options, ...expected }, line);
  }
});

test("an unsupported command or flag of etcd fails with the closest equivalent", () => {
  const lines = {
    "--conns=1 mvcc put": /bench apply/,
    "watch-get --watchers=5": /bench scale-watchers/,
    "put --compact-interval=5m": /compactEvery/,
    "put --check-hashkv": /--check-hashkv is not supported.*endpoint hashkv/,
    "stm --stm-locker=lock-rpc": /--workload locks/,
    "watch --watched-key-total=10": /count and watchers/,
    "watch-latency --prevkv": /prevKv/,
  };

  for (const [line, message] of Object.entries(lines)) {
    assert.throws(() => optionsOf(line), message, line);
  }
});

// A member within one long command, while time passes for the others.
import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultTiming } from "../../../src/member/events.ts";
import { CompareResult, CompareTarget } from "../../../src/protocol/proto/kv.ts";
import type { Table } from "../../../src/storage/engine.ts";
import { MemoryEngine } from "../../../src/storage/memory/memoryEngine.ts";
import { command, compareOf, op } from "../../state/apply/support.ts";
import { LocalCluster } from "../../support/localCluster.ts";
import { propose, put } from "../support.ts";

const longTicks = 5 * defaultTiming.electionTicks;
const rowsPerTick = 32;

class SlowEngine extends MemoryEngine {
  onGet = (): void => {};

  override get(table: Table, key: Uint8Array): Uint8Array | undefined {
    this.onGet();
    return super.get(table, key);
  }
}

/** One member is slow in a txn that compares all values. It has just ended. */
function afterLongTxn(role: "leader" | "follower", ticksAtRow: (row: number) => number) {
  const engines: SlowEngine[] = [];
  const cluster = new LocalCluster(role === "leader" ? 3 : 2, 1, {
    thresholds: { recentBytesMax: 0 },
    engineOf: (options) => {
      const engine = new SlowEngine(options);
      engines.push(engine);
      return engine;
    },
  });
  cluster.tick(longTicks);

  const leader = cluster.leader();
  for (let i = 0; i < longTicks * rowsPerTick; i++) put(leader, `k${i}`, "v");
  cluster.tick(longTicks);
  const grant = command.grant(7n, 2);
  propose(leader, grant.kind, grant.body);
  cluster.settle();

  const { term } = leader.service;
  const at = cluster.ids.findIndex((id) => (id === leader.id) === (role === "leader"));
  const slow = cluster.ids[at];
  const engine = engines[at];
  assert.ok(slow !== undefined && engine !== undefined);

  let rows = 0;
  engine.onGet = () => {
    cluster.paused.add(slow);
    cluster.tick(ticksAtRow(rows++));
    cluster.paused.delete(slow);
  };

  const all = { end: "l", target: CompareTarget.value, result: CompareResult.greater };
  const { kind, body } = command.txn([compareOf("k", all)], [op.put("x")]);
  propose(leader, kind, body);
  cluster.tick(2);
  assert.equal(rows, longTicks * rowsPerTick);
  return { cluster, term };
}

function keepsTerm(...how: Parameters<typeof afterLongTxn>): boolean {
  const { cluster, term } = afterLongTxn(...how);
  cluster.tick(longTicks);
  return cluster.leader().service.term === term;
}

const steadily = (row: number): number => (row % rowsPerTick === 0 ? 1 : 0);

for (const role of ["leader", "follower"] as const) {
  test(`a ${role} that is busy for five election timeouts causes no election`, () => {
    assert.ok(keepsTerm(role, steadily));
  });

  test(`a ${role} that hangs for five election timeouts causes an election`, () => {
    assert.ok(!keepsTerm(role, (row) => (row === 500 ? longTicks : 0)));
  });
}

test("a lease that is due during a long command gets one election timeout to be renewed", () => {
  for (const { ticks, want } of [
    { ticks: 0, want: "leaseRevoke" },
    { ticks: defaultTiming.electionTicks, want: "rejected" },
  ]) {
    const { cluster } = afterLongTxn("leader", steadily);
    cluster.tick(ticks);

    const { kind, body } = command.revoke(7n);
    const revoked = propose(cluster.leader(), kind, body);
    cluster.settle();
    assert.equal(revoked.outcome?.kind, want);
  }
});

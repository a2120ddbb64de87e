// Fixtures for the tests of the benchmark.
import assert from "node:assert/strict";
import { type Access, GrpcConnection } from "../../bench/load/grpcConnection.ts";
import { callMethod, paths, range } from "../../bench/load/requests.ts";
import type { BenchResult } from "../../bench/result.ts";

const machine = {
  cpu: "some",
  cores: 2,
  memoryGiB: 4,
  kernel: "6",
  node: "v20",
  load: 0,
  commit: "",
};

export function resultOf(changes: Partial<BenchResult> = {}): BenchResult {
  const latencyMs = { p50: 2, p90: 3, p99: 4, p999: 5, max: 6, mean: 2, stddev: 1 };
  return {
    name: "a",
    row: "put × 1",
    verb: "put",
    round: 0,
    clients: 1,
    conns: 1,
    done: 100_000,
    errors: {},
    elapsedSec: 2,
    perSec: 50_000,
    latencyMs,
    buckets: [
      [1, 10],
      [2, 30],
      [4, 5],
    ],
    timeline: { everyMs: 100, counts: Array(20).fill(5_000) },
    server: { cpuUs: 10, systemUs: 2, rssMiB: 80 },
    load: { cpuUs: 5, busy: 0.4 },
    foreignCores: 0.01,
    stealCores: 0,
    warnings: [],
    options: {},
    machine,
    ...changes,
  };
}

/** Writes keys that a benchmark could collide with. Disposal asserts that nothing has changed. */
export async function userData(endpoint: string, access: Access = {}): Promise<AsyncDisposable> {
  const connection = await GrpcConnection.open(endpoint, access);
  const everything = { key: Buffer.of(0), rangeEnd: Buffer.of(0) };
  await callMethod(connection, paths.grant, { ID: 1_000_000, TTL: 3_600 });
  for (const key of [
    "\0".repeat(8),
    "scale/00000000",
    "large/0",
    "steady",
    "/quorlet-bench/mine",
  ]) {
    await callMethod(connection, paths.put, { key, value: "mine" });
  }
  const state = async () => ({
    keys: (await range(connection, everything)).kvs,
    history: (await range(connection, { ...everything, revision: 2 })).kvs,
    leases: (await callMethod(connection, "/etcdserverpb.Lease/LeaseLeases"))
      .parts("leases")
      .map((lease) => lease.id("ID")),
  });
  const before = await state();
  return {
    [Symbol.asyncDispose]: async () =>
      assert.deepEqual(await state().finally(() => connection.close()), before),
  };
}

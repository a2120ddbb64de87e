// Limits the JavaScript calls that one put costs three processes. Unlike a time, the count hardly depends on the machine.
import assert from "node:assert/strict";
import { connect } from "node:net";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { test } from "node:test";
import { freePorts } from "../../../bench/harness/ports.ts";
import { ProcessCluster } from "../../../bench/harness/processCluster.ts";
import { GrpcConnection } from "../../../bench/load/grpcConnection.ts";
import { callOnce, inParallel, paths, putRequest, writer } from "../../../bench/load/requests.ts";
import { leaderFirst } from "../../../bench/targets/started.ts";
import { encodePutRequest } from "../../../src/protocol/proto/encodeRequests.ts";
import { projectRoot } from "../../support/paths.ts";

/** 8 to 15% above the measured counts. Lower them when the write path gets shorter. */
const ceilings = [
  { clients: 1, puts: 300, callsMax: 1_850, functionsMax: 450 },
  { clients: 100, puts: 5_000, callsMax: 370, functionsMax: 155 },
] as const;

/** A function counts if it is called at least this often per put. */
const callsPerPutMin = 0.3;
/** Heartbeats and elections on a busy machine only add calls, so the best of several attempts counts. */
const attemptsMax = 5;

/** @returns the calls of each function since the last time, summed over the members, the most frequent first. */
async function takeCounts(ports: readonly number[]): Promise<readonly [string, number][]> {
  const sums = new Map<string, number>();
  const reports = ports.map((port) => json(connect({ host: "127.0.0.1", port })));
  for (const [name, count] of (await Promise.all(reports)).flat() as [string, number][])
    sums.set(name, (sums.get(name) ?? 0) + count);
  return [...sums].sort(([, a], [, b]) => b - a);
}

test("a put stays within its ceilings of calls and functions", async (t) => {
  const ports = await freePorts(3);
  await using cluster = await ProcessCluster.start({
    env: (member) => ({
      NODE_OPTIONS: `--require ${JSON.stringify(join(projectRoot, "test/support/callCounter.cjs"))}`,
      NODE_DISABLE_COMPILE_CACHE: "1",
      CALL_COUNTER_PORT: `${ports[member]}`,
    }),
  });
  const value = Buffer.alloc(256);
  let keyCount = 0;

  async function measure(clients: number, puts: number) {
    const [leader = ""] = await leaderFirst(cluster.endpoints, {});
    using connection = await GrpcConnection.open(leader);
    const put = (): Promise<Buffer> => {
      const request = putRequest(Buffer.from(`${keyCount++}`.padStart(8, "0")), value);
      return callOnce(connection, paths.put, encodePutRequest(writer, request));
    };
    await inParallel(10 * clients, clients, put);
    await takeCounts(ports);
    await inParallel(puts, clients, put);
    const counts = await takeCounts(ports);
    const top = counts.slice(0, 30).map(([name, count]) => `${(count / puts).toFixed(1)} ${name}`);
    return {
      calls: Math.round(counts.reduce((sum, [, count]) => sum + count, 0) / puts),
      functions: counts.filter(([, count]) => count / puts >= callsPerPutMin).length,
      top: top.join("\n"),
    };
  }

  for (const { clients, puts, callsMax, functionsMax } of ceilings) {
    for (let attempt = 1; ; attempt++) {
      const { calls, functions, top } = await measure(clients, puts);
      const summary = `${clients} client(s): ${calls} calls to ${functions} functions per put`;
      t.diagnostic(summary);
      assert.ok(functions > 50, `the counter does not work: ${summary}`);
      if (calls <= callsMax && functions <= functionsMax) break;
      assert.ok(
        attempt < attemptsMax,
        `${summary}; the ceilings are ${callsMax} and ${functionsMax}\n${top}`,
      );
    }
  }
});

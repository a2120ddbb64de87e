// A rolling upgrade from the last release without fences, and a rollback to it. Members are killed
// and cut off while typed clients write, so both releases apply a log with fences and voids.

import assert from "node:assert/strict";
import { test } from "node:test";
import { PeerNetwork } from "../../../../bench/harness/peerNetwork.ts";
import { ProcessCluster } from "../../../../bench/harness/processCluster.ts";
import { quorlet } from "../../../../bench/harness/programs.ts";
import { CallError } from "../../../../src/client/callError.ts";
import type { Client } from "../../../../src/client/client.ts";
import { connect } from "../../../../src/client/connect.ts";
import { buildRelease } from "../../../support/release.ts";
import { withoutHangDetection } from "../../../support/runner/hangDetector.ts";
import { retryTransient } from "../../../support/turns.ts";

const commit = "983661f0";
const release = (await withoutHangDetection(buildRelease(commit))) ?? "";
const skip = release === "" && `the checkout lacks release 0.13.0 (commit ${commit})`;

/** This exceeds an election timeout, so the leader voids a member before its client gives up. */
const timeoutMs = 2_000;
const appliedFences =
  /^etcd_server_apply_duration_seconds_count\{.*"Fence",success="true"\} [1-9]/m;

/** Writes one new value after the other to its key. */
class Writer implements AsyncDisposable {
  /** The acknowledged writes, as `describe` formats them. */
  readonly acked: string[] = [];
  givenUpCount = 0;
  readonly #client: Client;
  readonly #running: Promise<void>;
  #isStopping = false;

  constructor(key: string, endpoints: readonly string[]) {
    this.#client = connect(endpoints);
    this.#running = this.#run(key);
  }

  async awaitWrite(): Promise<void> {
    const count = this.acked.length;
    await retryTransient(() => assert.ok(this.acked.length > count), "a write is acknowledged");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopping = true;
    await this.#running;
    await this.#client.close();
  }

  async #run(key: string): Promise<void> {
    for (let value = 0; !this.#isStopping; value++) {
      try {
        const options = { timeoutMs, retryForMs: timeoutMs };
        const { header } = await this.#client.put(key, `${value}`, options);
        this.acked.push(describe(key, value, header.revision));
      } catch (error) {
        if (!(error instanceof CallError)) throw error;
        if (error.maybeApplied) this.givenUpCount++;
      }
    }
  }
}

const describe = (key: unknown, value: unknown, revision: number): string =>
  `${key}=${value} at ${revision}`;

/** Returns all writes up to that of the key "last". */
async function readHistory(endpoint: string): Promise<readonly string[]> {
  await using client = connect(endpoint);
  const writes: string[] = [];
  for await (const { pair } of client.watch({ prefix: "" }, { from: 1 })) {
    const key = Buffer.from(pair.key).toString();
    if (key === "last") break;
    writes.push(describe(key, Buffer.from(pair.value), pair.modRevision));
  }
  return writes;
}

test("an upgrade from 0.13.0 and a rollback after fences lose no write", { skip }, async () => {
  const program = { ...quorlet, path: release };
  await using network = new PeerNetwork();
  await using cluster = await ProcessCluster.start({ program, peerProxy: network.addProxy });
  const { endpoints } = cluster;

  // Each member has a writer of its own, and the last writer follows the leader.
  const writers = [...endpoints.map((endpoint) => [endpoint]), endpoints].map(
    (each, i) => new Writer(`writer${i}`, each),
  );
  const awaitWrites = () => Promise.all(writers.map((writer) => writer.awaitWrite()));

  const cutOff = async (at: number): Promise<void> => {
    const writer = writers[at] ?? assert.fail();
    const count = writer.givenUpCount;
    network.partition(at);
    await retryTransient(() => assert.ok(writer.givenUpCount > count), "a write is given up");
    network.heal();
    await awaitWrites();
  };

  try {
    await awaitWrites();
    for (const path of [quorlet.path, release]) {
      for (const at of cluster.all) {
        await cluster.kill9(at);
        program.path = path;
        await cluster.run(at);
        await awaitWrites();
        if (at === 1) await cutOff(path === release ? 2 : 0);
        if (path === release) continue;

        await retryTransient(async () => {
          const response = await fetch(`http://${endpoints[at]}/metrics`);
          assert.match(await response.text(), appliedFences);
        }, "the member has applied a fence");
      }
    }
  } finally {
    await Promise.all(writers.map((writer) => writer[Symbol.asyncDispose]()));
  }

  await using client = connect(endpoints);
  await client.put("last", "", { retryForMs: 30_000, repeatable: true });
  const [history = [], ...others] = await Promise.all(endpoints.map(readHistory));
  for (const other of others) assert.deepEqual(other, history);

  const applied = new Set(history);
  const lost = writers.flatMap(({ acked }) => acked).filter((write) => !applied.has(write));
  assert.deepEqual(lost, []);
  const values = new Set(history.map((write) => write.split(" ")[0]));
  assert.equal(values.size, history.length, "no write was applied twice");
});

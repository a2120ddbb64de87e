// A 64 MiB quota is filled under load, and Quorlet rejects writes as etcd does. After a compaction
// and a delete, Quorlet resumes automatically, while etcd waits for the operator.
import assert from "node:assert/strict";
import { test } from "node:test";
import { tempDir } from "../../../../bench/harness/tempDir.ts";
import { CallError } from "../../../../src/client/callError.ts";
import type { Client } from "../../../../src/client/client.ts";
import { connect } from "../../../../src/client/connect.ts";
import { Cluster } from "../../../../src/cluster/cluster.ts";
import { onEachEngine } from "../../../storage/lmdb/storeFixture.ts";
import { etcdctl, findEtcdctls, noEtcdctlReason } from "../../../support/clients/etcdctl.ts";
import { Etcd, findEtcd, noEtcdReason } from "../../../support/servers/etcd.ts";
import { retryTransient } from "../../../support/turns.ts";

const quotaBytes = 64 << 20;
/** With its row, it nearly fills whole pages of 4 KiB or 16 KiB. */
const value = new Uint8Array(63 << 10).fill(7);
const callers = 16;
const binary = findEtcdctls().at(0);

const rejection = "8 etcdserver: mvcc: database space exceeded";

/** Puts over a few keys until each caller was rejected. @returns how many were acknowledged. */
async function fill(client: Client): Promise<number> {
  let acked = 0;
  const caller = async (id: number): Promise<void> => {
    for (;;) {
      const rejected = await rejectionOf(client, `load/${id}`);
      if (rejected !== undefined) return assert.equal(rejected, rejection);
      acked++;
    }
  };
  await Promise.all(Array.from({ length: callers }, (_, id) => caller(id)));
  return acked;
}

async function rejectionOf(client: Client, key: string): Promise<string | undefined> {
  try {
    await client.put(key, value);
    return undefined;
  } catch (error) {
    assert.ok(error instanceof CallError);
    return `${error.code} ${error.message}`;
  }
}

/** The documented remedy: remove old history and unneeded keys. */
async function makeSpace(client: Client): Promise<void> {
  const { header } = await client.delete({ prefix: "load/" });
  await client.compact(header.revision, { physical: true });
}

onEachEngine(
  "a store over its quota accepts writes again when space is freed",
  async (storeEngine) => {
    const dataDir = tempDir();
    const quota = { bytes: quotaBytes };
    await using cluster = await Cluster.start({ members: 1, dataDir, storeEngine, quota });
    const client = connect(`http://${cluster.endpoints[0]}`);

    const bytes = (await fill(client)) * value.length;
    assert.ok(bytes > 0.8 * quotaBytes && bytes <= 1.1 * quotaBytes, `${bytes} bytes`);
    const alarms = await client.maintenance.alarms();
    assert.deepEqual(
      alarms.map(({ kind }) => kind),
      ["noSpace"],
    );

    await makeSpace(client);
    await retryTransient(
      async () => assert.deepEqual(await client.maintenance.alarms(), []),
      "the alarm is cleared",
    );
    assert.equal(await rejectionOf(client, "after"), undefined);
    client.close();
  },
);

test("etcd also rejects writes over the quota, but needs a manual alarm disarm", async (t) => {
  const etcdBinary = findEtcd();
  if (etcdBinary === undefined) return t.skip(noEtcdReason);
  if (binary === undefined) return t.skip(noEtcdctlReason);

  const flags = [`--quota-backend-bytes=${quotaBytes}`];
  await using etcd = await Etcd.start({ binary: etcdBinary, flags });
  const client = connect(`http://${etcd.endpoints[0]}`);

  const acked = await fill(client);
  assert.ok(acked * value.length > 0.8 * quotaBytes, `${acked} puts`);

  await makeSpace(client);
  assert.equal(await rejectionOf(client, "after"), rejection);

  for (const args of [
    ["defrag", "--command-timeout=30s"],
    ["alarm", "disarm"],
  ]) {
    const response = await etcdctl({ binary, endpoints: etcd.endpoints, args });
    assert.equal(response.code, 0, response.stderr);
  }
  assert.equal(await rejectionOf(client, "after"), undefined);
  client.close();
});

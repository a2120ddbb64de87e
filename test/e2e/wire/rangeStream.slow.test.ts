// Ranges of any length by `client.scan`: streamed by members of Quorlet, in pages by an etcd that
// has no streams.
import assert from "node:assert/strict";
import { test } from "node:test";
import { type Client, Cluster, connect, op } from "../../../src/quorlet.ts";
import { Etcd, findEtcdRelease } from "../../support/servers/etcd.ts";

/** RangeStream is new in etcd 3.7. */
const withoutStreams = findEtcdRelease("3.5");
const keyCount = 5_000;
const keyOf = (i: number): string => `big/${String(i).padStart(5, "0")}`;

async function fill(client: Client): Promise<void> {
  const puts = Array.from({ length: keyCount }, (_, i) => op.put(keyOf(i), `${i}`.repeat(20)));
  while (puts.length > 0) {
    await client
      .txn()
      .then(...puts.splice(0, 125))
      .commit();
  }
  await client.put("bigger", "out of range");
}

/** Reads all of the range while its keys go, and must not notice. */
async function scanDuringDeletes(client: Client): Promise<void> {
  await fill(client);

  const keys: string[] = [];
  for await (const pair of client.scan({ prefix: "big/" })) {
    if (keys.length === 0) await client.delete({ from: keyOf(1), to: keyOf(keyCount) });
    keys.push(pair.keyText());
  }

  assert.deepEqual(
    keys,
    Array.from({ length: keyCount }, (_, i) => keyOf(i)),
  );
  assert.equal((await client.getAll({ prefix: "big/" }, { countOnly: true })).count, 1);
}

test("a scan reads one revision on every transport", async () => {
  await using cluster = await Cluster.start({ members: 3 });
  await scanDuringDeletes(cluster.client());
  await scanDuringDeletes(cluster.client().namespace("mine/"));
  const remote = connect(cluster.endpoints);
  await scanDuringDeletes(remote);
  remote.close();
});

test("a scan resumes on another member when its member dies", async () => {
  await using cluster = await Cluster.start({ members: 3 });
  const client = cluster.client();
  await fill(client);

  let count = 0;
  for await (const pair of client.scan({ prefix: "big/" })) {
    assert.equal(pair.keyText(), keyOf(count++));
    if (count === 1_500) await cluster.members.find(({ role }) => role === "leader")?.kill();
  }

  assert.equal(count, keyCount);
});

test("a scan works with an etcd that has no range streams", {
  skip: withoutStreams.skip,
}, async () => {
  const { binary } = withoutStreams;
  assert.ok(binary);
  await using etcd = await Etcd.start({ binary });
  const client = connect(etcd.endpoints);
  await scanDuringDeletes(client);
  client.close();
});

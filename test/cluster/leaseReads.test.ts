// Lease reads, which a leader serves only if they are enabled.
import assert from "node:assert/strict";
import { test } from "node:test";
import { KvClient } from "../support/clients/kvClient.ts";
import { startCluster } from "../support/servers/pooledCluster.ts";

/** A lease longer than any test; the first leader is chosen without waiting for it. */
const timing = { tickMs: 20, electionTicks: 5_000, heartbeatTicks: 1 };
const foreverMs = 60_000;
/** Meanwhile, requests that the leader serves without its followers. */
const roundTrips = 20;

interface Response {
  /** Undefined if no response arrived while the others were paused. */
  alone: string | undefined;
  /** The response after they resumed. */
  healed: string | undefined;
}

/** The leader's response to a linearizable read while all other members are paused. */
async function readWithoutFollowers(options: { leaseReads?: boolean }): Promise<Response> {
  await using cluster = await startCluster({ members: 3, timing, ...options });
  const leader = cluster.members.find(({ role }) => role === "leader");
  assert.ok(leader, "one of them leads");
  const client = new KvClient(leader.endpoint);

  try {
    // The put is committed: a majority has responded to this leader, as a lease requires.
    await client.put("k", "v");
    await client.get("k");

    for (const { name } of cluster.members) {
      if (name !== leader.name) cluster.faults.pause(name, foreverMs);
    }
    await cluster.faults.applied();

    const response: Response = { alone: undefined, healed: undefined };
    const read = client.get("k").then((pair) => pair?.value);
    if (options.leaseReads) {
      response.alone = await read;
    } else {
      void read.then((value) => {
        response.alone = value;
      });
      for (let i = 0; i < roundTrips; i++) assert.ok(await client.isLeader());
      const { alone } = response;
      cluster.faults.heal();
      response.healed = await read;
      response.alone = alone;
    }
    return response;
  } finally {
    client.close();
  }
}

test("a leader serves lease reads without contacting its followers", async () => {
  assert.deepEqual(await readWithoutFollowers({ leaseReads: true }), {
    alone: "v",
    healed: undefined,
  });
});

test("without lease reads, a quorum confirms each read", async () => {
  assert.deepEqual(await readWithoutFollowers({}), { alone: undefined, healed: "v" });
});

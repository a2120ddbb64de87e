// Fault injection and healing: killed, paused and partitioned members.
import assert from "node:assert/strict";
import test from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type { MemberTiming } from "../../../src/member/events.ts";
import type { Cluster } from "../../../src/quorlet.ts";
import { KvClient } from "../../support/clients/kvClient.ts";
import { startCluster } from "../../support/servers/pooledCluster.ts";
import { stableTiming } from "../../support/timing.ts";
import { retryTransient } from "../../support/turns.ts";

/** Short election timeouts, so that a partitioned member notices soon. */
const shortTiming: MemberTiming = { tickMs: 20, electionTicks: 10, heartbeatTicks: 1 };
/** Longer than any test: only healing ends it. */
const foreverMs = 60_000;

interface Fixture {
  readonly cluster: Cluster;
  readonly leader: string;
  readonly followers: readonly [string, string];
  /** The client that is connected to this member. */
  readonly at: (name: string) => KvClient;
}

async function withCluster(
  run: (fixture: Fixture) => Promise<void>,
  timing = shortTiming,
): Promise<void> {
  await using cluster = await startCluster({ members: 3, timing });
  const clients = new Map(cluster.members.map((m) => [m.name, new KvClient(m.endpoint)]));
  const leader = (await cluster.leader()).name;
  const [first, second] = cluster.members.map((m) => m.name).filter((name) => name !== leader);
  assert.ok(leader && first && second, "one member of three leads");
  const at = (name: string) => clients.get(name) ?? assert.fail(`${name} is a member`);

  try {
    await run({ cluster, leader, followers: [first, second], at });
  } finally {
    for (const client of clients.values()) client.close();
  }
}

const leaderOf = (cluster: Cluster, except?: string): string | undefined =>
  cluster.members.find(({ name, role }) => role === "leader" && name !== except)?.name;

const handleOf = (cluster: Cluster, wanted: string) =>
  cluster.members.find(({ name }) => name === wanted) ?? assert.fail(`${wanted} is a member`);

/** A member rejects requests while it has no leader. */
const soon = <T>(send: () => Promise<T> | T): Promise<T> => retryTransient(send, "it is answered");

test("a paused leader is replaced, does not respond, and becomes a follower when it resumes", () =>
  withCluster(async ({ cluster, leader, followers, at }) => {
    await soon(() => at(leader).put("k", "before"));

    cluster.faults.pause(leader, foreverMs);
    await cluster.faults.applied();
    await cluster.leader({ except: leader });
    assert.notEqual((await cluster.leader()).name, leader, "the leader of the newest term");

    let responded = false;
    const read = soon(() => at(leader).get("k")).finally(() => {
      responded = true;
    });
    for (let i = 0; i < 20; i++) await soon(() => at(followers[0]).put("k", `${i}`));
    assert.equal(responded, false, "a thread that stands still answers nothing");

    cluster.faults.heal();
    assert.equal((await read)?.value, "19");
  }));

test("a timed pause ends automatically", () =>
  withCluster(async ({ cluster, leader, at }) => {
    cluster.faults.pause(leader, 1);

    // The leader is replaced only if it was really paused; with slow elections this may take
    // several attempts.
    let pauses = 0;
    for (; leaderOf(cluster, leader) === undefined; pauses++) {
      cluster.faults.pause(leader, 600);
      await cluster.faults.applied();
      await soon(() => at(leader).put("k", "v"));
    }
    assert.ok(pauses > 0 && pauses < 50, `${pauses} pauses`);

    await soon(() => at(leader).put("k", "v"));
    await soon(() =>
      assert.equal(cluster.members.filter(({ role }) => role === "leader").length, 1),
    );
  }));

test("applied() waits for a pause to begin, but not to end", async () => {
  await using cluster = await startCluster({ members: 1 });
  const { faults } = cluster;
  const client = cluster.client();

  for (let round = 0; round < 50; round++) {
    faults.pause(0, foreverMs);
    faults.pause(0, foreverMs);
    await faults.applied();
    const read = client.get("k", { timeoutMs: foreverMs });
    assert.equal(await Promise.race([read, sleep(2, "pending")]), "pending");
    faults.heal();
    await read;
  }
});

test("a paused member can be killed and restarted", () =>
  withCluster(async ({ cluster, followers: [victim], at }) => {
    cluster.faults.pause(victim, foreverMs);
    await cluster.faults.applied();

    await cluster.faults.kill(victim);
    assert.equal(handleOf(cluster, victim).state, "down");

    await handleOf(cluster, victim).restart();
    await soon(() => at(victim).put("k", "v"));
  }));

test("a partitioned leader is replaced and catches up after the partition heals", () =>
  withCluster(async ({ cluster, leader, followers, at }) => {
    await soon(() => at(leader).put("k", "before"));

    for (const peer of followers) cluster.faults.partition(leader, peer);
    await cluster.faults.applied();
    const lost = assert.rejects(at(leader).put("k", "lost"), "no quorum hears of it");
    for (let i = 0; i < 20; i++) await soon(() => at(followers[1]).put("k", `${i}`));
    await lost;

    cluster.faults.heal();
    assert.equal((await soon(() => at(leader).get("k")))?.value, "19");
  }));

// The timing prevents elections: a new leader would send no further entries to the member until it
// had responded to the first append.
test("a one-way partition leaves the other direction open", () =>
  withCluster(async ({ cluster, leader, followers: [mute, other], at }) => {
    await soon(() => at(mute).put("k", "t"));

    cluster.faults.partition(mute, leader, "oneWay");
    cluster.faults.partition(mute, other, "oneWay");

    // It still receives the leader's entries.
    await soon(() => at(leader).put("k", "u"));
    await soon(async () => {
      const body = JSON.stringify({ key: btoa("k"), serializable: true });
      const url = `http://${handleOf(cluster, mute).endpoint}/v3/kv/range`;
      const response = await fetch(url, { method: "POST", body });
      assert.match(await response.text(), new RegExp(`"value":"${btoa("u")}"`));
    });
  }, stableTiming));

test("a one-way partition survives restarts", () =>
  withCluster(async ({ cluster, leader, followers: [mute, other], at }) => {
    await soon(() => at(mute).put("k", "t"));
    cluster.faults.partition(mute, leader, "oneWay");
    cluster.faults.partition(mute, other, "oneWay");

    await cluster.faults.kill(mute);
    await handleOf(cluster, mute).restart();
    await soon(() => at(leader).put("k", "v"));

    // Its messages are dropped: with the third member down, the leader has no majority.
    await cluster.faults.kill(other);
    await assert.rejects(at(leader).put("k", "w"), "one of three is no majority");

    cluster.faults.heal();
    await soon(() => at(leader).put("k", "x"));
  }));

test("faults with invalid member names or durations are rejected", () =>
  withCluster(async ({ cluster: { faults }, leader, followers: [peer], at }) => {
    assert.throws(
      () => faults.pause("m9", 10),
      /^RangeError: unknown member "m9"; expected one of m1, m2, m3$/,
    );
    assert.throws(
      () => faults.partition(leader, "m9"),
      /^RangeError: unknown member "m9"; expected one of m1, m2, m3$/,
    );
    assert.throws(
      () => faults.partition(leader, leader),
      /^RangeError: a partition requires two different members/,
    );
    await assert.rejects(
      faults.kill("m9"),
      /^RangeError: unknown member "m9"; expected one of m1, m2, m3$/,
    );

    for (const ms of [0, -1, Number.NaN, 60_001, Number.POSITIVE_INFINITY]) {
      assert.throws(
        () => faults.pause(peer, ms),
        /^RangeError: pause duration must be between 1 and 60000 ms/,
      );
    }

    await soon(() => at(peer).put("k", "v"));
  }));

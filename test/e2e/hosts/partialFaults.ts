// Faults that leave a healthy majority of real processes. Each lasts until the cluster has
// recovered.
import assert from "node:assert/strict";
import { setTimeout as wait } from "node:timers/promises";
import type { HostCluster } from "./hostCluster.ts";
import type { Lab } from "./lab.ts";
import type { SlowDisks } from "./slowDisks.ts";

interface Context {
  readonly lab: Lab;
  readonly disks: SlowDisks;
  readonly cluster: HostCluster;
  readonly leader: number;
  readonly followers: readonly [number, ...number[]];
}

const recoveryMsMax = 60_000;
const flapMs = 500;

/** The caller heals the network and the disks afterwards. */
export const partialFaults: Readonly<Record<string, (context: Context) => Promise<void>>> = {
  "the leader is killed": killLeader,
  "the leader is unreachable": async (context) => {
    await partition(context, context.followers);
    await leaderReplaced(context);
  },
  "the leader cannot send large packets": async (context) => {
    const { lab, leader, followers } = context;
    for (const host of followers) await lab.drop("large", leader, host);
    await largeWriteCommitted(context, followers[0]);
  },
  "the leader cannot receive large packets": async (context) => {
    const { lab, leader, followers } = context;
    for (const host of followers) await lab.drop("large", host, leader);
    await largeWriteCommitted(context, followers[0]);
  },
  "the leader's disk is slow": async (context) => {
    context.disks.setDelay(context.leader, 300);
    await leaderReplaced(context);
  },
  "the leader's disk hangs": async (context) => {
    context.disks.setDelay(context.leader, 2 * recoveryMsMax);
    await leaderReplaced(context);
  },
  "the leader's link flaps": (context) =>
    leaderReplaced(context, async () => {
      await partition(context, context.followers);
      await wait(flapMs);
      await context.lab.heal();
      await wait(flapMs);
    }),
  "a follower is partitioned from the leader": async (context) => {
    await partition(context, [context.followers[0]]);
    await largeWriteCommitted(context, context.followers[0]);
  },
  "a follower's disk hangs": async (context) => {
    const [host] = context.followers;
    context.disks.setDelay(host, 2 * recoveryMsMax);
    await until("the follower stops serving", async () => !(await largeWrite(context, host)));
    await largeWriteCommitted(context, context.leader);
  },
  "a follower cannot be dialled and the leader is killed": async (context) => {
    const { lab, cluster } = context;
    const [hidden] = context.followers;
    for (const host of cluster.occupiedHosts) await lab.drop("syn", host, hidden);
    await cluster.restartGracefully(hidden);
    await killLeader(context);
  },
};

async function killLeader(context: Context): Promise<void> {
  await context.cluster.host(context.leader).kill();
  await leaderReplaced(context);
  await context.cluster.host(context.leader).run();
}

async function partition({ lab, leader }: Context, hosts: readonly number[]): Promise<void> {
  for (const host of hosts) await Promise.all([lab.cut(leader, host), lab.cut(host, leader)]);
}

/** @param meanwhile runs before each check. */
async function leaderReplaced(context: Context, meanwhile?: () => Promise<void>): Promise<void> {
  const { cluster, followers } = context;
  await until("another member leads", async () => {
    await meanwhile?.();
    return (await Promise.all(followers.map((host) => cluster.leads(host)))).includes(true);
  });
}

const largeWriteCommitted = (context: Context, host: number): Promise<void> =>
  until(`h${host} commits a write`, () => largeWrite(context, host));

/**
 * Deletes a long key that does not exist, which is replicated but adds no revision to the history.
 */
function largeWrite({ cluster }: Context, host: number): Promise<boolean> {
  const deleted = cluster.call(host, "KV/DeleteRange", { key: Buffer.alloc(4_000, "~") });
  return deleted.then(Boolean, () => false);
}

async function until(what: string, isDone: () => Promise<boolean>): Promise<void> {
  const endMs = performance.now() + recoveryMsMax;
  while (!(await isDone())) {
    assert.ok(performance.now() < endMs, `timed out waiting until ${what}`);
    await wait(100);
  }
}

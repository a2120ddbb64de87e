// Named faults of a cluster. A test selects one by its name and need not know how it is caused.

import type { Client } from "../../client/client.ts";
import type { Cluster } from "../cluster.ts";
import type { MemberHandle } from "../clusterOptions.ts";

const harms = {
  /** The leader's thread crashes, and the others elect a new leader. */
  leaderDies: async ({ cluster }: Patient) => {
    const leader = await cluster.leader();
    await leader.kill();
    await othersLead(cluster, leader);
    return () => leader.restart();
  },
  /**
   * The leader is paused for up to a minute, like a suspended machine, and the others elect a new
   * one.
   */
  leaderFreezes: async ({ cluster }: Patient) => {
    const leader = await cluster.leader();
    cluster.faults.pause(leader.name, frozenMs);
    await othersLead(cluster, leader);
    return () => cluster.faults.mend();
  },
  /**
   * Clients can reach the leader, but it is disconnected from the other members, which elect a new
   * one.
   */
  leaderIsCutOff: async ({ cluster }: Patient) => {
    const leader = await cluster.leader();
    for (const { name } of cluster.members) {
      if (name !== leader.name) cluster.faults.cut(leader.name, name);
    }
    await othersLead(cluster, leader);
    return () => cluster.faults.mend();
  },
  /** No member answers. All acknowledged data are still there after the end of the fault. */
  allDie: async ({ cluster }: Patient) => {
    const { members } = cluster;
    await Promise.all(members.map((member) => member.kill()));
    return async () => {
      await Promise.all(members.map((member) => member.restart()));
      await cluster.leader();
    };
  },
  /** All leases expire, and with them all locks, leaderships and registrations. */
  leasesEnd: async ({ client }: Patient) => {
    const ids = await client.leases();
    await Promise.all(ids.map((id) => client.revokeLease(id)));
    return () => {};
  },
  /** The history is compacted for clients that read the past or were disconnected for long. */
  historyIsGone: async ({ client }: Patient) => {
    const { header } = await client.getAll("x", { countOnly: true });
    await client.compact(header.revision);
    return () => {};
  },
} as const;

export type HarmName = keyof typeof harms;

export interface Harm extends AsyncDisposable {
  /** Ends the fault. Resolves when the cluster works again. */
  mend(): Promise<void>;
}

interface Patient {
  readonly cluster: Cluster;
  /** Has all permissions. */
  readonly client: Client;
}

const frozenMs = 60_000;

/**
 * Resolves when the fault has happened.
 * @throws {RangeError} if the name is unknown.
 */
export async function inflict(name: HarmName, patient: Patient): Promise<Harm> {
  if (!Object.hasOwn(harms, name)) {
    throw new RangeError(`what goes wrong is one of ${Object.keys(harms).join(", ")}, not ${name}`);
  }
  const heal = await harms[name](patient);
  let mended: Promise<void> | undefined;
  const mend = (): Promise<void> => {
    mended ??= Promise.resolve(heal());
    return mended;
  };
  return { mend, [Symbol.asyncDispose]: mend };
}

/** Waits for a new leader. With one or two members, the others cannot elect one. */
async function othersLead(cluster: Cluster, { name }: MemberHandle): Promise<void> {
  if (cluster.members.length > 2) await cluster.leader({ except: name });
}

// Lease requests and faults for a cluster of three members in one thread.
import assert from "node:assert/strict";
import { LeaseId, type MemberId, noLease } from "../../../src/base/brand.ts";
import type { EtcdError } from "../../../src/base/errors.ts";
import type { Member } from "../../../src/member/member.ts";
import { encodePutRequest } from "../../../src/protocol/proto/encodeRequests.ts";
import {
  encodeLeaseGrantRequest,
  encodeLeaseIdRequest,
} from "../../../src/protocol/proto/leaseCodec.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { CommandKind } from "../../../src/state/apply/command.ts";
import type { Outcome } from "../../../src/state/apply/outcome.ts";
import { LocalCluster, type LocalOptions } from "../../support/localCluster.ts";

export const tickMs = 100;
export const electionTicks = 10;
export const graceTicks = electionTicks / 2;
export const secTicks = 1_000 / tickMs;
export const lease = LeaseId(7n);

function propose(member: Member, kind: CommandKind, body: Uint8Array): { text: string } {
  const result = { text: "waiting" };
  member.service.propose(kind, Buffer.from(body), {
    onOutcome: (outcome: Outcome) => {
      result.text = outcome.kind === "rejected" ? outcome.error.message : outcome.kind;
    },
    onRejected: (error) => {
      result.text = error.message;
    },
  });
  return result;
}

export const grant = (member: Member, id: LeaseId, ttlSec: number): { text: string } =>
  propose(member, CommandKind.leaseGrant, encodeLeaseGrantRequest(new Writer(), { id, ttlSec }));
export const revoke = (member: Member, id: LeaseId): { text: string } =>
  propose(member, CommandKind.leaseRevoke, encodeLeaseIdRequest(new Writer(), { id }));
export const put = (member: Member, key: string, id: LeaseId = noLease): { text: string } =>
  propose(
    member,
    CommandKind.put,
    encodePutRequest(new Writer(), {
      key: Buffer.from(key),
      value: Buffer.from("1"),
      lease: id,
      prevKv: false,
      ignoreValue: false,
      ignoreLease: false,
    }),
  );

export interface Renewal {
  ttlSec: number | undefined;
  error: EtcdError | undefined;
}

export function renew(member: Member, id: LeaseId = lease): Renewal {
  const renewal: Renewal = { ttlSec: undefined, error: undefined };
  member.service.leases.renew(id, {
    onRenewed: (_, { ttlSec }) => {
      assert.equal(renewal.ttlSec, undefined, "answered once");
      renewal.ttlSec = ttlSec;
    },
    onRejected: (error) => {
      renewal.error = error;
    },
  });
  return renewal;
}

export function timeToLive(member: Member, id: LeaseId = lease): { text: string } {
  const result = { text: "waiting" };
  member.service.leases.timeToLive(
    id,
    { keys: true },
    {
      onResponse: ({ ttlSec, grantedTtlSec, keys }) => {
        result.text = `${ttlSec} of ${grantedTtlSec} [${keys.map(String).join(" ")}]`;
      },
      onRejected: (error) => {
        result.text = error.message;
      },
    },
  );
  return result;
}

export const isAlive = (member: Member, id: LeaseId = lease): boolean =>
  member.service.leases.list().includes(id);

export function started(changes: LocalOptions = {}, seed = 1): LocalCluster {
  const cluster = new LocalCluster(3, seed, changes);
  cluster.tick(30);
  return cluster;
}

export const followerOf = (cluster: LocalCluster): Member => {
  const leader = cluster.leader();
  const id = cluster.ids.find((other) => other !== leader.id && !cluster.cut.has(other));
  assert.ok(id);
  return cluster.member(id);
};

/** Partitions the leader, waits until another is elected, and returns the ID of the old one. */
export function changeLeader(cluster: LocalCluster): MemberId {
  const { id } = cluster.leader();
  cluster.cut.add(id);
  for (let ticks = 0; ticks < 100; ticks++) {
    cluster.tick(1);
    try {
      cluster.leader();
      return id;
    } catch {
      // There is no new leader yet.
    }
  }
  throw new Error("no new leader");
}

/** @returns the ticks until `member` no longer has the lease. */
export function ticksUntilDeleted(
  cluster: LocalCluster,
  ticksMax: number,
  member = cluster.leader(),
): number {
  for (let ticks = 0; ticks <= ticksMax; ticks++) {
    if (!isAlive(member)) return ticks;
    cluster.tick(1);
  }
  throw new Error(`still there after ${ticksMax} ticks`);
}

/** Makes the leader confirm its leadership, so that renewals need no quorum round. */
export function confirmLeader(cluster: LocalCluster): void {
  renew(cluster.leader(), LeaseId(1n));
  cluster.settle();
}

export function pauseFollowers(cluster: LocalCluster): void {
  for (const id of cluster.ids) {
    if (id !== cluster.leader().id) cluster.paused.add(id);
  }
}

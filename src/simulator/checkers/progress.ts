// Liveness: after the faults, every request ends, every member serves, and all states agree.
import { encodeCompactionRequest } from "../../protocol/proto/encodeRequests.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import { CommandKind } from "../../state/apply/command.ts";
import type { SimCluster } from "../cluster.ts";
import type { SimMember } from "../simMember.ts";
import { check } from "./violation.ts";

const name = "progress";
/** Time for the pending proposals of crashed members to be applied. */
const lateUs = 2_000_000;
/** A request may take one timeout itself and another for earlier batches, on a slow clock. */
const requestsEndUs = 20_000_000;
const serveUs = 10_000_000;
const stepUs = 20_000;

/** The time for the longest lease to expire, again under a new leader, and to be revoked. */
const leasesEndUs = 30_000_000;

/** Runs the healed cluster. @throws {Violation} when it does not converge. */
export function checkProgress(cluster: SimCluster): void {
  const { workload, members, watchClients } = cluster;
  // Operations that a slow disk accepted before it healed are still slow.
  const extraDelayUs = Math.max(...members.map(({ disk }) => disk.idleUs - cluster.queue.nowUs), 0);
  cluster.run(extraDelayUs + cluster.config.load.afterUs);

  workload.end();
  for (const client of watchClients) client.settle();
  for (const client of cluster.leaseClients) client.end();
  for (const client of cluster.lockClients) client.end();
  for (const client of cluster.userClients) client.end();
  for (const client of cluster.orderedClients) client.end();
  cluster.counterClient.end();

  waitFor(
    cluster,
    requestsEndUs,
    () => `${workload.openCount} requests do not finish`,
    () => workload.openCount === 0,
  );
  waitFor(
    cluster,
    requestsEndUs,
    () => `${cluster.operator.openCount} membership changes do not finish`,
    () => cluster.operator.openCount === 0,
  );

  // Proposals of a crashed member may still be in transit.
  cluster.run(lateUs);
  waitFor(cluster, serveUs, "log repair does not finish", () =>
    members.every(({ member }) => member?.service.status().isRepairing === false),
  );
  // A membership change that is still in a log could remove a member during the checks below.
  waitFor(cluster, serveUs, "no leader applies its whole log", () => hasLeaderAppliedAll(members));
  // Lost messages must be sent again even without new requests.
  waitFor(cluster, serveUs, "an idle member does not catch up", () =>
    haveEqualAppliedIndex(members),
  );

  checkMembersBecomeIdle(cluster);
  checkMaintenanceEnds(cluster);
  for (const member of members) checkServes(cluster, member);
  checkLeasesEnd(cluster);

  waitFor(cluster, serveUs, "applied indexes do not converge", () =>
    haveEqualAppliedIndex(members),
  );
  checkHashes(cluster);
  for (const client of watchClients) {
    waitFor(
      cluster,
      serveUs,
      () => client.describe(),
      () => client.isComplete,
    );
  }
  checkNothingIsHeld(cluster);
}

/** All requests have ended or were cancelled, so none may keep a revision from being compacted. */
function checkNothingIsHeld(cluster: SimCluster): void {
  const { members, checkers } = cluster;
  const revision = checkers.history.latest;
  const body = encodeCompactionRequest(new Writer(), { revision, physical: false });
  const ignored = { onOutcome: () => {}, onRejected: () => {} };

  checkers.watches.onCompact(revision);
  for (const member of members) {
    member.withService((service) => service.propose(CommandKind.compact, body, ignored));
  }
  waitFor(cluster, serveUs, "a compaction is not applied", () =>
    members.every(({ applier }) => applier?.store.compactedRevision === revision),
  );

  for (const member of members) {
    const describe = (): string => `a request that has ended holds a revision at m${member.id}`;
    // This is checked at once, because the hold of a response would expire during the wait. The
    // hold of a corruption check ends with that check.
    check(member.applier?.store.expireHolds(0) === 0, name, describe);
    waitFor(cluster, serveUs, describe, () => member.applier?.store.isCompactionHeld === false);
  }
  checkMembersBecomeIdle(cluster);
}

/** Runs until the workload's requests have ended and all members have applied the same entries. */
export function checkConverges(cluster: SimCluster): void {
  const { workload, members } = cluster;
  waitFor(
    cluster,
    requestsEndUs,
    "the members do not converge",
    () => workload.openCount === 0 && haveEqualAppliedIndex(members),
  );
}

/**
 * Requests from outside the workload may be waiting to be resent. They count against a member's
 * limit, and may still set a quota or raise an alarm.
 */
function checkMembersBecomeIdle(cluster: SimCluster): void {
  const busy = (): readonly string[] =>
    cluster.members.filter(({ member }) => !member?.internals.isIdle).map(({ id }) => `m${id}`);
  waitFor(
    cluster,
    requestsEndUs,
    () => `requests at ${busy().join(", ")} do not finish`,
    () => busy().length === 0,
  );
}

function checkMaintenanceEnds(cluster: SimCluster): void {
  const { maintenance, members } = cluster;
  const describe = (): string => `requests do not finish: ${maintenance.open.join(", ")}`;
  // Compactions must finish even while downloads are stalled.
  waitFor(cluster, requestsEndUs, describe, () => !maintenance.open.includes("compaction"));
  maintenance.resumeDownloads();
  waitFor(cluster, requestsEndUs, describe, () => maintenance.open.length === 0);

  waitFor(cluster, serveUs, "an alarm remains active", () =>
    members.every(({ member }) => member?.service.alarms().length === 0),
  );
  waitFor(
    cluster,
    requestsEndUs,
    "a quota is not counted, or cannot be raised",
    () => cluster.configClient.isSettled,
  );
}

function checkLeasesEnd(cluster: SimCluster): void {
  const { checkers, members } = cluster;
  const liveKeys = (): readonly string[] => [
    ...checkers.leases.liveKeys,
    ...checkers.locks.liveKeys,
    ...checkers.counters.liveKeys,
  ];
  waitFor(
    cluster,
    leasesEndUs,
    () => `${liveKeys().join()} remain after their leases expired`,
    () => liveKeys().length === 0,
  );
  waitFor(cluster, leasesEndUs, "abandoned leases do not expire", () =>
    members.every(({ member }) => member?.service.leases.list().length === 0),
  );
}

function waitFor(
  cluster: SimCluster,
  us: number,
  failure: string | (() => string),
  isDone: () => boolean,
): void {
  const endUs = cluster.queue.nowUs + us;
  const message = typeof failure === "string" ? (): string => failure : failure;
  while (!isDone()) {
    check(cluster.queue.nowUs < endUs, name, () => `after the faults ended, ${message()}`);
    cluster.run(stepUs);
  }
}

function checkServes(cluster: SimCluster, member: SimMember): void {
  // An earlier fault may still crash the member.
  waitFor(cluster, serveUs, `m${member.id} is down`, () => member.isUp);
  waitFor(
    cluster,
    serveUs,
    `m${member.id} keeps its clients waiting`,
    () => member.member?.internals.catchUp.step === undefined,
  );
  // A peer's report of a full disk may arrive late, and counts until it expires (fullVoters.ts).
  waitFor(
    cluster,
    serveUs,
    `m${member.id} still rejects writes for lack of disk space`,
    () => member.member?.service.status().isDiskShort !== true,
  );

  let state = "open";
  cluster.workload.probe(member, (end) => {
    state = end;
  });
  waitFor(cluster, serveUs, `m${member.id} does not respond`, () => state !== "open");
  check(state === "done", name, () => `after the faults ended, m${member.id} rejects a put`);
}

export const highestTerm = (members: readonly SimMember[]): number =>
  Math.max(...members.map(({ member }) => member?.service.term ?? 0));

/** Once this is true, no uncommitted entry of an earlier term can still be committed. */
function hasLeaderAppliedAll(members: readonly SimMember[]): boolean {
  const term = highestTerm(members);
  return members.some(({ member }) => {
    if (member?.service.term !== term) return false;
    const { role, applied } = member.service.status();
    return role === "leader" && applied === member.internals.raftLog.lastIndex();
  });
}

function haveEqualAppliedIndex(members: readonly SimMember[]): boolean {
  const applied = members.map(({ applier }) => applier?.applied);
  return applied.every((index) => index !== undefined && index === applied[0]);
}

/** Hashes are retried, because an automatic compaction can fall between those of two members. */
const hashAttemptsMax = 3;

function collectHashes(cluster: SimCluster, attempt = 1): ReadonlyMap<bigint, string> {
  const hashes = new Map<bigint, string>();
  const compactions = new Set<number>();
  for (const member of cluster.members) {
    member.withService((service) =>
      service.hashKv(0, {
        onResult: ({ hash, revision, compactRevision }) => {
          hashes.set(member.id, `${hash} at ${revision}, compacted ${compactRevision}`);
          compactions.add(compactRevision);
        },
        onRejected: (error) => {
          hashes.set(member.id, error.message);
        },
      }),
    );
  }
  waitFor(cluster, serveUs, "hashes are missing", () => hashes.size === cluster.members.length);

  if (compactions.size <= 1 || attempt === hashAttemptsMax) return hashes;
  checkConverges(cluster);
  return collectHashes(cluster, attempt + 1);
}

/** Compares the content of all rows. Unlike the running digest, this reads them from the store. */
function checkHashes(cluster: SimCluster): void {
  const hashes = collectHashes(cluster);
  const [first] = hashes.values();
  for (const [id, hash] of hashes) {
    check(hash === first, name, () => `m${id} holds hash ${hash}, m1 ${first}`);
  }

  // Compacted rows must also leave the stores, which takes several steps.
  for (const member of cluster.members) {
    const { id, disk } = member;
    const floor = (): number => Math.max(0, member.applier?.store.compactedRevision ?? 0);
    const rows = (): number => cluster.checkers.history.rowCountAfterCompaction(floor());
    waitFor(
      cluster,
      serveUs,
      () => `m${id} stores ${disk.storedRows} rows, compacted at ${floor()} it needs ${rows()}`,
      () => disk.storedRows === rows(),
    );
  }
}

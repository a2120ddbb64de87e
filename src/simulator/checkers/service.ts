// Liveness: the work of ordinary clients finishes within its bound at every healthy member, even
// while a minority is faulty and other clients are slow, stalled or flooding. Afterwards, the idle
// cluster sends little.
import { LeaseId, noLease } from "../../base/brand.ts";
import { errCompacted, errLeaseExists, errLeaseNotFound } from "../../base/errors.ts";
import {
  encodeCompactionRequest,
  encodeDeleteRangeRequest,
  encodeTxnRequest,
} from "../../protocol/proto/encodeRequests.ts";
import type { PutRequest } from "../../protocol/proto/kv.ts";
import { encodeLeaseGrantRequest, encodeLeaseIdRequest } from "../../protocol/proto/leaseCodec.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import { CommandKind } from "../../state/apply/command.ts";
import { LockConnection } from "../clients/lockConnection.ts";
import { putRequest } from "../clients/requests.ts";
import { WatchClient } from "../clients/watchClient.ts";
import type { SimCluster } from "../cluster.ts";
import { slowStoreUs } from "../faults/scenarios.ts";
import { computeRevisionBytes } from "../features.ts";
import type { SimMember } from "../simMember.ts";
import { anyOf } from "../world.ts";
import { bulkKeysFrom, bulkKeysTo, copiedKey, copiedValue } from "./copies.ts";
import { highestTerm } from "./progress.ts";
import { check } from "./violation.ts";

const name = "liveness";
const holderTtlSec = 2;
const waiterTtlSec = 600;

/**
 * A leader drops proposals while too much is uncommitted, and they are repeated after this time.
 */
const resendUs = 2_000_000;

type Work = "request" | "watcher" | "expiry" | "handover" | "compaction";

/** Each bound counts from the start of the work, or from a later election. */
const boundsUs: Readonly<Record<Work, number>> = {
  // It includes the client's retries after rejections.
  request: resendUs + 1_000_000,
  watcher: 2_000_000,
  // The TTL and 1.5 election timeouts (src/docs/internals/leases.md).
  expiry: 1_000_000 * holderTtlSec + 1_500_000 + resendUs,
  // The lock connection rejects some reads, and then delays the key's removal by up to a second.
  handover: resendUs + 2_000_000,
  // A slow watcher may delay it for 5 s, and again with a long message that begins meanwhile. The
  // store then writes up to two batches.
  compaction: 12_000_000,
};
/** Without this limit, elections could extend the bounds for ever. */
const electionsMax = 4;
/** Bytes per second and link. In each tick, a link may carry a heartbeat and a probe of 2 KiB. */
const idleLinkBytesMax = 25_000;
/** Bytes per second and lagging member. The leader repeats 32 KiB per tick (raft/backoff.ts). */
const idleRepeatedBytesMax = 400_000;
/** The period is long enough to include data that is repeated after a pause. */
const idlePeriodSec = 3;
/** Members that are behind may still catch up at first. */
const idlePeriodsMax = 3;
/** An earlier attempt or an automatic compaction was applied, or the holder's lease has expired. */
const finalErrors = [errLeaseExists, errCompacted, errLeaseNotFound];

const pollUs = 10_000;
const retryUs = 50_000;
const promptReadUs = 1_000;
const slowReadUs = 600_000;
const stalledReadUs = 2 ** 31;
/** A txn is no larger than the large values of the workload. */
const txnBytesMax = 4_000;
const holderLease = LeaseId(5n << 60n);
const waiterLease = LeaseId(holderLease + 1n);
const deletedPrefix = `${bulkKeysFrom}d`;

/** @param healthy the members that must serve their clients. */
export function checkService(
  cluster: SimCluster,
  fault: string,
  healthy: readonly SimMember[],
): void {
  // A member with a slow log cannot keep up with a flood, and belongs to the faulty minority.
  const serving = healthy.filter(
    ({ member, disk }) => member?.service.rejectsClients === false && !disk.isLogSlow,
  );
  new ServiceCheck(cluster, fault, serving).run();
}

class ServiceCheck {
  readonly #cluster: SimCluster;
  readonly #fault: string;
  readonly #serving: readonly SimMember[];
  readonly #termBefore: number;
  readonly #watchClients: WatchClient[] = [];
  #term: number;
  /** No bound counts from an earlier time. */
  #restartedUs = 0;

  constructor(cluster: SimCluster, fault: string, serving: readonly SimMember[]) {
    this.#fault = fault;
    this.#cluster = cluster;
    this.#serving = serving;
    this.#termBefore = highestTerm(cluster.members);
    this.#term = this.#termBefore;
  }

  run(): void {
    const { disturbing, config, checkers, sites } = this.#cluster;
    const { flood, stalledClients, memoryBytes } = config.features;
    if (flood > 0 && memoryBytes > 0) {
      for (const member of this.#serving) disturbing.fillWatchers(member);
    }

    const watchers = this.#serving.map(
      (member) => [member, this.#watch(member, promptReadUs)] as const,
    );
    // Reconnecting would cure a stall.
    for (const [, client] of watchers) client.stay();

    if (stalledClients > 0) this.#watch(this.#anyMember(), slowReadUs);
    this.#put([putRequest(copiedKey, copiedValue, false)]);
    if (stalledClients === 2) disturbing.pauseReader(this.#anyMember());
    if (flood > 0) disturbing.flood(this.#serving);

    this.#checkDeadHolder(() => {
      this.#putManyKeys();
      // It starts only now, so that it can stall in the middle of the deletion's events.
      if (stalledClients > 0) this.#watch(this.#anyMember(), stalledReadUs).stay();
      this.#cluster.run(retryUs);
      if (config.features.largeDeletion === 1) this.#deleteManyKeys();
      for (const member of this.#serving) this.#checkWriteAndRead(member);
    });

    const revision = checkers.history.latest;
    const sinceUs = this.#cluster.queue.nowUs;
    for (const [member, client] of watchers) {
      this.#await("watcher", member, () => client.hasReached(revision), sinceUs);
    }
    this.#checkCompaction(revision);

    disturbing.end();
    for (const client of this.#watchClients) client.close();
    this.#checkIdle();
    sites.count("service.verified");
  }

  /** The holder of a lock never renews its lease, while another client waits. */
  #checkDeadHolder(meanwhile: () => void): void {
    const { queue } = this.#cluster;
    const grant = (id: LeaseId, ttlSec: number): SimMember =>
      this.#propose(CommandKind.leaseGrant, encodeLeaseGrantRequest(new Writer(), { id, ttlSec }));
    grant(waiterLease, waiterTtlSec);
    const granter = grant(holderLease, holderTtlSec);
    const grantedUs = queue.nowUs;
    const isExpired = (): boolean => granter.member?.service.leases.exists(holderLease) === false;

    const holder = this.#anyMember();
    const waiter = this.#anyMember();
    const holds = this.#lock(holder, holderLease, isExpired);
    this.#await("handover", holder, () => holds() || isExpired());
    const hasTakenOver = this.#lock(waiter, waiterLease, () => false);

    meanwhile();
    this.#await("expiry", granter, isExpired, grantedUs);
    this.#await("handover", waiter, hasTakenOver);
    this.#propose(CommandKind.leaseRevoke, encodeLeaseIdRequest(new Writer(), { id: waiterLease }));
  }

  /** Even without previous values, the events of deleting these keys exceed a revision's memory. */
  #putManyKeys(): void {
    const { features } = this.#cluster.config;
    if (features.largeDeletion === 0) return;

    const isByLease = features.largeDeletion === 2;
    // The budget applies to revisions of more than 256 rows, unless the seed lowers that limit.
    const countMin = features.memoryBytes > 0 && features.watchRows === 0 ? 270 : 20;
    const bytes = 1.1 * computeRevisionBytes(features);
    const count = Math.max(countMin, Math.ceil(bytes / txnBytesMax));
    const keyBytes = Math.ceil(bytes / count);

    const puts = Array.from({ length: count }, (_, i) => ({
      ...putRequest(`${deletedPrefix}${i}`.padEnd(keyBytes, "."), `v${i}`, false),
      lease: isByLease ? holderLease : noLease,
    }));
    while (puts.length > 0) this.#put(puts.splice(0, Math.floor(txnBytesMax / keyBytes)));
    this.#cluster.sites.count(`service.${isByLease ? "largeExpiry" : "largeDeletion"}`);
  }

  #deleteManyKeys(): void {
    const key = Buffer.from(deletedPrefix);
    const rangeEnd = Buffer.from(bulkKeysTo);
    const body = encodeDeleteRangeRequest(new Writer(), { key, rangeEnd, prevKv: false });
    this.#propose(CommandKind.deleteRange, body);
  }

  #checkWriteAndRead(member: SimMember): void {
    const { workload, disturbing, config } = this.#cluster;
    if (config.features.flood > 0) disturbing.burst(member);

    for (const isRead of [false, true]) {
      const isDone = this.#repeat((onEnd) =>
        workload.probe(member, (state) => onEnd(state === "done"), { isRead }),
      );
      this.#await("request", member, isDone);
    }
  }

  #checkCompaction(revision: number): void {
    const { checkers, queue } = this.#cluster;
    checkers.watches.onCompact(revision);
    const body = encodeCompactionRequest(new Writer(), { revision, physical: true });
    this.#propose(CommandKind.compact, body);

    const sinceUs = queue.nowUs;
    for (const member of this.#serving) {
      const isSwept = (): boolean => (member.applier?.store.sweptRevision ?? 0) >= revision;
      this.#await("compaction", member, isSwept, sinceUs);
    }
  }

  #checkIdle(): void {
    const { network, members, checkers } = this.#cluster;
    // Even the only member may still send to one that was removed.
    const links = Math.max(1, members.length * (members.length - 1));
    for (let period = 1; ; period++) {
      const before = network.sentBytes;
      this.#cluster.run(1_000_000 * idlePeriodSec);

      const behind = members.filter(({ applier }) => applier?.revision !== checkers.history.latest);
      const bytesMax = links * idleLinkBytesMax + behind.length * idleRepeatedBytesMax;
      const bytes = Math.round((network.sentBytes - before) / idlePeriodSec);
      if (bytes <= bytesMax) return;
      check(
        period < idlePeriodsMax,
        name,
        () => `${this.#fault}: the idle cluster sends ${bytes} bytes per second`,
      );
    }
  }

  #watch(member: SimMember, readUsMax: number): WatchClient {
    const { world, checkers } = this.#cluster;
    const range = { from: bulkKeysFrom, to: bulkKeysTo };
    const parts = { id: 1, checker: checkers.watches, members: [member], keys: [], range };
    const client = new WatchClient(world, {
      ...parts,
      readUsMax,
      isMeasured: readUsMax === promptReadUs,
    });

    this.#watchClients.push(client);
    client.begin();
    return client;
  }

  /** @returns a function that reports whether the lock has been granted. */
  #lock(member: SimMember, lease: LeaseId, isOver: () => boolean): () => boolean {
    const { world, checkers } = this.#cluster;
    const parts = { address: `client ${lease}`, member, checker: checkers.locks };
    const latest = (): number => checkers.history.latest;

    let connection: LockConnection | undefined;
    return this.#repeat((onEnd) =>
      member.withService((service) => {
        connection ??= new LockConnection(world, { ...parts, service, latest });
        if (!isOver()) connection.lock(lease, undefined, onEnd);
      }),
    );
  }

  #put(requests: readonly PutRequest[]): void {
    const success = requests.map((request) => ({ kind: "put", request }) as const);
    const body = encodeTxnRequest(new Writer(), { compare: [], success, failure: [] });
    // With a small budget, these large writes compete with the flood for several slow batches.
    const isStoreSlow = this.#cluster.members.some(({ disk }) => disk.isStoreSlow);
    this.#propose(CommandKind.txn, body, isStoreSlow ? 6 * slowStoreUs : 0);
  }

  #propose(kind: CommandKind, body: Uint8Array, extraUs = 0): SimMember {
    const member = this.#anyMember();
    const call = { cancelled: false, address: "ordinary client" };
    const isDone = this.#repeat((onEnd) =>
      member.withService((service) =>
        service.propose(kind, body, {
          call,
          onOutcome: (outcome) =>
            onEnd(outcome.kind !== "rejected" || finalErrors.includes(outcome.error)),
          onRejected: () => onEnd(false),
        }),
      ),
    );

    this.#await("request", member, isDone, this.#cluster.queue.nowUs + extraUs);
    return member;
  }

  /** Sends a request until it succeeds. @returns a function that reports whether it has. */
  #repeat(send: (onEnd: (isDone: boolean) => void) => void): () => boolean {
    let hasSucceeded = false;
    const onEnd = (isDone: boolean): void => {
      hasSucceeded = isDone;
      if (!isDone) this.#cluster.queue.after(retryUs, () => send(onEnd));
    };
    send(onEnd);
    return () => hasSucceeded;
  }

  #await(
    work: Work,
    member: SimMember,
    isDone: () => boolean,
    sinceUs = this.#cluster.queue.nowUs,
  ): void {
    const { queue } = this.#cluster;
    while (!isDone()) {
      this.#noticeElection();
      check(
        queue.nowUs < Math.max(sinceUs, this.#restartedUs) + boundsUs[work],
        name,
        () => `${this.#fault}: the ${work} at m${member.id} is overdue`,
      );
      this.#cluster.run(pollUs);
    }
  }

  #noticeElection(): void {
    const term = highestTerm(this.#cluster.members);
    if (term === this.#term) return;

    this.#term = term;
    this.#restartedUs = Math.max(this.#restartedUs, this.#cluster.queue.nowUs);
    const electionCount = term - this.#termBefore;
    check(
      electionCount <= electionsMax,
      "churn",
      () => `${this.#fault}: ${electionCount} further elections`,
    );
  }

  #anyMember(): SimMember {
    return anyOf(this.#cluster.world, this.#serving);
  }
}

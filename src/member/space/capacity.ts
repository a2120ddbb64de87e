// Keeps the promise of the quotas of prefixes: that no team can cause NOSPACE. It compares their
// worst case with the storage quota and with the memory of the smallest voter. Leases belong to no
// prefix, so they get the space that the quotas leave, and no client gets all of that.
//
// These are one member's estimates. They cause warnings, and keep requests out of the log.
import type { MemberId } from "../../base/brand.ts";
import { minOf } from "../../base/collections/extremes.ts";
import { errTooManyLeases } from "../../base/errors.ts";
import type { MemberContext } from "../context.ts";
import { sendMessage } from "../peer/messageFrame.ts";
import type { PeerMessage } from "../peer/messages.ts";
import type { ProposalCompletion, Shortage } from "../service.ts";
import { type IndexLimit, leaseBytes } from "./indexLimit.ts";
import type { Quota } from "./quota.ts";

/**
 * The most bytes of memory or storage for one byte of a quota. The worst case is long keys without
 * values, in addition to as many deleted ones, which stay if exactly their revision is compacted.
 */
const worstCaseFactor = 1.5;
/** Quotas fit if they leave this share of a limit to leases. */
const leaseShare = 0.25;
/** Leases leave this share of a limit free. While they take less than that, they are no flood. */
const reservedShare = 0.01;
/** The row of a lease, in a page that is half full. */
export const storedLeaseBytes = 96;
/** From `countMin` leases on, a client may hold `heldPerFreeMax` for each one that still fits. */
const defaultLeaseBounds = { countMin: 1_000, heldPerFreeMax: 16 };
/** From this many held leases per free one, `doctor` reports the client. */
const heldPerFreeReported = 4;
/** From this share of `heldPerFreeMax` on, unused leases are reclaimed, before `doctor` reports. */
const reclaimedShare = 0.2;
const reportEveryMs = 10_000;
const recountMs = 1_000;

interface Resource {
  readonly limitBytes: number;
  readonly usedBytes: number;
  /** The bytes of the keys that have no quota. */
  readonly otherBytes: number;
  readonly bytesPerLease: number;
}

export class Capacity {
  readonly #context: MemberContext;
  readonly #quota: Quota;
  readonly #memory: IndexLimit;

  /** The limits of the peers' indexes, and what they were last sent about this member's. */
  readonly #peerLimits = new Map<MemberId, number>();
  readonly #reports = new Map<MemberId, { readonly ms: number; readonly bytes: number }>();
  /** Grants that are not applied yet. */
  readonly #pendingByClient = new Map<string, number>();
  #pendingCount = 0;
  #totals = { ms: Number.NEGATIVE_INFINITY, bytesMax: 0, usedBytes: 0, otherShare: 1 };

  constructor(context: MemberContext, quota: Quota, memory: IndexLimit) {
    this.#context = context;
    this.#quota = quota;
    this.#memory = memory;
  }

  onReport(from: MemberId, { limitKib }: PeerMessage<"indexLimit">): void {
    this.#peerLimits.set(from, 1_024 * limitKib);
  }

  tick(): void {
    const { identity, limits, ports, raft } = this.#context;
    const { voters, learners } = raft.membership;
    const ms = ports.clock.nowMs();
    const bytes = limits.indexBytes;
    if (!Number.isFinite(bytes)) return;

    for (const peer of [...voters, ...learners]) {
      const last = this.#reports.get(peer);
      if (peer === identity.id || !ports.link.connected(peer)) {
        this.#reports.delete(peer);
      } else if (last?.bytes !== bytes || ms - last.ms >= reportEveryMs) {
        this.#reports.set(peer, { ms, bytes });
        sendMessage(ports.link, peer, { kind: "indexLimit", limitKib: bytes / 1_024 });
      }
    }
  }

  *shortages(): Generator<Shortage> {
    this.#recount(0);
    const [smallest] = this.#voterLimits();
    const resources = [
      [undefined, this.#storage()],
      [smallest?.id, this.#index(smallest?.bytes)],
    ] as const;

    for (const [voter, resource] of resources) {
      const sumBytes = this.#totals.bytesMax;
      const fittingBytes = this.#fittingBytes(resource);
      if (sumBytes <= fittingBytes) continue;

      const keysBytes = resource.otherBytes + worstCaseFactor * sumBytes;
      const withLeases = keysBytes + this.#leasesBytes(resource);
      const neededBytes = Math.max(withLeases, keysBytes / (1 - leaseShare));
      yield { voter, sumBytes, fittingBytes, neededBytes };
    }
  }

  /**
   * Admits the grant of a lease.
   * @returns the completion to propose it with, or undefined if it was rejected.
   */
  admitGrant(completion: ProposalCompletion): ProposalCompletion | undefined {
    const { state } = this.#context;
    const { lessor, alarms } = state.current;
    const { countMin, heldPerFreeMax } = this.#leaseBounds;
    if (lessor.count < countMin || alarms.isOutOfSpace) return completion;

    const client = completion.user || completion.call?.address || "local";
    const pending = this.#pendingByClient.get(client) ?? 0;
    const held = lessor.countOf(client) + pending;
    // Owners are unknown after a restart, and an anonymous client may have several connections.
    const mayHold = completion.user ? held + lessor.countOf("") : lessor.count + pending;
    const free = this.#freeLeases(this.#memoryForLeases());
    if (mayHold >= heldPerFreeMax * free && 2 * held >= free) {
      completion.onRejected(errTooManyLeases);
      return undefined;
    }

    this.#addPending(client, 1);
    return {
      ...completion,
      onOutcome: (outcome) => {
        this.#addPending(client, -1);
        const grant = outcome.kind === "increment" ? outcome.grant : outcome;
        if (grant?.kind === "leaseGrant") state.current.lessor.setOwner(grant.id, client);
        completion.onOutcome(outcome);
      },
      onRejected: (error) => {
        this.#addPending(client, -1);
        completion.onRejected(error);
      },
    };
  }

  /** The client with the most leases, if leases have taken most of their space. "" is unknown. */
  leaseFlood(): { readonly client: string; readonly count: number } | undefined {
    const { lessor } = this.#context.state.current;
    return this.#hasLeasesPerFree(heldPerFreeReported) ? lessor.largestOwner() : undefined;
  }

  /** Whether leases have taken about three quarters of their space. */
  get isShortOfLeases(): boolean {
    return this.#hasLeasesPerFree(reclaimedShare * this.#leaseBounds.heldPerFreeMax);
  }

  #hasLeasesPerFree(heldPerFree: number): boolean {
    const { count } = this.#context.state.current.lessor;
    if (count < this.#leaseBounds.countMin) return false;
    const free = this.#freeLeases(this.#memoryForLeases() ?? this.#voterLimits().at(-1));
    return count >= heldPerFree * free;
  }

  get #leaseBounds(): typeof defaultLeaseBounds {
    return this.#context.settings.thresholds.leaseBounds ?? defaultLeaseBounds;
  }

  #addPending(client: string, change: number): void {
    const count = (this.#pendingByClient.get(client) ?? 0) + change;
    if (count > 0) this.#pendingByClient.set(client, count);
    else this.#pendingByClient.delete(client);
    this.#pendingCount += change;
  }

  /** The voters' index limits in ascending order. */
  #voterLimits(): readonly { readonly id: MemberId; readonly bytes: number }[] {
    const { identity, limits, raft } = this.#context;
    const known: { id: MemberId; bytes: number }[] = [];
    for (const id of raft.membership.voters) {
      const bytes = id === identity.id ? limits.indexBytes : this.#peerLimits.get(id);
      if (bytes !== undefined) known.push({ id, bytes });
    }
    return known.sort((a, b) => a.bytes - b.bytes);
  }

  /**
   * Selects the voter whose memory limits the leases. A minority with less memory does not stop
   * writes, so it counts only if leases take much of that memory.
   */
  #memoryForLeases(): { readonly bytes: number } | undefined {
    const limits = this.#voterLimits();
    const alarmCount = Math.min(limits.length, this.#context.raft.membership.voters.length / 2);
    const { chargedBytes } = this.#memory;
    const takenBytes = this.#leasesBytes({ bytesPerLease: leaseBytes });

    return limits.find(({ bytes }, i) => {
      const wouldRaiseAlarm = i + 1 >= alarmCount;
      const hasManyLeases = takenBytes >= (leaseShare / 2) * bytes;
      return bytes > chargedBytes && (wouldRaiseAlarm || hasManyLeases);
    });
  }

  /** How many more leases fit. Quotas that do not fit reserve nothing. */
  #freeLeases(memory: { readonly bytes: number } | undefined): number {
    const { limits, state } = this.#context;
    this.#recount(recountMs);

    const counts = [this.#storage(), this.#index(memory?.bytes)].map((resource) => {
      const { limitBytes, usedBytes, otherBytes, bytesPerLease } = resource;
      const leasesBytes = this.#leasesBytes(resource);
      if (leasesBytes + bytesPerLease * this.#pendingCount < reservedShare * limitBytes) {
        return Number.POSITIVE_INFINITY;
      }

      const worstBytes = otherBytes + worstCaseFactor * this.#totals.bytesMax;
      const promised = worstBytes <= this.#bytesForKeys(resource) ? worstBytes : 0;
      const taken = Math.max(usedBytes, promised + leasesBytes);
      return ((1 - reservedShare) * limitBytes - taken) / bytesPerLease;
    });

    // Unlike keys, leases are in V8's heap, which can be smaller than the limit of the index.
    counts.push((2 * limits.objectBytes) / leaseBytes - state.current.lessor.count);
    return Math.floor(minOf(counts)) - this.#pendingCount;
  }

  #fittingBytes(resource: Resource): number {
    return Math.max(0, this.#bytesForKeys(resource) - resource.otherBytes) / worstCaseFactor;
  }

  #bytesForKeys(resource: Resource): number {
    const { limitBytes } = resource;
    return Math.min((1 - leaseShare) * limitBytes, limitBytes - this.#leasesBytes(resource));
  }

  #leasesBytes({ bytesPerLease }: Pick<Resource, "bytesPerLease">): number {
    return bytesPerLease * this.#context.state.current.lessor.count;
  }

  #storage(): Resource {
    const { bytes, usedBytes, creditBytes } = this.#quota.limit;
    const keysBytes = usedBytes - this.#leasesBytes({ bytesPerLease: storedLeaseBytes });
    const { otherShare, usedBytes: countedBytes } = this.#totals;
    return {
      limitBytes: bytes,
      usedBytes: usedBytes - creditBytes,
      otherBytes: Math.max(0, Math.min(keysBytes - countedBytes, otherShare * keysBytes)),
      bytesPerLease: storedLeaseBytes,
    };
  }

  #index(limitBytes = Number.POSITIVE_INFINITY): Resource {
    const { store, auth } = this.#context.state.current;
    const { bytes, reusableBytes } = store.indexMemory;
    return {
      limitBytes,
      usedBytes: this.#memory.chargedBytes,
      otherBytes: this.#totals.otherShare * (bytes - reusableBytes) + auth.bytes,
      bytesPerLease: leaseBytes,
    };
  }

  /** Sums the quotas that limit bytes, and finds the share of the keys that they do not cover. */
  #recount(ageMsMax: number): void {
    const { ports, state } = this.#context;
    const { store } = state.current;
    const ms = ports.clock.nowMs();
    if (ms - this.#totals.ms < ageMsMax) return;

    let bytesMax = 0;
    let usedBytes = 0;
    let keys = 0;
    for (const quota of store.quotas.all) {
      if (!Number.isFinite(quota.bytesMax)) continue;
      bytesMax += quota.bytesMax;
      usedBytes += quota.usedBytes;
      keys += store.read.countDead(quota.range).all;
    }

    this.#totals = { ms, bytesMax, usedBytes, otherShare: 1 - keys / Math.max(1, store.keyCount) };
  }
}

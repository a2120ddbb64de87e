// Raises the alarm NOSPACE before the index of keys outgrows the memory budget. A member that is
// killed for its index would be killed again at every start.
//
// A voter whose index is full reports that to the others, and raises the alarm only if too many
// voters are full (fullVoters.ts). Otherwise it logs warnings, and `doctor` reports it.

import type { MemberId } from "../../base/brand.ts";
import type { EtcdError } from "../../base/errors.ts";
import type { Clock, Log } from "../../base/ports.ts";
import type { Store } from "../../state/mvcc/store.ts";
import { FullVoters, fullReportEveryMs } from "./fullVoters.ts";
import { isReached, type SpaceLimit } from "./spaceLimits.ts";

/** The memory of a lease with its deadline on the leader, and of a key's attachment to one. */
export const leaseBytes = 256;
export const attachmentBytes = 24;
/** Free records in the index count towards the alarm only beyond this share of the limit. */
const reusableShareMax = 0.25;
/** A warning is logged from this share of the limit on. */
const indexWarningShare = 0.8;
const warnEveryMs = 600_000;

const remedy = "give the member more memory, or delete keys and leases and compact the history";

export interface MemoryAlarmParts {
  readonly self: MemberId;
  readonly clock: Clock;
  readonly log: Log;
  readonly bytesMax: () => number;
  readonly state: () => {
    readonly store: Store;
    readonly auth: { readonly bytes: number };
    readonly revisionTimes: { readonly bytes: number };
    readonly lessor: { readonly count: number; readonly attachedCount: number };
  };
  readonly voters: () => readonly MemberId[];
  /** Tells a voter that this member's index is full. */
  readonly report: (to: MemberId) => void;
  /** Whether this member's NOSPACE alarm is active. */
  readonly isRaised: () => boolean;
  readonly raise: (done: (error: EtcdError | undefined) => void) => void;
  /** The index has space again, so the alarm may end. */
  readonly onRecovered: () => void;
}

export class MemoryAlarm {
  /** Whether the index has reached its limit. The alarm must not end meanwhile. */
  isFull = false;
  readonly #parts: MemoryAlarmParts;
  readonly #fullVoters: FullVoters;
  #reportedMs = Number.NEGATIVE_INFINITY;
  #warnedMs = Number.NEGATIVE_INFINITY;
  #isRaising = false;
  #wasNearlyFull = false;
  #discount = { revision: 0, bytes: 0 };

  constructor(parts: MemoryAlarmParts) {
    this.#parts = parts;
    this.#fullVoters = new FullVoters(parts.self, parts.clock);
    this.isFull = isReached(this.limit, false);
  }

  get limit(): SpaceLimit {
    return { name: "index", bytes: this.#parts.bytesMax(), usedBytes: this.chargedBytes };
  }

  /** The memory that is allocated for the index, the leases, the users and the revisions' times. */
  get usedBytes(): number {
    const { store, lessor, auth, revisionTimes } = this.#parts.state();
    const leasesBytes = leaseBytes * lessor.count + attachmentBytes * lessor.attachedCount;
    return store.indexMemory.bytes + leasesBytes + auth.bytes + revisionTimes.bytes;
  }

  /** What is compared with the limit. It omits what a deletion and a compaction cannot release. */
  get chargedBytes(): number {
    const { store } = this.#parts.state();
    const limit = this.#parts.bytesMax();
    const reusable = Math.min(store.indexMemory.reusableBytes, reusableShareMax * limit);
    const used = this.usedBytes - reusable;
    const discountMax = Math.max(used - limit / 2, limit / 2);
    return Math.floor(used - this.#discountFor(store, discountMax));
  }

  /** Whether memory is a cause of an active alarm. */
  get isAlarmed(): boolean {
    return this.isFull && this.#parts.isRaised();
  }

  onReport(from: MemberId): void {
    this.#fullVoters.onReport(from, true);
    this.check();
  }

  /** Call it with each tick, and when the store has been written. */
  check(): void {
    const { clock, log, isRaised, onRecovered } = this.#parts;
    const index = this.limit;
    const { bytes: limit, usedBytes: used } = index;
    const wasFull = this.isFull;
    this.#parts.state().store.rows.largeRows.setSpareBytes((limit - this.usedBytes) / 2);

    this.isFull = isReached(index, wasFull);
    if (wasFull !== this.isFull) this.#warnedMs = Number.NEGATIVE_INFINITY;
    if (wasFull && !this.isFull) {
      log.info("the index of keys is within the memory budget again", { used, limit });
    }
    // The alarm may be applied late: after its proposal has timed out, or after a restart.
    if (this.#wasNearlyFull && !this.isFull && isRaised()) onRecovered();

    if (used < indexWarningShare * limit) return;
    this.#wasNearlyFull = true;
    const nowMs = clock.nowMs();
    if (nowMs - this.#warnedMs >= warnEveryMs) {
      this.#warnedMs = nowMs;
      const state = this.isFull ? "has reached" : "is approaching";
      log.warn(`the index of keys ${state} its share of the memory budget`, {
        used,
        limit,
        remedy,
      });
    }

    if (this.isFull) this.#onFull(nowMs);
  }

  /**
   * The keys that were deleted in the compacted revision stay until a later one is compacted, and
   * the alarm prevents later revisions. They do not count, so that a deletion and one compaction
   * end it.
   * @param bytesMax limits the new keys that take their place meanwhile.
   */
  #discountFor(store: Store, bytesMax: number): number {
    const { revision, compactedRevision, indexMemory } = store;
    if (revision === compactedRevision && store.compactionSettled) {
      this.#discount = { revision, bytes: indexMemory.deletedKeyBytes };
    }

    // The next compaction releases them in steps.
    if (store.sweptRevision > this.#discount.revision) return 0;
    return Math.min(this.#discount.bytes, indexMemory.deletedKeyBytes, bytesMax);
  }

  #onFull(nowMs: number): void {
    const { self, log, report, isRaised, raise, bytesMax } = this.#parts;
    const voters = this.#parts.voters();
    if (!voters.includes(self)) return;

    if (nowMs - this.#reportedMs >= fullReportEveryMs) {
      this.#reportedMs = nowMs;
      for (const id of voters.filter((voter) => voter !== self)) report(id);
    }

    if (!this.#fullVoters.mustStopWrites(voters, true) || this.#isRaising || isRaised()) return;

    this.#isRaising = true;
    raise((error) => {
      this.#isRaising = false;
      if (error !== undefined) return;
      const fields = { used: this.chargedBytes, limit: bytesMax(), remedy };
      log.warn("no memory is left for the index of keys: raised the NOSPACE alarm", fields);
    });
  }
}

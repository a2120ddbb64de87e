// Measures the index of keys against its share of the memory budget. A member that is killed for its
// index would be killed again at every start.
//
// A voter whose index is full reports that to the others, and stops the writes only if too many
// voters are full (fullVoters.ts). Otherwise it logs warnings, and `doctor` reports it.

import type { MemberId } from "../../base/brand.ts";
import { AlarmKind } from "../../protocol/proto/maintenanceCodec.ts";
import type { Store } from "../../state/mvcc/store.ts";
import type { MemberContext } from "../context.ts";
import { sendMessage } from "../peer/messageFrame.ts";
import { FullVoters, fullReportEveryMs } from "./fullVoters.ts";
import { isNearlyFull, isReached, type SpaceLimit } from "./spaceLimits.ts";
import type { IndexFacts } from "./writePolicy.ts";

/** The memory of a lease with its deadline on the leader, and of a key's attachment to one. */
export const leaseBytes = 256;
export const attachmentBytes = 24;
/** Free records in the index count towards the alarm only beyond this share of the limit. */
const reusableShareMax = 0.25;

export const indexRemedy =
  "give the member more memory, or delete keys and leases and compact the history";

export class IndexLimit implements IndexFacts {
  isFull: boolean;
  stopsWrites = false;
  wasNearlyFull = false;

  readonly #context: MemberContext;
  readonly #fullVoters: FullVoters;
  #reportedMs = Number.NEGATIVE_INFINITY;
  #warnedMs = Number.NEGATIVE_INFINITY;
  #lastDiscount = { revision: 0, bytes: 0 };

  constructor(context: MemberContext) {
    this.#context = context;
    this.#fullVoters = new FullVoters(context.identity.id, context.ports.clock);
    this.#lastDiscount = this.#discount;
    this.isFull = isReached(this.limit, false);
  }

  get limit(): SpaceLimit {
    return { name: "index", bytes: this.#context.limits.indexBytes, usedBytes: this.chargedBytes };
  }

  /** The memory that is allocated for the index, the leases, the users and the revisions' times. */
  get usedBytes(): number {
    const { store, lessor, auth, revisionTimes } = this.#context.state.current;
    const leasesBytes = leaseBytes * lessor.count + attachmentBytes * lessor.attachedCount;
    return store.indexMemory.bytes + leasesBytes + auth.bytes + revisionTimes.bytes;
  }

  /** What is compared with the limit. It omits what a deletion and a compaction cannot release. */
  get chargedBytes(): number {
    const { store } = this.#context.state.current;
    const limit = this.#context.limits.indexBytes;
    const reusable = Math.min(store.indexMemory.reusableBytes, reusableShareMax * limit);
    const used = this.usedBytes - reusable;
    const discountMax = Math.max(used - limit / 2, limit / 2);
    return Math.floor(used - this.#computeDiscountBytes(store, discountMax));
  }

  /** Whether memory is a cause of an active alarm. */
  get isAlarmed(): boolean {
    const { identity, state } = this.#context;
    const alarms = state.current.alarms.list(AlarmKind.noSpace);
    return this.isFull && alarms.some(({ memberId }) => memberId === identity.id);
  }

  onReport(from: MemberId): void {
    this.#fullVoters.onReport(from, true);
  }

  /** Call it with each tick, and when the store has been written. */
  check(): void {
    const { identity, ports, raft, state } = this.#context;
    const { voters } = raft.membership;
    this.#lastDiscount = this.#discount;
    const index = this.limit;
    state.current.store.rows.largeRows.setSpareBytes((index.bytes - this.usedBytes) / 2);

    const wasFull = this.isFull;
    this.isFull = isReached(index, wasFull);
    this.wasNearlyFull ||= isNearlyFull(index);
    this.#log(index, wasFull);

    const isFullVoter = this.isFull && voters.includes(identity.id);
    this.stopsWrites = isFullVoter && this.#fullVoters.mustStopWrites(voters, true);
    if (!isFullVoter || ports.clock.nowMs() - this.#reportedMs < fullReportEveryMs) return;

    this.#reportedMs = ports.clock.nowMs();
    for (const id of voters) {
      if (id !== identity.id) sendMessage(ports.link, id, { kind: "indexFull" });
    }
  }

  #log(index: SpaceLimit, wasFull: boolean): void {
    const { ports, spaceRules } = this.#context;
    const { bytes: limit, usedBytes: used } = index;
    if (wasFull !== this.isFull) this.#warnedMs = Number.NEGATIVE_INFINITY;
    if (wasFull && !this.isFull) {
      ports.log.info("the index of keys is within the memory budget again", { used, limit });
    }
    if (!isNearlyFull(index)) return;

    const nowMs = ports.clock.nowMs();
    if (nowMs - this.#warnedMs < spaceRules.intervalMs.indexWarning) return;

    this.#warnedMs = nowMs;
    const state = this.isFull ? "has reached" : "is approaching";
    const fields = { used, limit, remedy: indexRemedy };
    ports.log.warn(`the index of keys ${state} its share of the memory budget`, fields);
  }

  /**
   * The keys that were deleted in the compacted revision stay until a later one is compacted, and
   * the alarm prevents later revisions. They do not count, so that a deletion and one compaction
   * end it.
   */
  get #discount(): { revision: number; bytes: number } {
    const { store } = this.#context.state.current;
    const { revision } = store;
    if (revision !== store.compactedRevision || !store.compactionSettled) return this.#lastDiscount;
    return { revision, bytes: store.indexMemory.deletedKeyBytes };
  }

  /** @param bytesMax limits the new keys that take the place of the deleted ones meanwhile. */
  #computeDiscountBytes(store: Store, bytesMax: number): number {
    const { revision, bytes } = this.#discount;
    // The next compaction releases them in steps.
    if (store.sweptRevision > revision) return 0;
    return Math.min(bytes, store.indexMemory.deletedKeyBytes, bytesMax);
  }
}

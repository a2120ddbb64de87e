// The counters of a member. They are plain numbers, so that counting allocates nothing.

import type { MemberId } from "../base/brand.ts";
import { exponentialBounds, Histogram } from "../base/collections/histogram.ts";
import type { Log } from "../base/ports.ts";
import type { RateLimitedLog } from "../base/rateLimitedLog.ts";
import { ApplyCounters } from "../state/apply/applyCounters.ts";
import { RequestCounters } from "../state/apply/requestCounters.ts";
import type { MemberTiming } from "./events.ts";
import { SnapshotCounters } from "./snapshots/snapshotCounters.ts";

/** etcd's histogram bounds for disk operations, in seconds. */
export const diskBoundsSec: readonly number[] = exponentialBounds(0.001, 2, 14);
/** Time after which an unanswered quorum round for reads is repeated. */
export const readRetryMs = 500;
const batchBounds: readonly number[] = exponentialBounds(1, 2, 14);
const applyBoundsSec: readonly number[] = exponentialBounds(0.0001, 2, 20);
const hashBoundsSec: readonly number[] = exponentialBounds(0.01, 2, 15);
const defragBoundsSec: readonly number[] = exponentialBounds(0.1, 2, 13);
const pauseBoundsMs: readonly number[] = exponentialBounds(1, 2, 13);
const indexPauseBoundsMs: readonly number[] = exponentialBounds(0.5, 2, 14);
const compactionBoundsMs: readonly number[] = exponentialBounds(100, 2, 14);

export class MemberCounters {
  readonly #slowRequestMs: number;
  leaderChanges = 0;
  /**
   * Requests that took longer than expected, and groups of entries that did so without a single
   * slow request.
   */
  slowApplies = 0;
  /** Commands that waited longer than `#slowRequestMs` for their outcome. */
  slowCommands = 0;
  /** Number of commands in each entry that this member proposed. */
  readonly batchCommands = new Histogram(batchBounds);
  readonly apply = new ApplyCounters();
  /**
   * Duration by command kind, for applied and rejected commands. The time for a group of entries is
   * measured once and divided equally among its commands.
   */
  readonly applySec = new Map<number, { readonly done: Histogram; readonly rejected: Histogram }>();
  readonly requests = new RequestCounters();

  readonly hashSec = new Histogram(hashBoundsSec);
  /** Duration of each defragmentation. */
  readonly defragSec = new Histogram(defragBoundsSec);
  /**
   * Duration of each step of a compaction, and of the whole compaction. A step visits keys of the
   * index and deletes their rows.
   */
  readonly compactionPauseMs = new Histogram(pauseBoundsMs);
  readonly compactionIndexPauseMs = new Histogram(indexPauseBoundsMs);
  readonly compactionMs = new Histogram(compactionBoundsMs);
  /** The time of the last compaction on the member's clock; negative if there was none. */
  lastCompactionMs = -1;

  readonly snapshots = new SnapshotCounters();
  /** The number of learners that were promoted while this member led. */
  promotions = 0;
  /** Compactions for the setting retention-min. */
  earlyCompactions = 0;
  /** The number of rejected promotions, by error message. */
  readonly promoteFailures = new Map<string, number>();

  /** Heartbeats sent more than two intervals after the previous ones. */
  lateHeartbeats = 0;
  #lastTickMs = Number.POSITIVE_INFINITY;
  /** Invalid frames by sender. */
  readonly badFrames = new Map<MemberId, number>();
  #seenSlowReads = 0;

  constructor(slowMs: number) {
    this.#slowRequestMs = slowMs;
  }

  /** Records the time for a group of entries. */
  onApplied(tookMs: number): void {
    const { done, rejected, kinds, commands } = this.apply;
    const shareSec = tookMs / 1000 / commands;
    for (const kind of kinds) {
      const durations = this.applySec.get(kind) ?? this.#addApplySec(kind);
      if (done[kind]) durations.done.observe(shareSec, done[kind]);
      if (rejected[kind]) durations.rejected.observe(shareSec, rejected[kind]);
    }
    this.apply.startGroup();
  }

  /** Seconds from passing a batch to the store until it is written. */
  readonly storeFlushSec = new Histogram(diskBoundsSec);

  /** Called when the commands of a batch get their outcome. The wait is measured in ticks. */
  onOutcome(commands: number, waitedMs: number, log: RateLimitedLog): void {
    if (waitedMs < this.#slowRequestMs) return;
    this.slowCommands += commands;
    log.warn("request stats", "request stats", {
      "time spent": `${waitedMs}ms`,
      "expected-duration": `${this.#slowRequestMs}ms`,
      "request count": commands,
    });
  }

  onBadFrame(from: MemberId): void {
    this.badFrames.set(from, (this.badFrames.get(from) ?? 0) + 1);
  }

  /** @param peers how many peers get a heartbeat in this tick; 0 if this member does not lead. */
  onTick(nowMs: number, peers: number, { tickMs, heartbeatTicks }: MemberTiming, log: Log): void {
    const lateMs = nowMs - this.#lastTickMs - 2 * tickMs * heartbeatTicks;
    this.#lastTickMs = peers === 0 ? Number.POSITIVE_INFINITY : nowMs;
    if (lateMs <= 0 || peers === 0) return;

    this.lateHeartbeats += peers;
    log.warn(lateHeartbeat, {
      "heartbeat-interval": `${tickMs * heartbeatTicks}ms`,
      "expected-duration": `${2 * tickMs * heartbeatTicks}ms`,
      "exceeded-duration": `${lateMs.toFixed(3)}ms`,
    });
  }

  /** Called when the clock was moved, which must not count as a late heartbeat. */
  onTimePassed(): void {
    this.#lastTickMs = Number.POSITIVE_INFINITY;
  }

  /** @param slowReads number of repeated rounds so far. */
  onReadsTick(slowReads: number, log: RateLimitedLog): void {
    if (slowReads === this.#seenSlowReads) return;
    this.#seenSlowReads = slowReads;
    const message = "waiting for ReadIndex response took too long, retrying";
    log.warn("read index", message, { "retry-timeout": `${readRetryMs}ms` });
  }

  #addApplySec(kind: number): { readonly done: Histogram; readonly rejected: Histogram } {
    const both = { done: new Histogram(applyBoundsSec), rejected: new Histogram(applyBoundsSec) };
    this.applySec.set(kind, both);
    return both;
  }
}

const lateHeartbeat =
  "leader failed to send out heartbeat on time; took too long, leader is overloaded likely from slow disk";

// Decides when waiting commands are proposed. While a leader has uncommitted entries, it holds new
// ones back, so that a busy cluster needs a sync and a frame per round instead of per batch. This
// saves nothing while all wait for a distant peer, so the delay ends after a short time if enough
// data is waiting (src/docs/internals/consensus.md).
import type { Clock } from "../../base/ports.ts";
import type { RaftNode } from "../../raft/node.ts";
import { Forwards, type MustHold } from "./forwards.ts";
import { overlapsAfterMs } from "./overlap.ts";
import type { Pending } from "./pending.ts";
import { WriteSeries } from "./writeSeries.ts";

/**
 * Ticks after which nothing is held back, since waiting for such a slow commit has no advantage.
 */
export const holdTicksMax = 2;
/** Longer delays need no timer, since ticks handle them. */
const wakeMsMax = 100;

/** Rate of proposals while the store is congested. */
export const congestedBytesPerMs = 2_048;
/** Longest pause between two rounds at that rate. */
export const pauseMsMax = 1_000;

export interface RoundsParts {
  readonly raft: Pick<
    RaftNode,
    "role" | "isCommitting" | "uncommittedBytes" | "step" | "setDeferring" | "releaseDeferred"
  >;
  readonly pending: Pending;
  readonly clock: Clock;
  /** Whether writes must slow down, so that they need not be rejected later. */
  readonly isCongested?: () => boolean;
  readonly mustHoldForwards?: MustHold;
  /** See `deferMsMax`. */
  readonly deferMs: number;
  /**
   * Requests a turn after a delay. Without it, the next event or tick causes the turn, and nothing
   * is deferred.
   */
  readonly wakeIn: ((ms: number) => void) | undefined;
}

export class Rounds {
  readonly series: WriteSeries;
  readonly forwards: Forwards;
  readonly #parts: RoundsParts;
  /** Ticks since the last round started. */
  #ticks = 0;
  #beganMs = Number.NEGATIVE_INFINITY;
  /** Least time from the start of the last round to the next. */
  #pauseMs = 0;

  constructor(parts: RoundsParts) {
    this.#parts = parts;
    this.series = new WriteSeries(parts.raft, parts.wakeIn === undefined ? 0 : parts.deferMs);
    this.forwards = new Forwards(parts.mustHoldForwards);
  }

  /** @returns whether commands are waiting. */
  tick(): boolean {
    this.#ticks++;
    this.forwards.tick();
    return this.isWaiting;
  }

  /** Whether `begin` would propose something. */
  get isDue(): boolean {
    return this.isWaiting && this.#mayBegin(this.#sinceMs);
  }

  #mayBegin(sinceMs: number): boolean {
    if (sinceMs < this.#pauseMs || this.#isHolding(sinceMs)) return false;
    return this.forwards.hasDue || this.#parts.pending.canPropose(sinceMs);
  }

  begin(): void {
    const { raft, pending, clock, isCongested } = this.#parts;
    const { series } = this;
    pending.admitQueued();
    const isWaiting = this.isWaiting;
    if (!isWaiting && !series.isDeferring) return;
    const nowMs = clock.nowMs();
    const sinceMs = nowMs - this.#beganMs;
    if (series.isDeferring) series.expire(nowMs);
    if (!isWaiting || !this.#mayBegin(sinceMs)) return;
    const waitingBytes = this.#waitingBytes;
    const forwards = this.forwards.takeDue();
    const roundBytes = waitingBytes - this.forwards.bytes;
    this.#pauseMs = isCongested?.() ? Math.min(pauseMsMax, roundBytes / congestedBytesPerMs) : 0;
    this.#ticks = 0;
    this.#beganMs = nowMs;
    const isBroadcast = series.onRound(nowMs, sinceMs);
    for (const message of forwards) raft.step(message);
    pending.proposeTurn(sinceMs);
    if (isBroadcast) raft.releaseDeferred();
  }

  /**
   * Called at the end of a turn. Sets a timer if the waiting commands may be due before the next
   * event.
   */
  wakeWhenDue(): void {
    const { raft, pending, clock, wakeIn } = this.#parts;
    if (this.series.isDeferring) wakeIn?.(this.series.dueMs - clock.nowMs());
    if (!this.isWaiting || wakeIn === undefined) return;
    const underWay = raft.isCommitting ? raft.uncommittedBytes : pending.inFlightBytes;
    const ms =
      Math.max(this.#pauseMs, overlapsAfterMs(this.#waitingBytes, underWay)) - this.#sinceMs;
    if (ms > 0 && ms < wakeMsMax) wakeIn(ms);
  }

  /** Whether commands wait for a round. */
  get isWaiting(): boolean {
    return !this.forwards.isEmpty || this.#parts.pending.hasOpen;
  }

  get #waitingBytes(): number {
    return this.#parts.pending.openBytes + this.forwards.bytes;
  }

  get #sinceMs(): number {
    return this.#parts.clock.nowMs() - this.#beganMs;
  }

  #isHolding(sinceMs: number): boolean {
    const { raft } = this.#parts;
    if (!raft.isCommitting || this.#ticks >= holdTicksMax) return false;
    return sinceMs < overlapsAfterMs(this.#waitingBytes, raft.uncommittedBytes);
  }
}

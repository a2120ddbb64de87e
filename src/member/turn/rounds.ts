// Decides when waiting commands are proposed. While a leader has uncommitted entries, it holds new
// ones back, so that a busy cluster needs a sync and a frame per round instead of per batch. This
// saves nothing while all wait for a distant peer, so the delay ends after a short time if enough
// data is waiting (src/docs/internals/consensus.md).
import { totalBytes } from "../../base/bytes.ts";
import type { Clock } from "../../base/ports.ts";
import type { Message } from "../../raft/message.ts";
import type { RaftNode } from "../../raft/node.ts";
import { overlapsAfterMs } from "./overlap.ts";
import type { Pending } from "./pending.ts";
import { WriteSeries } from "./writeSeries.ts";

/**
 * Ticks after which nothing is held back, since waiting for such a slow commit has no advantage.
 */
export const holdTicksMax = 2;
/** Longer delays need no timer, since ticks handle them. */
const wakeMsMax = 100;

type Forward = Extract<Message, { readonly kind: "forward" }>;

export interface RoundsParts {
  readonly raft: Pick<
    RaftNode,
    "role" | "isCommitting" | "uncommittedBytes" | "step" | "setDeferring" | "releaseDeferred"
  >;
  readonly pending: Pending;
  readonly clock: Clock;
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
  /** The size of `#forwards`. */
  forwardedBytes = 0;
  /** The batches of followers that wait for the next round. */
  #forwards: Forward[] = [];
  readonly #parts: RoundsParts;
  /** Ticks since the last round started. */
  #ticks = 0;
  #beganMs = Number.NEGATIVE_INFINITY;

  constructor(parts: RoundsParts) {
    this.#parts = parts;
    this.series = new WriteSeries(parts.raft, parts.wakeIn === undefined ? 0 : parts.deferMs);
  }

  addForward(forward: Forward): void {
    this.#forwards.push(forward);
    this.forwardedBytes += totalBytes(forward.datas);
  }

  /** @returns whether commands are waiting. */
  tick(): boolean {
    this.#ticks++;
    return this.isWaiting;
  }

  /** Whether `begin` would propose something. */
  get isDue(): boolean {
    return this.isWaiting && this.#mayBegin(this.#sinceMs);
  }

  #mayBegin(sinceMs: number): boolean {
    if (this.#isHolding(sinceMs)) return false;
    return this.#forwards.length > 0 || this.#parts.pending.canPropose(sinceMs);
  }

  begin(): void {
    const { raft, pending, clock } = this.#parts;
    const { series } = this;
    const isWaiting = this.isWaiting;
    if (!isWaiting && !series.isDeferring) return;
    const nowMs = clock.nowMs();
    const sinceMs = nowMs - this.#beganMs;
    if (series.isDeferring) series.expire(nowMs);
    if (!isWaiting || !this.#mayBegin(sinceMs)) return;
    const forwards = this.#forwards;
    if (forwards.length > 0) this.#forwards = [];
    this.forwardedBytes = 0;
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
    const ms = overlapsAfterMs(this.#waitingBytes, underWay) - this.#sinceMs;
    if (ms > 0 && ms < wakeMsMax) wakeIn(ms);
  }

  /** Whether commands wait for a round. */
  get isWaiting(): boolean {
    return this.#forwards.length > 0 || this.#parts.pending.hasOpen;
  }

  get #waitingBytes(): number {
    return this.#parts.pending.openBytes + this.forwardedBytes;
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

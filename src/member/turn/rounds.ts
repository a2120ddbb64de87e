// Decides when waiting commands are proposed. While a leader has uncommitted entries, or a follower
// has several batches in progress, it holds new ones back, so that a busy cluster needs a sync and
// a frame per round instead of per batch. This saves nothing while all wait for a distant peer, so
// rounds overlap after a short time, the sooner the more data is waiting
// (src/docs/internals/consensus.md). While processors are short, a leader also spaces its rounds
// (spacing.ts).
import { totalBytes } from "../../base/bytes.ts";
import type { Clock } from "../../base/ports.ts";
import type { Message } from "../../raft/message.ts";
import type { RaftNode } from "../../raft/node.ts";
import { commandCountOf } from "../../state/apply/command.ts";
import type { Pending } from "./pending.ts";
import type { Spacing } from "./spacing.ts";
import { WriteSeries } from "./writeSeries.ts";

/** A follower holds commands once this many batches are in progress. An idle one never waits. */
const batchesInFlightMax = 2;
/** The shortest hold: about the duration of a round between nearby members. */
export const holdMsMin = 1;
/** The longest hold, since waiting for such a slow commit has no advantage. */
export const holdMsMax = 200;
/** A round with at least this share of the data in transit has the shortest hold. */
const largeShare = 0.5;
/** A smaller round is held for this time divided by its share: 20 ms for a tenth. */
const smallShareMs = 2;

type Forward = Extract<Message, { readonly kind: "forward" }>;

export interface RoundsParts {
  readonly raft: Pick<
    RaftNode,
    | "role"
    | "isCommitting"
    | "uncommittedBytes"
    | "step"
    | "setDeferring"
    | "releaseDeferred"
    | "allowHolding"
    | "peerCount"
  >;
  readonly pending: Pending;
  readonly spacing: Spacing;
  readonly clock: Clock;
  /** See `deferMsMax`. */
  readonly deferMs: number;
  /**
   * Requests a turn after a delay. Without it, the next event or tick causes the turn, and nothing
   * is deferred or spaced.
   */
  readonly wakeIn: ((ms: number) => void) | undefined;
}

export class Rounds {
  readonly series: WriteSeries;
  readonly spacing: Spacing;
  /** The size of `#forwards`. */
  forwardedBytes = 0;
  /** The batches of followers that wait for the next round. */
  #forwards: Forward[] = [];
  readonly #parts: RoundsParts;
  #beganMs = Number.NEGATIVE_INFINITY;

  constructor(parts: RoundsParts) {
    this.#parts = parts;
    this.spacing = parts.spacing;
    this.series = new WriteSeries(parts.raft, parts.wakeIn === undefined ? 0 : parts.deferMs);
  }

  addForward(forward: Forward): void {
    this.#forwards.push(forward);
    this.forwardedBytes += totalBytes(forward.datas);
  }

  /** Whether `begin` would propose something. */
  get isDue(): boolean {
    return this.isWaiting && this.#sinceMs >= this.#holdMs;
  }

  begin(): void {
    const { raft, pending, clock } = this.#parts;
    const { series } = this;
    const isWaiting = this.isWaiting;
    if (!isWaiting && !series.isDeferring) return;

    const nowMs = clock.nowMs();
    const sinceMs = nowMs - this.#beganMs;
    if (series.isDeferring) series.expire(nowMs);
    if (!isWaiting || sinceMs < this.#holdMs) return;

    if (this.#maySpace) {
      this.spacing.onRound(this.#countCommands(), pending.openBytes + this.forwardedBytes);
    }

    const forwards = this.#forwards;
    if (forwards.length > 0) this.#forwards = [];
    this.forwardedBytes = 0;
    this.#beganMs = nowMs;

    const isBroadcast = series.onRound(nowMs, sinceMs, this.spacing.areProcessorsShort);
    for (const message of forwards) raft.step(message);
    pending.proposeTurn();
    if (isBroadcast) raft.releaseDeferred();
  }

  /** Called at the end of a turn. Sets a timer in case commands are due before the next event. */
  wakeWhenDue(): void {
    const { clock, wakeIn } = this.#parts;
    if (this.series.isDeferring) wakeIn?.(this.series.dueMs - clock.nowMs());

    if (!this.isWaiting || wakeIn === undefined) return;
    const ms = this.#holdMs - this.#sinceMs;
    if (ms > 0) wakeIn(ms);
  }

  /** Whether commands wait for a round. */
  get isWaiting(): boolean {
    return this.#forwards.length > 0 || this.#parts.pending.hasOpen;
  }

  get #sinceMs(): number {
    return this.#parts.clock.nowMs() - this.#beganMs;
  }

  /** The number of commands that wait for a round. */
  #countCommands(): number {
    let count = this.#parts.pending.openCommands;
    for (const { datas } of this.#forwards) {
      for (const data of datas) count += commandCountOf(data);
    }
    return count;
  }

  /** Only a leader has peers. The rounds of a single member wake no others. */
  get #maySpace(): boolean {
    const { raft, wakeIn } = this.#parts;
    return raft.peerCount > 0 && wakeIn !== undefined;
  }

  /** The time from the start of the last round until the next may start. */
  get #holdMs(): number {
    return Math.max(this.#overlapMs, this.#maySpace ? this.spacing.ms : 0);
  }

  /** The time after which the next round may overlap those in progress. */
  get #overlapMs(): number {
    const { raft, pending } = this.#parts;
    const isBusy = pending.inFlightCount >= batchesInFlightMax && !pending.hasClosed;
    if (!raft.isCommitting && (!isBusy || this.#forwards.length > 0)) return 0;

    const inFlightBytes = raft.isCommitting ? raft.uncommittedBytes : pending.inFlightBytes;
    const waitingBytes = pending.openBytes + this.forwardedBytes;
    if (waitingBytes >= largeShare * inFlightBytes) return holdMsMin;
    return Math.min(holdMsMax, (smallShareMs * inFlightBytes) / waitingBytes);
  }
}

// Observes how much the clients need the member, so that background work can yield to them.
import { activeMs, type Demand } from "../backgroundPace.ts";
import type { Components } from "../components.ts";

/** With this many requests in progress, or commands applied at once, the load counts as heavy. */
const heavyRequestsMin = 16;

type Parts = Pick<Components, "pending" | "ports" | "raft" | "reads" | "state">;

export class DemandMeter {
  readonly #parts: Parts;
  #lastAppliedMs = Number.NEGATIVE_INFINITY;
  /** The commands that were last applied together; undefined once `take` has reported them. */
  #appliedCommands: number | undefined;
  #rangeCount = 0;
  #lastTakenMs = Number.NEGATIVE_INFINITY;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  onApplied(nowMs: number, commands: number): void {
    this.#lastAppliedMs = nowMs;
    this.#appliedCommands = commands;
  }

  /** @returns the demand since the last call. */
  readonly take = (): Demand => {
    const { pending, ports, raft, reads, state } = this.#parts;
    const nowMs = ports.clock.nowMs();
    const { ranges } = state.current.store.counters;

    // There are no calls while there is no task, so what happened since the last one may be old.
    const appliedCommands =
      nowMs - this.#lastAppliedMs < activeMs ? this.#appliedCommands : undefined;
    const hasRead = nowMs - this.#lastTakenMs < activeMs && ranges !== this.#rangeCount;
    const hasServed = appliedCommands !== undefined || hasRead;
    this.#lastTakenMs = nowMs;
    this.#appliedCommands = undefined;
    this.#rangeCount = ranges;

    if (Math.max(this.#requestCount, appliedCommands ?? 0) >= heavyRequestsMin) return "heavy";
    if (pending.commands > 0 || reads.isConfirming) return "waiting";
    if (raft.isCommitting || raft.isPersisting) return "waiting";
    return hasServed ? "served" : "none";
  };

  /** See `ReadBounds.shouldYield`. If other reads take steps, one more would wait behind them. */
  readonly shouldReadsYield = (): boolean => {
    const { ports, reads } = this.#parts;
    if (reads.hasLong || this.#requestCount >= heavyRequestsMin) return false;
    return ports.clock.nowMs() - this.#lastAppliedMs < activeMs;
  };

  get #requestCount(): number {
    return this.#parts.pending.commands + this.#parts.reads.count;
  }
}

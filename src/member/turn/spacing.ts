// Decides when a leader leaves a minimum time between its rounds. A round costs every member a sync
// and several wake-ups, however few commands it has. While the processors are the limit, fewer and
// larger rounds therefore commit more. With idle processors or few clients, waiting would only add
// latency, so each tick decides anew from the rounds and the thread's times since the previous one.
import type { Clock, ThreadTimes } from "../../base/ports.ts";

export interface SpacingBounds {
  /** The longest spacing, from the start of one round to the start of the next. */
  readonly msMax: number;
  /** The average number of commands in a round below which too few clients would share it. */
  readonly commandsMin: number;
}

export const defaultSpacingBounds: SpacingBounds = { msMax: 5, commandsMin: 16 };
/**
 * The spacing as a share of the average gap between rounds, so that it merges the smallest rounds
 * whatever the speed of the machine.
 */
const gapShare = 0.9;
/** The cost of larger rounds depends on their bytes, and not on their number. */
export const spacedBytesMax = 64 << 10;
/** Processors are short only if the thread waits for one for this share of the time. */
const waitingShareMin = 0.2;
/** The thread must also run or wait for this share of the time. */
const busyShareMin = 0.65;
/** A round with less than this share of `commandsMin` may show that the load has ended. */
const lastRoundShareMin = 1 / 8;

interface SpacingParts {
  readonly clock: Clock;
  readonly bounds: SpacingBounds;
  /** See `MemberPorts.threadTimes`. */
  readonly threadTimes: (() => ThreadTimes | undefined) | undefined;
}

export class Spacing {
  readonly #parts: SpacingParts;
  /** The totals since the last tick. */
  #rounds = 0;
  #commands = 0;
  #bytes = 0;
  #lastRoundCommands = 0;
  /** Undefined unless the rounds before the last tick were worth spacing. */
  #sample: { readonly atMs: number; readonly times: ThreadTimes } | undefined;
  #ms = 0;

  constructor(parts: SpacingParts) {
    this.#parts = parts;
  }

  /** Whether many clients were short of processors until the last tick. */
  get areProcessorsShort(): boolean {
    return this.#ms > 0;
  }

  /** The least time from the start of the last round until the next may start. */
  get ms(): number {
    const { commandsMin } = this.#parts.bounds;
    return this.#lastRoundCommands >= lastRoundShareMin * commandsMin ? this.#ms : 0;
  }

  /** Called for each round of a leader that has peers. */
  onRound(commands: number, bytes: number): void {
    this.#rounds++;
    this.#commands += commands;
    this.#bytes += bytes;
    this.#lastRoundCommands = commands;
  }

  tick(): void {
    const { clock, bounds, threadTimes } = this.#parts;
    const times = this.#areRoundsSuitable ? threadTimes?.() : undefined;
    const before = this.#sample;
    const rounds = this.#rounds;
    this.#rounds = 0;
    this.#commands = 0;
    this.#bytes = 0;
    this.#sample = times && { atMs: clock.nowMs(), times };
    this.#ms = 0;
    if (before === undefined || this.#sample === undefined) return;

    const elapsedMs = this.#sample.atMs - before.atMs;
    const waitingMs = this.#sample.times.waitingMs - before.times.waitingMs;
    const runningMs = this.#sample.times.runningMs - before.times.runningMs;
    const isShort =
      waitingMs > waitingShareMin * elapsedMs && runningMs + waitingMs > busyShareMin * elapsedMs;
    if (isShort) this.#ms = Math.min(bounds.msMax, (gapShare * elapsedMs) / rounds);
  }

  get #areRoundsSuitable(): boolean {
    const rounds = this.#rounds;
    const hasManyClients = rounds > 0 && this.#commands >= rounds * this.#parts.bounds.commandsMin;
    return hasManyClients && this.#bytes <= rounds * spacedBytesMax;
  }
}

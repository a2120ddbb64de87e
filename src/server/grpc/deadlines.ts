// Deadlines of all calls in one timing wheel (Varghese and Lauck, 1987): adding and removing take
// constant time, and one timer serves all of them.
import type { Timers } from "../../protocol/http2/timers.ts";

export interface Expiring {
  onDeadline(): void;
}

/** An armed deadline; pass it to `remove`. */
export class Deadline {
  readonly target: Expiring;
  readonly tick: number;
  /** Neighbours in the slot: a ring that includes the slot's own node. */
  previous: Deadline = this;
  next: Deadline = this;

  constructor(target: Expiring, tick: number) {
    this.target = target;
    this.tick = tick;
  }
}

const tickMs = 4;
const slotsPerLevel = 256;
const levelCount = 4;
/** This is 2^32 ticks, or half a year. Longer deadlines are shortened to it. */
const ticksMax = slotsPerLevel ** levelCount - 1;
const noopTarget: Expiring = { onDeadline() {} };

export class DeadlineWheel {
  readonly #timers: Timers;
  readonly #startMs: number;
  // Level L holds deadlines that are due within 256^(L+1) ticks, by digit L of their tick.
  readonly #levels: readonly (readonly Deadline[])[];
  #now = 0;
  #count = 0;
  #alarmTick = 0;
  #cancelAlarm: (() => void) | undefined;

  constructor(timers: Timers) {
    this.#timers = timers;
    this.#startMs = timers.nowMs();
    this.#levels = Array.from({ length: levelCount }, () =>
      Array.from({ length: slotsPerLevel }, () => new Deadline(noopTarget, 0)),
    );
  }

  /** Number of armed deadlines. */
  get count(): number {
    return this.#count;
  }

  /** Calls `target.onDeadline` once, `delayMs` from now or up to 4 ms later, unless removed. */
  add(delayMs: number, target: Expiring): Deadline {
    const elapsedMs = this.#timers.nowMs() - this.#startMs;
    if (this.#count === 0) this.#now = Math.floor(elapsedMs / tickMs);

    const due = Math.ceil((elapsedMs + delayMs) / tickMs);
    const tick = Math.min(Math.max(due, this.#now + 1), this.#now + ticksMax);
    const deadline = new Deadline(target, tick);

    this.#place(deadline);
    this.#count += 1;
    this.#setAlarm(Math.min(tick, nextRoundStart(this.#now)));
    return deadline;
  }

  /** Time of a deadline, armed or not, by the clock of the timers. */
  dueMs({ tick }: Deadline): number {
    return this.#startMs + tick * tickMs;
  }

  /** @returns Infinity without a deadline. */
  remainingMs(deadline: Deadline | undefined): number {
    return deadline ? this.dueMs(deadline) - this.#timers.nowMs() : Number.POSITIVE_INFINITY;
  }

  /** Disarms a deadline; does nothing if it was removed or has passed. */
  remove(deadline: Deadline): void {
    if (deadline.next === deadline) return;
    unlink(deadline);
    this.#count -= 1;
  }

  #place(deadline: Deadline): void {
    const ahead = deadline.tick - this.#now;
    let level = 0;
    while (level < levelCount - 1 && ahead >= ticksPerSlot(level + 1)) level += 1;

    const slot = this.#slot(level, deadline.tick);
    deadline.previous = slot.previous;
    deadline.next = slot;
    slot.previous.next = deadline;
    slot.previous = deadline;
  }

  #slot(level: number, tick: number): Deadline {
    const digit = level === 0 ? tick : Math.floor(tick / ticksPerSlot(level));
    const slot = this.#levels[level]?.[digit % slotsPerLevel];
    if (slot === undefined) throw new RangeError("deadline slot out of range");
    return slot;
  }

  #setAlarm(tick: number): void {
    if (this.#cancelAlarm !== undefined) {
      if (this.#alarmTick <= tick) return;
      this.#cancelAlarm();
    }

    this.#alarmTick = tick;
    const delayMs = this.#startMs + tick * tickMs - this.#timers.nowMs();
    this.#cancelAlarm = this.#timers.after(Math.max(1, Math.ceil(delayMs)), () => this.#onAlarm());
  }

  #onAlarm(): void {
    this.#cancelAlarm = undefined;
    const target = Math.floor((this.#timers.nowMs() - this.#startMs) / tickMs);
    while (this.#now < target && this.#count > 0) this.#step();
    if (this.#count > 0) this.#setAlarm(this.#nextTick());
  }

  #step(): void {
    this.#now += 1;
    if (this.#now % slotsPerLevel === 0) this.#refine();

    const slot = this.#slot(0, this.#now);
    // Deadlines are taken one by one, since a target may remove others from the slot or add some.
    for (let due = slot.next; due !== slot; due = slot.next) {
      unlink(due);
      this.#count -= 1;
      due.target.onDeadline();
    }
  }

  // After a full round of a level, a slot of the next coarser level is spread, coarsest first.
  #refine(): void {
    for (let level = levelCount - 1; level > 0; level--) {
      if (this.#now % ticksPerSlot(level) === 0) this.#spread(this.#slot(level, this.#now));
    }
  }

  // Moves the deadlines of a coarse slot to finer ones.
  #spread(slot: Deadline): void {
    for (let deadline = slot.next; deadline !== slot; deadline = slot.next) {
      unlink(deadline);
      this.#place(deadline);
    }
  }

  // The next tick with a due deadline, or the start of the finest level's next round.
  #nextTick(): number {
    const roundStart = nextRoundStart(this.#now);
    for (let tick = this.#now + 1; tick < roundStart; tick++) {
      const slot = this.#slot(0, tick);
      if (slot.next !== slot) return tick;
    }
    return roundStart;
  }
}

function ticksPerSlot(level: number): number {
  return slotsPerLevel ** level;
}

function nextRoundStart(tick: number): number {
  return (Math.floor(tick / slotsPerLevel) + 1) * slotsPerLevel;
}

function unlink(deadline: Deadline): void {
  deadline.previous.next = deadline.next;
  deadline.next.previous = deadline.previous;
  deadline.previous = deadline;
  deadline.next = deadline;
}

const unitMs: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1000,
  m: 1,
  u: 0.001,
  n: 0.000001,
};

/**
 * Parses `grpc-timeout`: up to 8 digits and a unit.
 * @returns milliseconds; undefined if malformed.
 */
export function parseTimeoutMs(text: string): number | undefined {
  if (!/^[0-9]{1,8}[HMSmun]$/.test(text)) return undefined;
  return Number(text.slice(0, -1)) * (unitMs[text.slice(-1)] ?? 0);
}

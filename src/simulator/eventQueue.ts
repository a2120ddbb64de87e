// Virtual time: future events, ordered by time and then by number. Nothing else moves the clock.

import { Violation } from "./checkers/violation.ts";

/** Maximum events at one instant. More indicate a livelock. */
const instantStepsMax = 1_000_000;

/** An owner decides whether its event runs, because it may have crashed or be paused by then. */
export interface EventOwner {
  onDue(epoch: number, run: () => void): void;
}

interface Event {
  readonly atUs: number;
  readonly number: number;
  readonly run: () => void;
  /** The owner, and its epoch when the event was scheduled. */
  readonly owner: EventOwner | undefined;
  readonly epoch: number;
}

const isBefore = (a: Event, b: Event): boolean =>
  a.atUs < b.atUs || (a.atUs === b.atUs && a.number < b.number);

export class EventQueue {
  /** A hook that lets a recorder observe each event. It must change nothing. */
  afterEach: (() => void) | undefined = undefined;
  /** A binary heap, soonest first. */
  readonly #heap: Event[] = [];
  #nowUs = 0;
  #number = 0;
  #steps = 0;
  /** The value of `#steps` when the present instant began. */
  #stepsAtLastTimeChange = 0;

  /** Whole microseconds since the start. */
  get nowUs(): number {
    return this.#nowUs;
  }

  /** The number of events that have run. */
  get steps(): number {
    return this.#steps;
  }

  /** @param delayUs a whole number from 0. Equal times run in the order of these calls. */
  after(delayUs: number, run: () => void): void {
    this.#number++;
    const atUs = this.#nowUs + delayUs;
    this.#push({ atUs, number: this.#number, run, owner: undefined, epoch: 0 });
  }

  /** Works like `after`, but passes the event to its owner when it is due. */
  afterFor(owner: EventOwner, epoch: number, due: { delayUs: number; run: () => void }): void {
    this.#number++;
    const atUs = this.#nowUs + due.delayUs;
    this.#push({ atUs, number: this.#number, run: due.run, owner, epoch });
  }

  /** Runs everything that is due before `atUs`, and then sets the clock to that time. */
  runUntil(atUs: number): void {
    const heap = this.#heap;
    for (let next = heap[0]; next !== undefined && next.atUs < atUs; next = heap[0]) {
      this.#runEvent(next);
    }
    this.#nowUs = atUs;
  }

  /** This is separate from the loop, whose exit would deoptimize it. */
  #runEvent({ atUs, number, run, owner, epoch }: Event): void {
    this.#dropFirst();
    if (atUs > this.#nowUs) this.#stepsAtLastTimeChange = this.#steps;
    this.#nowUs = atUs;
    this.#steps++;
    if (this.#steps - this.#stepsAtLastTimeChange > instantStepsMax) {
      throw new Violation("progress", `event ${number}: virtual time does not advance`);
    }

    if (owner === undefined) run();
    else owner.onDue(epoch, run);
    this.afterEach?.();
  }

  #push(event: Event): void {
    const heap = this.#heap;
    let at = heap.length;
    heap.push(event);

    while (at > 0) {
      const above = (at - 1) >> 1;
      const parent = heap[above];
      if (parent === undefined || isBefore(parent, event)) break;
      heap[at] = parent;
      at = above;
    }
    heap[at] = event;
  }

  #dropFirst(): void {
    const heap = this.#heap;
    const moved = heap.pop();
    if (moved === undefined || heap.length === 0) return;

    let at = 0;
    for (;;) {
      const left = 2 * at + 1;
      const right = left + 1;
      const a = heap[left];
      if (a === undefined) break;

      const b = right < heap.length ? heap[right] : undefined;
      const isRight = b !== undefined && isBefore(b, a);
      const child = isRight ? b : a;
      if (isBefore(moved, child)) break;

      heap[at] = child;
      at = isRight ? right : left;
    }
    heap[at] = moved;
  }
}

// A clock that jumps from one timer to the next. It replaces the timers and the random numbers of
// the client and the gateway, so only one may be installed at a time.
import { nextTick } from "node:process";
import type { Prng } from "../../../src/base/prng.ts";
import { realTime } from "../../../src/client/platform.ts";

export class VirtualTimer {
  readonly dueMs: number;
  readonly sequence: number;
  run: (() => void) | undefined;

  constructor(dueMs: number, sequence: number, run: () => void) {
    this.dueMs = dueMs;
    this.sequence = sequence;
    this.run = run;
  }

  unref(): this {
    return this;
  }
}

const isBefore = (a: VirtualTimer, b: VirtualTimer): boolean =>
  a.dueMs < b.dueMs || (a.dueMs === b.dueMs && a.sequence < b.sequence);

function stop(timer: VirtualTimer | undefined): void {
  if (timer !== undefined) timer.run = undefined;
}

/** @returns a function that restores the properties. */
function replace(target: object, properties: object): () => void {
  const originals = Object.keys(properties).map((name) => [name, Reflect.get(target, name)]);
  Object.assign(target, properties);
  return () => Object.assign(target, Object.fromEntries(originals));
}

export class VirtualTime {
  nowMs = 0;
  /** A binary heap. */
  readonly #timers: VirtualTimer[] = [];
  #sequence = 0;

  /** @returns a function that restores the real time. */
  install(random: Prng): () => void {
    const start = (run: () => void, delayMs: number) => this.after(Math.max(1, delayMs), run);
    const now = (): number => this.nowMs;
    const restorers = [
      replace(realTime, {
        start,
        stop,
        nowMs: now,
        wallMs: now,
        afterTurn: (run: () => void) => this.after(0, run),
      }),
      replace(globalThis, {
        setTimeout: start,
        clearTimeout: stop,
        setInterval: (run: () => void, intervalMs: number) => this.every(intervalMs, run),
        clearInterval: stop,
      }),
      replace(performance, { now }),
      replace(Math, { random: () => random.bits32() / 2 ** 32 }),
    ];

    return () => {
      for (const restore of restorers) restore();
    };
  }

  after(delayMs: number, run: () => void): VirtualTimer {
    return this.at(this.nowMs + delayMs, run);
  }

  at(dueMs: number, run: () => void): VirtualTimer {
    const timer = new VirtualTimer(dueMs, this.#sequence++, run);
    const timers = this.#timers;

    let index = timers.length;
    while (index > 0) {
      const parent = timers[(index - 1) >> 1] as VirtualTimer;
      if (!isBefore(timer, parent)) break;
      timers[index] = parent;
      index = (index - 1) >> 1;
    }
    timers[index] = timer;
    return timer;
  }

  every(intervalMs: number, run: () => void): VirtualTimer {
    const handle = new VirtualTimer(0, 0, run);
    const repeat = (): void => {
      if (handle.run === undefined) return;
      this.after(intervalMs, repeat);
      run();
    };
    this.after(intervalMs, repeat);
    return handle;
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.after(delayMs, resolve));
  }

  /** Runs the timers of this period. All promises settle between two of them. */
  pass(durationMs: number): Promise<void> {
    const endMs = this.nowMs + durationMs;

    return new Promise((resolve, reject) => {
      // A tick that a microtask requests runs after all other microtasks.
      const requestStep = (): void => nextTick(step);
      const settled = Promise.resolve();
      const step = (): void => {
        try {
          if (this.#runNext(endMs)) void settled.then(requestStep);
          else resolve();
        } catch (error) {
          reject(error);
        }
      };
      void settled.then(requestStep);
    });
  }

  /** @returns false if no timer is due until then. */
  #runNext(endMs: number): boolean {
    while ((this.#timers[0]?.dueMs ?? Number.POSITIVE_INFINITY) <= endMs) {
      const { dueMs, run } = this.#takeFirst();
      if (run === undefined) continue;

      // A program that blocks the event loop has advanced the clock.
      this.nowMs = Math.max(this.nowMs, dueMs);
      run();
      return true;
    }

    this.nowMs = Math.max(this.nowMs, endMs);
    return false;
  }

  #takeFirst(): VirtualTimer {
    const timers = this.#timers;
    const first = timers[0] as VirtualTimer;
    const last = timers.pop() as VirtualTimer;
    if (last === first) return first;

    let index = 0;
    for (let child = 1; child < timers.length; child = 2 * index + 1) {
      const right = timers[child + 1];
      if (right !== undefined && isBefore(right, timers[child] as VirtualTimer)) child++;

      const earliest = timers[child] as VirtualTimer;
      if (!isBefore(earliest, last)) break;
      timers[index] = earliest;
      index = child;
    }
    timers[index] = last;
    return first;
  }
}

// Sends periodic progress messages to the idle watchers that asked for them.

import type { Random } from "../../base/ports.ts";
import { Pace, type Watcher, type WatchStream } from "./stream.ts";

export interface ProgressOptions {
  readonly random: Random;
  /** Requests a call of `turn()` soon, and of `tick()` in the next tick. */
  readonly wake: () => void;
  /** Interval of progress messages to an idle watcher; each stream adds up to a tenth. */
  readonly progressTicks: number;
}

export class ProgressNotifier {
  readonly #options: ProgressOptions;
  /** Streams with watchers that want progress messages. */
  readonly #streams = new Set<WatchStream>();
  #ticks = 0;
  #nextTick = Number.POSITIVE_INFINITY;

  constructor(options: ProgressOptions) {
    this.#options = options;
  }

  add(watcher: Watcher): void {
    const { stream } = watcher;
    const { random, progressTicks, wake } = this.#options;
    stream.progressWatchers.add(watcher);
    if (this.#streams.has(stream)) return;

    if (this.#streams.size === 0) wake();
    this.#streams.add(stream);
    const jitter = random.integer(Math.floor(progressTicks / 10) + 1);
    stream.nextProgressTick = this.#ticks + progressTicks + jitter;
    this.#nextTick = Math.min(this.#nextTick, stream.nextProgressTick);
  }

  delete(watcher: Watcher): void {
    const { stream } = watcher;
    const wasKnown = stream.progressWatchers.delete(watcher);
    if (wasKnown && stream.progressWatchers.size === 0) this.#streams.delete(stream);
  }

  /**
   * @param revision up to which all live watchers have received their events.
   * @returns whether any watcher wants progress messages.
   */
  tick(revision: number): boolean {
    this.#ticks++;
    if (this.#ticks >= this.#nextTick) this.#sendDue(revision);
    return this.#streams.size > 0;
  }

  #sendDue(revision: number): void {
    this.#nextTick = Number.POSITIVE_INFINITY;
    for (const stream of this.#streams) {
      if (stream.nextProgressTick <= this.#ticks) {
        stream.nextProgressTick += this.#options.progressTicks;
        notify(stream, revision);
      }
      this.#nextTick = Math.min(this.#nextTick, stream.nextProgressTick);
    }
  }
}

function notify(stream: WatchStream, revision: number): void {
  for (const watcher of stream.progressWatchers) {
    if (stream.stalled) return;
    const idle = !watcher.hasSentEvent;
    watcher.hasSentEvent = false;
    if (!idle || watcher.pace !== Pace.live || watcher.next > revision + 1) continue;
    if (!stream.sink.onProgress(watcher.id, revision)) stream.stalled = true;
  }
}

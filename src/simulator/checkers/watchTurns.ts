// The watchers of a stream take turns: while one is behind and does not advance, the others fill
// the stream with their backlogs only a limited number of times.
import type { MemberId } from "../../base/brand.ts";
import { Pace, type Watcher, type WatcherId } from "../../state/watch/stream.ts";
import type { World } from "../world.ts";
import { check } from "./violation.ts";

/**
 * A watcher passes through the queue at most twice: to try the index, and to read the history. Each
 * watcher in it may be overtaken by all others, and each turn may follow a message sent out of
 * turn.
 */
const computeFillsMax = (watchers: number): number => 2 * watchers * watchers * 2;

/** Observes one stream on the member's side. */
export class WatchTurns {
  readonly #member: MemberId;
  readonly #sites: World["sites"];
  /** How often others have filled the stream since the watcher reached `next`. */
  readonly #waits = new Map<WatcherId, { readonly next: number; readonly fills: number }>();
  #watchersMax = 0;

  constructor(member: MemberId, sites: World["sites"]) {
    this.#member = member;
    this.#sites = sites;
  }

  /** The stream accepts nothing more after a message for this watcher. */
  onFilled(id: WatcherId, watchers: ReadonlyMap<WatcherId, Watcher>): void {
    if (watchers.get(id)?.pace !== Pace.behind) return;

    this.#watchersMax = Math.max(this.#watchersMax, watchers.size);
    for (const { id: other, pace, next } of watchers.values()) {
      if (other === id || pace === Pace.live) continue;

      const wait = this.#waits.get(other);
      const fills = wait?.next === next ? wait.fills + 1 : 1;
      this.#waits.set(other, { next, fills });
      this.#sites.count("watch.turnAwaited");
      check(
        fills <= computeFillsMax(this.#watchersMax),
        "watches",
        () =>
          `m${this.#member} lets watcher ${other} wait while others fill its stream ${fills} times`,
      );
    }
  }
}

// A queue of reads that take several steps. They run one after the other, so that at most one holds
// partial results, and clients take turns by the number of keys that their reads visit. Those that
// belong to writes alternate with the others.
import { type ClientBacklog, FairQueue } from "../../base/collections/fairQueue.ts";
import { defaultReadBounds } from "../../state/read/readBounds.ts";
import { clientOf } from "../requester.ts";
import type { ReadCompletion } from "../service.ts";

/** Reads of up to this many keys have a queue of their own, so they never wait for larger ones. */
const moderateKeysMax = 16_384;
/** The cost of a read whose size is unknown, and the most that any read costs. */
const keysCostMax = 64 * moderateKeysMax;
const quantumKeys = 4_096;

const estimateCost = ({ keysToVisit = keysCostMax }: ReadCompletion): number =>
  Math.max(1, Math.min(keysToVisit, keysCostMax));

export const isModerate = (read: ReadCompletion): boolean => estimateCost(read) <= moderateKeysMax;

/**
 * Whether a write has few enough keys to be answered at once, and only its bytes or the disk
 * prevented that.
 */
export const isShortWrite = (read: ReadCompletion): boolean =>
  read.isWrite === true && estimateCost(read) <= defaultReadBounds.singleStepKeysMax;

export class LongReads {
  readonly #waiting = new FairQueue<ReadCompletion>(quantumKeys, estimateCost);
  readonly #waitingWrites = new FairQueue<ReadCompletion>(quantumKeys, estimateCost);
  #wasWrite = false;
  #running: ReadCompletion | undefined;

  get isEmpty(): boolean {
    return this.#running === undefined && this.#waiting.length + this.#waitingWrites.length === 0;
  }

  /** The read that has started and not finished. */
  get running(): ReadCompletion | undefined {
    return this.#running;
  }

  backlogs(): readonly ClientBacklog[] {
    return [...this.#waiting.backlogs(), ...this.#waitingWrites.backlogs()];
  }

  add(read: ReadCompletion): void {
    const queue = read.isWrite === true ? this.#waitingWrites : this.#waiting;
    queue.push(clientOf(read), read);
  }

  /**
   * Runs one step, after dropping the reads that their clients have abandoned.
   * @param step returns whether the read has more to do.
   */
  step(step: (read: ReadCompletion) => boolean): void {
    for (;;) {
      const read = this.#running ?? this.#next();
      if (read === undefined) return;
      const isAbandoned = read.call?.cancelled === true;
      this.#running = step(read) ? read : undefined;
      if (!isAbandoned || this.#running !== undefined) return;
    }
  }

  removeAll(): readonly ReadCompletion[] {
    const running = this.#running === undefined ? [] : [this.#running];
    this.#running = undefined;
    return running.concat(
      this.#waiting.removeWhile(() => true),
      this.#waitingWrites.removeWhile(() => true),
    );
  }

  #next(): ReadCompletion | undefined {
    const read = this.#wasWrite
      ? (this.#waiting.shift() ?? this.#waitingWrites.shift())
      : (this.#waitingWrites.shift() ?? this.#waiting.shift());
    this.#wasWrite = read?.isWrite === true;
    return read;
  }
}

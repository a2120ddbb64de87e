// The callers in one queue, in the order of their create revisions. The queue is read once and then
// updated by a watcher. A waiting call is notified only when it becomes the first, so it costs the
// same in a queue of two and of a hundred thousand.
import { toLatin1 } from "../../base/bytes.ts";

/**
 * One key of the queue. A later key has a higher create revision, so new keys are added at the end.
 */
interface QueueNode {
  readonly key: string;
  readonly createRevision: number;
  before: QueueNode | undefined;
  behind: QueueNode | undefined;
}

/**
 * - `first`: the key is the first in the queue
 * - `waits`: there are other keys before it
 * - `later`: the view does not contain its revision yet
 * - `gone`: the key was deleted
 */
export type QueueStanding = "first" | "waits" | "later" | "gone";

export class QueueView<Waiter> {
  readonly #spots = new Map<string, QueueNode>();
  /** Waiting calls, by key. */
  readonly #waiters = new Map<string, Set<Waiter>>();
  readonly #onResult: (waiter: Waiter) => void;
  #last: QueueNode | undefined;
  #heard: number;

  /**
   * @param heard the revision of the state whose keys are added first.
   * @param onResult called when the waiter's key was added, became the first or was deleted.
   */
  constructor(heard: number, onResult: (waiter: Waiter) => void) {
    this.#heard = heard;
    this.#onResult = onResult;
  }

  /** Whether no call waits in this queue. */
  get isIdle(): boolean {
    return this.#waiters.size === 0;
  }

  get waiters(): readonly Waiter[] {
    return [...this.#waiters.values()].flatMap((waiters) => [...waiters]);
  }

  /** Number of keys in the queue. */
  get length(): number {
    return this.#spots.size;
  }

  /** Adds a key that was put or read. Call it in the order of revisions. */
  add(key: Uint8Array, createRevision: number): void {
    const text = toLatin1(key);
    const known = this.#spots.get(text);
    // A key that is put again without a delete keeps its place.
    if (known?.createRevision === createRevision) return;
    if (known !== undefined) this.#unlink(known);
    const spot = { key: text, createRevision, before: this.#last, behind: undefined };
    if (this.#last !== undefined) this.#last.behind = spot;
    this.#last = spot;
    this.#spots.set(text, spot);
    this.#tell(text);
  }

  remove(key: Uint8Array): void {
    const spot = this.#spots.get(toLatin1(key));
    if (spot !== undefined) this.#unlink(spot);
  }

  /** Called when all events up to `revision` were received. */
  heardUpTo(revision: number): void {
    this.#heard = Math.max(this.#heard, revision);
  }

  standing({ key, createRevision }: { key: Uint8Array; createRevision: number }): QueueStanding {
    const spot = this.#spots.get(toLatin1(key));
    if (spot?.createRevision === createRevision) {
      return spot.before === undefined ? "first" : "waits";
    }
    return this.#heard >= createRevision ? "gone" : "later";
  }

  join(key: Uint8Array, waiter: Waiter): void {
    const text = toLatin1(key);
    const waiters = this.#waiters.get(text);
    if (waiters === undefined) this.#waiters.set(text, new Set([waiter]));
    else waiters.add(waiter);
  }

  leave(key: Uint8Array, waiter: Waiter): void {
    const text = toLatin1(key);
    const waiters = this.#waiters.get(text);
    if (waiters?.delete(waiter) && waiters.size === 0) this.#waiters.delete(text);
  }

  #unlink(spot: QueueNode): void {
    const { key, before, behind } = spot;
    this.#spots.delete(key);
    if (before !== undefined) before.behind = behind;
    if (behind === undefined) this.#last = before;
    else behind.before = before;
    this.#tell(key);
    if (before === undefined && behind !== undefined) this.#tell(behind.key);
  }

  #tell(key: string): void {
    for (const waiter of this.#waiters.get(key) ?? []) this.#onResult(waiter);
  }
}

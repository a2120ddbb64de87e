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
  next: QueueNode | undefined;
}

/**
 * - `first`: the key is the first in the queue
 * - `waits`: there are other keys before it
 * - `later`: the view does not contain its revision yet
 * - `deleted`: the key was deleted
 */
export type QueuePosition = "first" | "waits" | "later" | "deleted";

export class QueueView<Waiter> {
  readonly #nodes = new Map<string, QueueNode>();
  /** Waiting calls, by key. */
  readonly #waiters = new Map<string, Set<Waiter>>();
  readonly #onResult: (waiter: Waiter) => void;
  #last: QueueNode | undefined;
  #seenRevision: number;

  /**
   * @param seenRevision the revision of the state whose keys are added first.
   * @param onResult called when the waiter's key was added, became the first or was deleted.
   */
  constructor(seenRevision: number, onResult: (waiter: Waiter) => void) {
    this.#seenRevision = seenRevision;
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
    return this.#nodes.size;
  }

  /** Adds a key that was put or read. Call it in the order of revisions. */
  add(key: Uint8Array, createRevision: number): void {
    const text = toLatin1(key);
    const known = this.#nodes.get(text);
    // A key that is put again without a delete keeps its place.
    if (known?.createRevision === createRevision) return;
    if (known !== undefined) this.#unlink(known);

    const node = { key: text, createRevision, before: this.#last, next: undefined };
    if (this.#last !== undefined) this.#last.next = node;
    this.#last = node;
    this.#nodes.set(text, node);
    this.#notify(text);
  }

  remove(key: Uint8Array): void {
    const node = this.#nodes.get(toLatin1(key));
    if (node !== undefined) this.#unlink(node);
  }

  /** Called when all events up to `revision` were received. */
  advanceTo(revision: number): void {
    this.#seenRevision = Math.max(this.#seenRevision, revision);
  }

  findPosition({
    key,
    createRevision,
  }: {
    key: Uint8Array;
    createRevision: number;
  }): QueuePosition {
    const node = this.#nodes.get(toLatin1(key));
    if (node?.createRevision === createRevision) {
      return node.before === undefined ? "first" : "waits";
    }
    return this.#seenRevision >= createRevision ? "deleted" : "later";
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

  #unlink(node: QueueNode): void {
    const { key, before, next } = node;
    this.#nodes.delete(key);
    if (before !== undefined) before.next = next;
    if (next === undefined) this.#last = before;
    else next.before = before;

    this.#notify(key);
    if (before === undefined && next !== undefined) this.#notify(next.key);
  }

  #notify(key: string): void {
    for (const waiter of this.#waiters.get(key) ?? []) this.#onResult(waiter);
  }
}

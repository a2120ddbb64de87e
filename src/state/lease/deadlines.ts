// The end of each lease by the leader's clock. A renewal only changes the end; the heap is
// corrected when the old end is reached. A keep-alive therefore costs one look-up, however many
// leases there are.
import type { LeaseId } from "../../base/brand.ts";

interface Slot {
  readonly id: LeaseId;
  /** The time by which `takeDue` selects the lease: its end, less `earlyMs`. */
  endMs: number;
  earlyMs: number;
  /** Sort key of the heap; never later than `endMs`. */
  heapKeyMs: number;
  /** Index in the heap; `taken` after the lease was reported as due. */
  heapIndex: number;
}

const taken = -1;

export class Deadlines {
  readonly #slots = new Map<LeaseId, Slot>();
  readonly #heap: Slot[] = [];

  get count(): number {
    return this.#slots.size;
  }

  endMs(id: LeaseId): number | undefined {
    const slot = this.#slots.get(id);
    return slot && slot.endMs + slot.earlyMs;
  }

  /**
   * Sets the end of a known or new lease. A lease that `takeDue` has returned stays out of the heap
   * until `reinsert`.
   * @param earlyMs how long before its end the lease counts as due.
   */
  set(id: LeaseId, reportedEndMs: number, earlyMs = 0): void {
    const endMs = reportedEndMs - earlyMs;
    const slot = this.#slots.get(id);
    if (slot === undefined) {
      const added = { id, endMs, earlyMs, heapKeyMs: endMs, heapIndex: taken };
      this.#slots.set(id, added);
      this.#push(added);
      return;
    }

    slot.endMs = endMs;
    slot.earlyMs = earlyMs;
    if (slot.heapIndex === taken || endMs >= slot.heapKeyMs) return;
    slot.heapKeyMs = endMs;
    this.#siftUp(slot);
  }

  remove(id: LeaseId): void {
    const slot = this.#slots.get(id);
    if (slot === undefined) return;
    this.#slots.delete(id);
    if (slot.heapIndex !== taken) this.#removeFromHeap(slot);
  }

  /**
   * Removes leases from the heap whose end has come, and returns them, earliest first. Each is
   * reported once, until `reinsert`.
   * @param countMax further leases stay for the next call.
   */
  takeDue(nowMs: number, countMax: number): LeaseId[] {
    const due: LeaseId[] = [];
    for (let first = this.#heap[0]; first !== undefined; first = this.#heap[0]) {
      if (first.heapKeyMs > nowMs || due.length >= countMax) break;
      if (first.endMs > first.heapKeyMs) {
        first.heapKeyMs = first.endMs;
        this.#siftDown(first);
      } else {
        this.#removeFromHeap(first);
        due.push(first.id);
      }
    }
    return due;
  }

  /** Lets `takeDue` return a lease again if it was not revoked. An unknown lease is ignored. */
  reinsert(id: LeaseId): void {
    const slot = this.#slots.get(id);
    if (slot === undefined || slot.heapIndex !== taken) return;
    slot.heapKeyMs = slot.endMs;
    this.#push(slot);
  }

  #push(slot: Slot): void {
    slot.heapIndex = this.#heap.length;
    this.#heap.push(slot);
    this.#siftUp(slot);
  }

  #removeFromHeap(slot: Slot): void {
    const { heapIndex: place } = slot;
    slot.heapIndex = taken;
    const last = this.#heap.pop();
    if (last === undefined || last === slot) return;

    last.heapIndex = place;
    this.#heap[place] = last;
    this.#siftUp(last);
    this.#siftDown(last);
  }

  #siftUp(slot: Slot): void {
    while (slot.heapIndex > 0) {
      const parent = this.#heap[(slot.heapIndex - 1) >> 1];
      if (parent === undefined || parent.heapKeyMs <= slot.heapKeyMs) return;
      this.#swap(parent, slot);
    }
  }

  #siftDown(slot: Slot): void {
    for (;;) {
      const left = this.#heap[2 * slot.heapIndex + 1];
      const right = this.#heap[2 * slot.heapIndex + 2];
      if (left === undefined) return;

      const child = right !== undefined && right.heapKeyMs < left.heapKeyMs ? right : left;
      if (child.heapKeyMs >= slot.heapKeyMs) return;
      this.#swap(slot, child);
    }
  }

  #swap(upper: Slot, lower: Slot): void {
    const { heapIndex: place } = upper;
    upper.heapIndex = lower.heapIndex;
    lower.heapIndex = place;
    this.#heap[upper.heapIndex] = upper;
    this.#heap[lower.heapIndex] = lower;
  }
}

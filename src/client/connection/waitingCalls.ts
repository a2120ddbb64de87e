// Calls that no member can accept yet, because none is connected or the best one has too many open
// calls.
import { copyBytes } from "../../base/bytes.ts";
import { ProcessHold } from "../platform.ts";
import type { PendingCall, UnsentCall } from "./memberConnection.ts";

interface Waiting extends UnsentCall {
  /** The value of `#rejections` when the call was added. */
  readonly rejections: number;
}

export class WaitingCalls {
  /** The calls by ID, oldest first. */
  readonly #calls = new Map<number, Waiting>();
  /** These precede `#calls`. They are kept apart, because that may be too long to be rebuilt. */
  #returned = new Map<number, Waiting>();
  #isReturnedSorted = true;
  readonly #hold = new ProcessHold();
  #rejections = 0;
  /** For each connection, the number of its last rejection. */
  readonly #rejected = new Map<string, number>();

  get count(): number {
    return this.#returned.size + this.#calls.size;
  }

  add(call: PendingCall, message: Uint8Array): void {
    this.#calls.set(call.id, { call, message: copyBytes(message), rejections: this.#rejections });
    this.#hold.set(true);
  }

  /** Adds calls that precede those that were never sent. It takes ownership of their messages. */
  prepend(calls: readonly UnsentCall[]): void {
    for (const one of calls) {
      this.#returned.set(one.call.id, { ...one, rejections: this.#rejections });
      this.#isReturnedSorted = false;
    }
    this.#hold.set(this.count > 0);
  }

  /** Refused calls return one at a time, and in any order. IDs begin again after 32 bits. */
  #sortReturned(): void {
    this.#returned = new Map([...this.#returned].sort(([a], [b]) => (a - b) | 0));
    this.#isReturnedSorted = true;
  }

  delete(id: number): void {
    if (!this.#calls.delete(id)) this.#returned.delete(id);
    this.#hold.set(this.count > 0);
  }

  takeFirst(): Waiting | undefined {
    if (!this.#isReturnedSorted) this.#sortReturned();
    const [first] = (this.#returned.size > 0 ? this.#returned : this.#calls).values();
    if (first !== undefined) this.delete(first.call.id);
    return first;
  }

  *calls(): Generator<PendingCall, void> {
    for (const { call } of this.#returned.values()) yield call;
    for (const { call } of this.#calls.values()) yield call;
  }

  /** Called when a connection could not be opened. */
  onRejected(key: string): void {
    this.#rejections++;
    this.#rejected.set(key, this.#rejections);
  }

  onOpened(key: string): void {
    this.#rejected.delete(key);
  }

  /**
   * Removes and returns the calls during whose wait all these connections failed, since further
   * attempts are unlikely to help.
   */
  takeRejectedByAll(keys: readonly string[]): readonly Waiting[] {
    const since = Math.min(...keys.map((key) => this.#rejected.get(key) ?? 0));
    return this.take((waiting) => waiting.rejections < since || keys.length === 0);
  }

  /** Removes and returns the selected calls, or all. */
  take(isWanted: (waiting: Waiting) => boolean = () => true): readonly Waiting[] {
    const taken = [...this.#returned.values(), ...this.#calls.values()].filter(isWanted);
    for (const { call } of taken) this.delete(call.id);
    return taken;
  }
}

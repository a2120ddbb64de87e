// Calls that no member can accept yet, because none is connected or the best one has too many open
// calls.
import { copyBytes } from "../../base/bytes.ts";
import { ProcessHold } from "../platform.ts";
import type { PendingCall } from "./memberConnection.ts";

interface Waiting {
  readonly call: PendingCall;
  readonly message: Uint8Array;
  /** The value of `#rejections` when the call was added. */
  readonly rejections: number;
}

export class WaitingCalls {
  /** The calls by ID, oldest first. */
  readonly #calls = new Map<number, Waiting>();
  readonly #hold = new ProcessHold();
  #rejections = 0;
  /** For each connection, the number of its last rejection. */
  readonly #rejected = new Map<string, number>();

  get count(): number {
    return this.#calls.size;
  }

  add(call: PendingCall, message: Uint8Array): void {
    this.#calls.set(call.id, { call, message: copyBytes(message), rejections: this.#rejections });
    this.#hold.set(true);
  }

  delete(id: number): void {
    this.#calls.delete(id);
    this.#hold.set(this.count > 0);
  }

  takeFirst(): Waiting | undefined {
    const [first] = this.#calls.values();
    if (first !== undefined) this.delete(first.call.id);
    return first;
  }

  *calls(): Generator<PendingCall, void> {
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
    const taken = [...this.#calls.values()].filter(isWanted);
    for (const { call } of taken) this.delete(call.id);
    return taken;
  }
}

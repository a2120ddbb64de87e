// A client's record of the sessions on which it has given up a write. A member keeps the order
// within a session, so they only have to be fenced before the client writes on another one.
import type { Fence } from "./fence.ts";

export class GivenUpWrites {
  /** The fence that each session needs, by its name. */
  readonly #fences = new Map<string, Fence>();

  get isEmpty(): boolean {
    return this.#fences.size === 0;
  }

  /** Called when a write ends with an unknown outcome, before its caller learns that. */
  add(fence: Fence): void {
    this.#fences.set(fence.session, fence);
  }

  /** The fences that must complete before a write may be sent on this session. */
  fencesBefore(session: string): readonly Fence[] {
    return [...this.#fences.values()].filter((fence) => fence.session !== session);
  }

  /** A write that was given up while the fence was in progress needs a further one. */
  onFenced(fence: Fence): void {
    if (this.#fences.get(fence.session) === fence) this.#fences.delete(fence.session);
  }
}

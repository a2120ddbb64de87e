// A client's record of the sessions on which it has given up a write. A member keeps the order
// within a session, so they only have to be fenced before the client writes on another one.
import type { Fence } from "./fence.ts";

/** A fence covers its session's writes up to this `count` of the record. */
export interface CountedFence extends Fence {
  readonly count: number;
}

interface Session {
  /** It covers all writes that were given up on the session. */
  fence: CountedFence;
  /** The session's writes up to this count have been fenced. */
  fencedCount: number;
}

export class GivenUpWrites {
  readonly #sessions = new Map<string, Session>();
  #count = 0;

  get isEmpty(): boolean {
    return this.#sessions.size === 0;
  }

  /** The number of writes that have been given up so far. */
  get count(): number {
    return this.#count;
  }

  /** Called when a write ends with an unknown outcome, before its caller learns that. */
  add(fence: Fence): void {
    const fencedCount = this.#sessions.get(fence.session)?.fencedCount ?? this.#count;
    this.#count++;
    this.#sessions.set(fence.session, { fence: { ...fence, count: this.#count }, fencedCount });
  }

  /**
   * The fences that must complete before a write may be sent on this session.
   * @param count its value when the write began.
   */
  fencesBefore(session: string, count = this.#count): readonly CountedFence[] {
    return [...this.#sessions.values()]
      .filter(({ fence, fencedCount }) => fence.session !== session && fencedCount < count)
      .map(({ fence }) => fence);
  }

  /** A write that was given up while the fence was in progress needs a further one. */
  onFenced(...fences: readonly CountedFence[]): void {
    for (const fence of fences) {
      const session = this.#sessions.get(fence.session);
      if (session?.fence === fence) this.#sessions.delete(fence.session);
      else if (session) session.fencedCount = Math.max(session.fencedCount, fence.count);
    }
  }
}

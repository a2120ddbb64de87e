// The clients' connections that a fence can name (src/docs/internals/write-order.md).
//
// A fence says that a client has given up writes on a session. If the member has not read their
// cancellations, it cannot tell which ones, and more may be on their way. It then *suspends* the
// session: it cancels the writes in progress, and holds further ones until the client has responded
// to a request. That response follows all earlier cancellations on the connection.
import type { Fence } from "../../protocol/ordering/fence.ts";

/** What a protocol does for its session. */
export interface SessionOwner {
  /** Cancels the writes that have started, and fails them with an unknown outcome. */
  cancelWrites(): void;
  /** Asks the client for a response, and calls `NamedSession.onConfirmed` for each. */
  requestConfirmation(): void;
  /** Starts the held writes that were not cancelled. */
  releaseWrites(): void;
}

export class NamedSessions {
  /** The number of fences and snapshots so far. Any of them may concern an unnamed session. */
  eventCount = 0;
  readonly #sessions = new Map<string, NamedSession>();

  /**
   * @param eventCountAtOpen the value of `eventCount` before the client could send anything.
   */
  add(name: string, owner: SessionOwner, eventCountAtOpen: number): NamedSession {
    const session = new NamedSession(owner, () => {
      if (this.#sessions.get(name) === session) this.#sessions.delete(name);
    });
    this.#sessions.set(name, session);

    // The name may have been delayed together with the write that a fence was for.
    if (this.eventCount > eventCountAtOpen) session.suspend();
    return session;
  }

  onFence({ session: name, cancelCount }: Fence): void {
    this.eventCount++;
    const session = this.#sessions.get(name);
    if (session !== undefined && session.cancelCount < cancelCount) session.suspend();
  }

  /** A snapshot may hide a fence for any session. */
  onSnapshot(): void {
    this.eventCount++;
    for (const session of [...this.#sessions.values()]) session.suspend();
  }
}

export class NamedSession {
  /** The number of cancellations that the owner has read. It may count fewer, but never more. */
  cancelCount = 0;
  readonly close: () => void;
  readonly #owner: SessionOwner;
  #unconfirmedCount = 0;

  constructor(owner: SessionOwner, close: () => void) {
    this.#owner = owner;
    this.close = close;
  }

  /** Whether the owner must hold new writes. */
  get isSuspended(): boolean {
    return this.#unconfirmedCount > 0;
  }

  suspend(): void {
    this.#unconfirmedCount++;
    this.#owner.cancelWrites();
    // A response to an earlier request could precede the cancellations that this fence is for.
    if (this.#unconfirmedCount === 1) this.#owner.requestConfirmation();
  }

  onConfirmed(): void {
    if (!this.isSuspended) return;

    // One further request covers all fences that have arrived since the last one was sent.
    this.#unconfirmedCount = Math.min(1, this.#unconfirmedCount - 1);
    if (this.isSuspended) this.#owner.requestConfirmation();
    else this.#owner.releaseWrites();
  }
}

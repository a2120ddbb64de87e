// The part of a session that fences act on; see member/ordering/namedSessions.ts. Unlike
// `SessionWrites`, it does no work for a write unless the session is suspended.
import { copyBytes } from "../../base/bytes.ts";
import type {
  NamedSession,
  NamedSessions,
  SessionOwner,
} from "../../member/ordering/namedSessions.ts";

interface SessionOrderHooks extends Pick<SessionOwner, "requestConfirmation"> {
  /** Cancels and fails the open writes, except for those that `isHeld` selects. */
  cancelWrites(isHeld: (id: number) => boolean): void;
}

export class SessionOrder implements SessionOwner {
  readonly #sessions: NamedSessions;
  readonly #eventCountAtOpen: number;
  readonly #hooks: SessionOrderHooks;
  /** The functions that start the held writes, by call and in the order of arrival. */
  #held: Map<number, () => void> | undefined;
  #session: NamedSession | undefined;
  #cancelCount = 0;

  constructor(sessions: NamedSessions, eventCountAtOpen: number, hooks: SessionOrderHooks) {
    this.#sessions = sessions;
    this.#eventCountAtOpen = eventCountAtOpen;
    this.#hooks = hooks;
  }

  get isSuspended(): boolean {
    return this.#session?.isSuspended === true;
  }

  /** The first header names the session, and each further one is a confirmation. */
  onName(name: string): void {
    if (this.#session !== undefined) {
      this.#session.onConfirmed();
      return;
    }

    this.#session = this.#sessions.add(name, this, this.#eventCountAtOpen);
    this.#session.cancelCount = this.#cancelCount;
  }

  /** Called for each cancellation that the client has sent. */
  onCancel(id: number): void {
    this.#cancelCount++;
    if (this.#session !== undefined) this.#session.cancelCount = this.#cancelCount;
    this.#held?.delete(id);
  }

  hold(id: number, message: Uint8Array, start: (message: Uint8Array) => void): void {
    const kept = copyBytes(message);
    this.#held ??= new Map();
    this.#held.set(id, () => start(kept));
  }

  cancelWrites(): void {
    this.#hooks.cancelWrites((id) => this.#held?.has(id) === true);
  }

  requestConfirmation(): void {
    this.#hooks.requestConfirmation();
  }

  releaseWrites(): void {
    const held = this.#held;
    this.#held = undefined;
    for (const start of held?.values() ?? []) start();
  }

  close(): void {
    this.#session?.close();
    this.#held = undefined;
  }
}

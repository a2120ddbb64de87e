// The writes of one named session, for a protocol that does not track its own calls by kind. See
// member/ordering/namedSessions.ts.
import { type EtcdError, errTimeoutLeaderFail } from "../base/errors.ts";
import type {
  NamedSession,
  NamedSessions,
  SessionOwner,
} from "../member/ordering/namedSessions.ts";
import type { StreamedParts, UnaryCall, UnaryMethod } from "./call.ts";
import { ForwardingCall } from "./callWrappers.ts";

export class SessionWrites implements SessionOwner {
  readonly requestConfirmation: () => void;
  readonly #sessions: NamedSessions;
  readonly #eventCountAtOpen: number;
  /** It exists from the first write on. */
  #named: Named | undefined;

  /** Create it when the connection opens. */
  constructor(sessions: NamedSessions, requestConfirmation: () => void) {
    this.#sessions = sessions;
    this.#eventCountAtOpen = sessions.eventCount;
    this.requestConfirmation = requestConfirmation;
  }

  get session(): NamedSession | undefined {
    return this.#named?.session;
  }

  /** Runs a write that carries this name, or holds it while the session is suspended. */
  run(name: string, method: UnaryMethod, call: UnaryCall, message: Uint8Array): void {
    this.#named ??= {
      name,
      session: this.#sessions.add(name, this, this.#eventCountAtOpen),
      started: new Set(),
      held: new Map(),
    };

    const { name: firstName, session, started, held } = this.#named;
    if (name !== firstName) {
      // A proxy has combined the calls of several clients, so this connection orders nothing.
      method(call, message);
    } else if (session.isSuspended) {
      const kept = Buffer.from(message);
      held.set(call, () => this.run(name, method, call, kept));
      call.onCancel(() => held.delete(call));
    } else {
      method(new StartedWrite(call, started), message);
    }
  }

  cancelWrites(): void {
    for (const write of [...(this.#named?.started ?? [])]) write.abort();
  }

  releaseWrites(): void {
    const held = this.#named?.held;
    if (held === undefined) return;

    for (const [call, start] of [...held]) {
      held.delete(call);
      if (!call.cancelled) start();
    }
  }
}

interface Named {
  readonly name: string;
  readonly session: NamedSession;
  readonly started: Set<StartedWrite>;
  /** The held writes in their order of arrival, with the functions that start them. */
  readonly held: Map<UnaryCall, () => void>;
}

/** A call that is in `started` until it ends, and that the member can cancel. */
class StartedWrite extends ForwardingCall {
  readonly #started: Set<StartedWrite>;
  #onCancel: (() => void) | undefined;
  #isAborted = false;

  constructor(call: UnaryCall, started: Set<StartedWrite>) {
    super(call);
    this.#started = started;
    started.add(this);
    call.onCancel(() => {
      if (started.delete(this)) this.#onCancel?.();
    });
  }

  override get cancelled(): boolean {
    return this.#isAborted || this.call.cancelled;
  }

  override onCancel(listener: () => void): void {
    this.#onCancel = listener;
  }

  abort(): void {
    this.#isAborted = true;
    this.fail(errTimeoutLeaderFail);
    this.#onCancel?.();
  }

  override respond(message: Uint8Array): void {
    if (this.#started.delete(this)) super.respond(message);
  }

  override respondInParts(parts: readonly Uint8Array[], later?: StreamedParts): void {
    if (this.#started.delete(this)) super.respondInParts(parts, later);
    else later?.close();
  }

  override fail(error: EtcdError): void {
    if (this.#started.delete(this)) super.fail(error);
  }
}

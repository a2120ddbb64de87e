// The server for clients that send their calls in batches: threads of this process, and programs
// behind a WebSocket.

import type { MethodTable } from "../../api/call.ts";
import type { MemberId, Term } from "../../base/brand.ts";
import type { Clock } from "../../base/ports.ts";
import { NamedSessions } from "../../member/ordering/namedSessions.ts";
import type { LeaderChange } from "../../protocol/batch/callBatch.ts";
import { defaultSessionLimits, Session, type SessionHost, type SessionLimits } from "./session.ts";
import type { SessionPort } from "./sessionPort.ts";

export interface BatchServerOptions {
  /** Called when there is output, at least once between two flushes. */
  requestFlush(): void;
  /** Receives an error that is not a rejection, thrown by a method. */
  onInternalError(error: unknown): void;
  readonly clock?: Clock;
  /** Receives the sessions that fences can name. */
  readonly sessions?: NamedSessions;
  /** The member behind the server, for clients that do not know which member they have reached. */
  readonly self?: bigint;
  readonly limits?: Partial<SessionLimits>;
}

export class BatchServer {
  readonly #host: SessionHost;
  readonly #limits: SessionLimits;
  readonly #sessions = new Set<Session>();
  #methods: MethodTable | undefined;
  #leaderChange: LeaderChange;

  constructor(options: BatchServerOptions) {
    this.#limits = { ...defaultSessionLimits, ...options.limits };
    this.#host = {
      requestFlush: () => options.requestFlush(),
      onInternalError: (error) => options.onInternalError(error),
      onClosed: (session) => {
        this.#sessions.delete(session);
      },
      clock: options.clock ?? { nowMs: () => performance.now() },
      sessions: options.sessions ?? new NamedSessions(),
    };
    this.#leaderChange = { leader: 0n, term: 0, self: options.self ?? 0n };
  }

  /**
   * Adds a client. Its calls wait in the port until `serve`.
   * @param methods replaces the methods of `serve` for this client. Pass it only after `serve`.
   * @returns an object whose `notifyLeader` serves as a heartbeat while nothing else is sent.
   */
  attach(
    port: SessionPort,
    limits: SessionLimits = this.#limits,
    methods = this.#methods,
  ): { notifyLeader(): void } {
    const session = new Session(port, this.#host, limits);
    this.#sessions.add(session);
    if (methods !== undefined) session.open(methods, this.#leaderChange);
    return { notifyLeader: () => session.notifyLeader(this.#leaderChange) };
  }

  /** Starts to serve the calls of all clients. */
  serve(methods: MethodTable): void {
    this.#methods = methods;
    for (const session of this.#sessions) session.open(methods, this.#leaderChange);
  }

  /** Sends the leader's ID to all clients; 0 if it is unknown. */
  notifyLeader(leader: MemberId, term: Term): void {
    this.#leaderChange = { ...this.#leaderChange, leader, term };
    if (this.#methods === undefined) return;
    for (const session of this.#sessions) session.notifyLeader(this.#leaderChange);
  }

  /** Sends the responses of this turn, in one batch per client. */
  flush(): void {
    for (const session of this.#sessions) session.flush();
  }

  /** Makes the connected clients send their new calls elsewhere. */
  drain(): void {
    for (const session of this.#sessions) session.drain();
  }

  get hasOpenRequests(): boolean {
    return this.#sessions.values().some((session) => session.hasOpenRequests);
  }

  close(): void {
    for (const session of [...this.#sessions]) session.close();
  }
}

// Sends each call to the member that `MemberPool` chooses. If a member fails or is silent, reads are
// repeated elsewhere, writes fail with `maybeApplied`, and streams end with UNAVAILABLE. Calls wait
// while no member can accept them.

import {
  type EtcdError,
  errNoLeader,
  errRequestTooLarge,
  errTimeoutConnectionLost,
  errTimeoutLeaderFail,
} from "../../base/errors.ts";
import { CallError, callAborted, clientClosed, deadlineExceeded } from "../callError.ts";
import { afterTurn, quietTimer, realTime } from "../platform.ts";
import { onAbort } from "../signals.ts";
import type { BatchStream } from "./batchStream.ts";
import type { BatchChannelLimits } from "./channelLimits.ts";
import { publish } from "./decisions.ts";
import type {
  ConnectionHooks,
  MemberConnection,
  PendingCall,
  UnsentCall,
} from "./memberConnection.ts";
import { type Failover, MemberPool, type MemberPoolHooks } from "./memberPool.ts";
import { classifyCall, maySucceedElsewhere } from "./verdict.ts";
import { WaitingCalls } from "./waitingCalls.ts";
import { type InternalCaller, WriteOrder } from "./writeOrder.ts";

/** A shorter timeout can expire on a healthy member, so it does not cause a failover. */
const stalledMsMin = 500;
/** This long before such a timeout, the member is asked whether it keeps up. */
const inquiryMs = stalledMsMin / 2;

export interface DispatchOptions {
  /** Omitted if the channel only ever reaches the same members. */
  readonly failover?: Failover;
  /** Called once, by `close`. */
  onClose?(): void;
  /**
   * Called when a member is silent. Its connection stays open for the calls in progress.
   * @returns true if another connection to the same member is being opened.
   */
  onSilent?(key: string): boolean;
  /** The error of calls while there is no connection to any member. */
  connectionFailureReason?(): EtcdError;
  /** Adds what is known about the endpoints to the error of a call. */
  explain?(error: EtcdError): EtcdError;
}

type DispatcherOptions = DispatchOptions &
  Pick<ConnectionHooks, "paths"> &
  Pick<MemberPoolHooks, "onCheck"> &
  InternalCaller;

export class Dispatcher {
  /** The program's pending calls, and the total size of their requests. */
  callCount = 0;
  callBytes = 0;
  closed = false;
  readonly pool: MemberPool;
  readonly order = new WriteOrder({
    unary: (path, message, options) => this.#options.unary(path, message, options),
    send: (call, message) => this.#send(call, message),
    fail: (call, error) => this.#fail(call, error),
  });

  readonly #limits: BatchChannelLimits;
  readonly #options: DispatcherOptions;
  readonly #waiting = new WaitingCalls();

  #flushRequested = false;
  #deadlineTimer: { stop(): void } | undefined;
  #nextDeadlineMs = Number.POSITIVE_INFINITY;

  constructor(limits: BatchChannelLimits, options: DispatcherOptions) {
    this.#limits = limits;
    this.#options = options;
    this.pool = new MemberPool(limits.idleTimeoutMs, {
      failover: options.failover,
      onSilent: (key) => options.onSilent?.(key) ?? false,
      onCheck: options.onCheck,
      moveReads: (connection) => this.moveReads(connection),
      giveUp: (connection) => {
        const calls = connection.take(() => true);
        if (calls.length > 0) publish("give-up-calls", connection, `calls: ${calls.length}`);
        for (const call of calls) this.#fail(call, unknownOutcome(errTimeoutLeaderFail));
      },
    });
  }

  start(call: PendingCall, message: Uint8Array, signal: AbortSignal | undefined): void {
    if (!call.isInternal) {
      this.callCount++;
      this.callBytes += message.length;
    }
    if (signal !== undefined) {
      const onAborted = (): void => this.#abandon(call, callAborted(signal, call.attempts > 0));
      call.stopListening = onAbort(signal, onAborted);
    }

    const { timeoutMs, deadlineMs } = call;
    this.#armDeadline(timeoutMs < stalledMsMin ? deadlineMs : deadlineMs - inquiryMs);
    this.#send(call, message);
  }

  close(): void {
    this.closed = true;
    this.#options.onClose?.();
    this.#deadlineTimer?.stop();
    this.pool.close();
    const unsent = [...this.#waiting.take(), ...this.order.held.take()];
    for (const { call } of unsent) this.#fail(call, clientClosed());
  }

  onOpen(key: string): void {
    this.#waiting.onOpened(key);
    this.sendWaiting();
  }

  onResponse(call: PendingCall, response: Uint8Array): void {
    this.#release(call);
    call.resolve(response);
    this.sendWaiting();
  }

  /** These calls have had no effect, so they count as never sent. They precede the waiting ones. */
  onReturned(calls: readonly UnsentCall[]): void {
    for (const { call } of calls) {
      call.attempts--;
      call.sentOn = undefined;
    }

    if (this.closed) {
      for (const { call } of calls) this.#fail(call, clientClosed());
      return;
    }
    this.#waiting.prepend(calls);
    this.sendWaiting();
  }

  /** Sends the unanswered reads of one member to the best one. */
  moveReads(connection: MemberConnection): void {
    for (const call of connection.take((call) => this.#mayRepeat(call))) {
      if (call.repeat !== undefined) this.#send(call, call.repeat);
    }
  }

  #send(call: PendingCall, message: Uint8Array): void {
    const connection = this.pool.best();
    if (connection === undefined) {
      this.#fail(call, this.noConnection());
    } else if (connection.hasCapacity(this.#limits.callsAtOnceMax)) {
      this.#sendOn(connection, call, message);
    } else {
      this.#waiting.add(call, message);
    }
  }

  #sendOn(connection: MemberConnection, call: PendingCall, message: Uint8Array): void {
    if (call.isOrdered && this.order.holds(connection, call, message)) return;

    call.attempts++;
    connection.add(call, message);
    this.pool.armCheck();
  }

  sendWaiting(): void {
    while (this.#waiting.count > 0) {
      const connection = this.pool.best();
      if (!connection?.hasCapacity(this.#limits.callsAtOnceMax)) return;
      const next = this.#waiting.takeFirst();
      if (next !== undefined) this.#sendOn(connection, next.call, next.message);
    }
  }

  requestFlush(): void {
    if (this.#flushRequested) return;
    this.#flushRequested = true;
    // Do not use a microtask: callers that one batch of responses resumes make new calls in the
    // same turn.
    afterTurn(() => {
      // All failures of the turn have freed their capacity by now.
      this.sendWaiting();
      this.#flushRequested = false;
      for (const connection of this.pool.connections.values()) connection.flush();
    });
  }

  /** The IDs of all open calls, streams and probes. */
  *listIds(): Generator<number, void> {
    for (const { id } of this.#waiting.calls()) yield id;
    for (const { id } of this.order.held.calls()) yield id;
    for (const connection of this.pool.connections.values()) yield* connection.listIds();
  }

  noConnection(): EtcdError {
    return this.#options.connectionFailureReason?.() ?? errNoLeader;
  }

  #release(call: PendingCall): void {
    call.stopListening?.();
    if (call.isInternal) return;
    this.callCount--;
    this.callBytes -= call.messageBytes;
  }

  #fail(call: PendingCall, error: EtcdError): void {
    this.#release(call);
    this.order.onFailed(call, error);
    call.reject(call.isInternal ? error : (this.#options.explain?.(error) ?? error));
    if (this.#waiting.count > 0) this.requestFlush();
  }

  /** An unhealthy member now has a lower rank, so a read is retried on another one. */
  onFailure(call: PendingCall, error: EtcdError): void {
    const finding = classifyCall(error, this.#options.paths[call.method]);
    const hasAlternative = maySucceedElsewhere(finding) && this.pool.connections.size > 1;
    if (hasAlternative && this.#mayRepeat(call)) this.#send(call, call.repeat);
    else this.#fail(call, error);
  }

  #mayRepeat(call: PendingCall): call is PendingCall & { repeat: Uint8Array } {
    const isInBounds = call.attempts < this.#limits.attemptsMax && !this.closed;
    return call.repeat !== undefined && isInBounds;
  }

  onLost(
    connection: MemberConnection,
    calls: readonly PendingCall[],
    streams: readonly BatchStream[],
  ): void {
    const lost = connection.wasOpen
      ? unknownOutcome(errTimeoutConnectionLost)
      : this.noConnection();
    const error = this.closed ? clientClosed(true) : lost;
    const suspects = connection.failure?.code === "MESSAGE_TOO_LARGE" ? calls : [];
    const [tooLong] = suspects.toSorted((a, b) => b.messageBytes - a.messageBytes);
    for (const call of calls) {
      if (call === tooLong) this.#fail(call, errRequestTooLarge);
      else if (this.#mayRepeat(call)) this.#send(call, call.repeat);
      else this.#fail(call, error);
    }
    for (const stream of streams) stream.onEnd(error);
    if (this.closed) return;

    if (!connection.wasOpen) this.#waiting.onRejected(connection.key);
    const usable = [...this.pool.connections.values()].filter(({ isGoingAway }) => !isGoingAway);
    for (const { call } of this.#waiting.takeRejectedByAll(usable.map(({ key }) => key))) {
      this.#fail(call, this.noConnection());
    }
    this.sendWaiting();
  }

  /** Ends a call and cancels it at the member. */
  #abandon(call: PendingCall, error: EtcdError): void {
    this.#waiting.delete(call.id);
    for (const connection of this.pool.connections.values()) connection.cancel(call.id);
    this.#fail(call, error);
  }

  // One timer serves all calls. It is set to the earliest deadline and then checks every call.
  #armDeadline(deadlineMs: number): void {
    if (deadlineMs >= this.#nextDeadlineMs || this.closed) return;
    this.#nextDeadlineMs = deadlineMs;
    this.#deadlineTimer?.stop();
    const delayMs = Math.max(1, Math.ceil(deadlineMs - realTime.nowMs()));
    this.#deadlineTimer = quietTimer(() => this.#onDeadline(), delayMs);
  }

  #onDeadline(): void {
    this.#nextDeadlineMs = Number.POSITIVE_INFINITY;
    const nowMs = realTime.nowMs();
    let nextMs = Number.POSITIVE_INFINITY;

    // While a member keeps up, a write would be just as slow at any other. A read need not be.
    const connections = [...this.pool.connections.values()];
    const stalled = connections.filter((one) =>
      stallsBy(one, nowMs, nowMs - one.health.keptUpMs < stalledMsMin),
    );

    const best = connections.length > 1 ? this.pool.best() : undefined;
    const isInDoubt = best !== undefined && nowMs - best.health.keptUpMs > inquiryMs / 2;
    if (isInDoubt && stallsBy(best, nowMs + inquiryMs)) void best.health.inquire();

    const groups = connections.map((connection) => connection.calls());
    for (const calls of [this.order.held.calls(), this.#waiting.calls(), ...groups]) {
      for (const call of calls) {
        const { deadlineMs } = call;
        if (deadlineMs <= nowMs) this.#abandon(call, deadlineExceeded(call.attempts > 0));
        else if (deadlineMs > nowMs + inquiryMs) nextMs = Math.min(nextMs, deadlineMs - inquiryMs);
        else nextMs = Math.min(nextMs, deadlineMs);
      }
    }

    if (nextMs < Number.POSITIVE_INFINITY) this.#armDeadline(nextMs);
    for (const connection of stalled) this.pool.onUnhealthy(connection);
  }
}

/** @param onlyReads also omits a repeated read, which has spent part of its time elsewhere. */
const stallsBy = (connection: MemberConnection, atMs: number, onlyReads = false): boolean =>
  [...connection.calls()].some(({ deadlineMs, timeoutMs, repeat, attempts }) => {
    const isNewRead = repeat !== undefined && attempts === 1;
    return deadlineMs <= atMs && timeoutMs >= stalledMsMin && (!onlyReads || isNewRead);
  });

/** The member may have performed the operation before the connection failed. */
const unknownOutcome = ({ code, message }: EtcdError): CallError =>
  new CallError(code, message, { reason: "unavailable", maybeApplied: true });

// A connection to one member that uses another member while that one is unavailable. It returns to
// its own member, because a rolling restart would otherwise leave all connections on one member.
// A request is repeated only if the server has declared that it did not process it.
import { setTimeout as delay } from "node:timers/promises";
import { errorMessage } from "../../src/base/builtins.ts";
import {
  type Caller,
  countStreamWaits,
  gracefulCloseReason,
  type MessageStream,
  type OnReply,
  type StreamEvents,
  type UnprocessedCall,
} from "./caller.ts";

/** Opens a connection, and logs in again if `isFirst` is false: a restart may invalidate tokens. */
export type Connect = (endpoint: string, isFirst: boolean) => Promise<Caller>;

/** This pause also limits the rate at which a client fails while no member is available. */
export const reconnectPauseMs = 100;
const returnEveryMs = 1_000;
/** A call fails if one connection after another has left it unprocessed for this long. */
const repeatMsMax = 10_000;

export class ReconnectingCaller implements Caller {
  isGone = false;
  readonly #endpoints: readonly string[];
  readonly #connect: Connect;
  /** The connections by endpoint. A replaced one stays open for its requests and streams. */
  readonly #connections = new Map<string, Caller>();
  /** When each repeated call was first left unprocessed. */
  readonly #repeatedSinceMs = new WeakMap<OnReply, number>();

  #replacedStreamWaits = 0;
  #current: Caller | undefined;
  /** Resolves to the new connection, or to the reason that there is none. */
  #attempt: Promise<Caller | string> | undefined;
  #isReturning = false;
  #hasReconnected = false;
  #isFlushDue = false;

  private constructor(endpoints: readonly string[], connect: Connect) {
    this.#endpoints = endpoints;
    this.#connect = connect;
  }

  /** @param endpoints in order of preference. @throws if none accepts a connection. */
  static async open(endpoints: readonly string[], connect: Connect): Promise<ReconnectingCaller> {
    const caller = new ReconnectingCaller(endpoints, connect);
    const outcome = await caller.#connectToAny(endpoints, true);
    if (typeof outcome === "string") throw new Error(outcome);
    return caller;
  }

  get streamWaits(): number {
    return this.#replacedStreamWaits + countStreamWaits([...this.#connections.values()]);
  }

  call(path: string, message: Uint8Array, onReply: OnReply, mark?: string): void {
    if (this.#current?.isGone === false) {
      this.#current.call(path, message, onReply, mark);
      if (this.#hasReconnected) this.#flushSoon();
      return;
    }

    const copy = Buffer.from(message);
    this.#afterReconnecting(
      (connection) => connection.call(path, copy, onReply, mark),
      (reason) => onReply(undefined, reason),
    );
  }

  stream(path: string, events: StreamEvents): MessageStream {
    if (this.#current?.isGone === false) return this.#flushing(this.#current.stream(path, events));

    let stream: MessageStream | undefined;
    let isCancelled = false;
    const queued: Uint8Array[] = [];
    this.#afterReconnecting(
      (connection) => {
        if (isCancelled) return;
        stream = this.#flushing(connection.stream(path, events));
        for (const message of queued.splice(0)) stream.send(message);
      },
      (reason) => events.onEnd(reason),
    );

    return {
      send: (message) => {
        if (stream) stream.send(message);
        else queued.push(Buffer.from(message));
      },
      cancel: () => {
        isCancelled = true;
        stream?.cancel?.();
      },
    };
  }

  flush(): void {
    for (const connection of this.#connections.values()) connection.flush();
  }

  close(): void {
    this.isGone = true;
    for (const connection of this.#connections.values()) connection.close();
  }

  #repeat({ path, message, onReply, mark }: UnprocessedCall): void {
    const sinceMs = this.#repeatedSinceMs.get(onReply) ?? performance.now();
    if (performance.now() - sinceMs > repeatMsMax) {
      onReply(undefined, gracefulCloseReason);
      return;
    }

    // A client has one callback for all its calls, so this call needs its own as a key.
    const ownReply: OnReply = this.#repeatedSinceMs.has(onReply)
      ? onReply
      : (reply, reason) => onReply(reply, reason);
    this.#repeatedSinceMs.set(ownReply, sinceMs);
    this.call(path, message, ownReply, mark);
  }

  #flushing(stream: MessageStream): MessageStream {
    return {
      send: (message) => {
        stream.send(message);
        if (this.#hasReconnected) this.#flushSoon();
      },
      cancel: () => stream.cancel?.(),
    };
  }

  #afterReconnecting(use: (connection: Caller) => void, fail: (reason: string) => void): void {
    this.#attempt ??= this.#reconnect().finally(() => {
      this.#attempt = undefined;
    });
    void this.#attempt.then((outcome) => {
      if (typeof outcome === "string") fail(outcome);
      else use(outcome);
      this.#flushSoon();
    });
  }

  /** After a response, a connection flushes only itself, but the next request may use another. */
  #flushSoon(): void {
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    process.nextTick(() => {
      this.#isFlushDue = false;
      this.flush();
    });
  }

  async #reconnect(): Promise<Caller | string> {
    const isLost = (endpoint: string) => this.#connections.get(endpoint) === this.#current;
    const lost = this.#endpoints.filter(isLost);
    const others = this.#endpoints.filter((endpoint) => !isLost(endpoint));

    const outcome = await this.#connectToAny([...others, ...lost], false);
    if (typeof outcome === "string") await delay(reconnectPauseMs);
    return outcome;
  }

  async #connectToAny(endpoints: readonly string[], isFirst: boolean): Promise<Caller | string> {
    let reason = "";
    for (const endpoint of endpoints) {
      try {
        const connection = await this.#use(endpoint, isFirst);
        if (endpoint !== this.#endpoints[0]) void this.#returnToOwnMember();
        return connection;
      } catch (error) {
        reason ||= errorMessage(error);
      }
    }
    return reason;
  }

  async #use(endpoint: string, isFirst: boolean): Promise<Caller> {
    const live = (): Caller | undefined => {
      const known = this.#connections.get(endpoint);
      return known?.isGone === false ? known : undefined;
    };

    if (!this.isGone && !live()) {
      const connection = await this.#connect(endpoint, isFirst);
      connection.onUnprocessed = (call) => this.#repeat(call);
      if (this.isGone || live()) {
        connection.close();
      } else {
        this.#replacedStreamWaits += this.#connections.get(endpoint)?.streamWaits ?? 0;
        this.#connections.set(endpoint, connection);
      }
    }

    const connection = live();
    if (connection === undefined) throw new Error("connection closed");
    this.#current = connection;
    this.#hasReconnected ||= !isFirst;
    return connection;
  }

  async #returnToOwnMember(): Promise<void> {
    if (this.#isReturning) return;
    this.#isReturning = true;

    const [own = ""] = this.#endpoints;
    while (!this.isGone && this.#current !== this.#connections.get(own)) {
      await delay(returnEveryMs, undefined, { ref: false });
      await this.#use(own, false).catch(() => {});
    }
    this.#isReturning = false;
  }
}

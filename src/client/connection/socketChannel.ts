// The channel of a client that connects through sockets. It has one connection to each URL and
// opens it again after a loss.

import { StatusCode } from "../../base/errors.ts";
import { heartbeatMs } from "../../protocol/batch/callBatch.ts";
import { CallError } from "../callError.ts";
import { quietTimer, realTime } from "../platform.ts";
import { BatchChannel, type BatchChannelLimits } from "./batchChannel.ts";
import type { ClientOptions, ConnectionEvent } from "./channel.ts";
import type { MemberConnection } from "./memberConnection.ts";
import { Backoff } from "./retry.ts";
import type { Dial } from "./transport.ts";

export interface SocketOptions extends ClientOptions {
  /** The headers to send with every call, such as `{ token: "…" }`. Default: none. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Overrides for the client's limits and timeouts. An omitted limit keeps its default. */
  readonly limits?: Partial<BatchChannelLimits>;
}

/** A member closes the connection of a client that has not responded for three heartbeats. */
const pauseMsMax = 2.5 * heartbeatMs;

interface Endpoint {
  readonly url: string;
  /** The key of the current connection. It changes each time the connection is replaced. */
  key: string;
  /** Connections that `reconnect` replaces. */
  previousKeys: string[];
  readonly backoff: Backoff;
  /** Delays the next connection attempt. */
  timer?: { stop(): void };
}

export class SocketChannel extends BatchChannel {
  /** The last connection error of each URL. */
  readonly errors = new Map<string, string>();
  /** Called after each update of `errors`. */
  onError: (() => void) | undefined;

  readonly #dial: Dial;
  readonly #endpoints: readonly Endpoint[];
  #lastError = "";
  #replacedConnectionCount = 0;
  #lastRunningMs = realTime.wallMs();
  #pauseTimer: { stop(): void } | undefined;

  /**
   * @param urls in the format that `dial` accepts.
   * @param staggerMs delay before each further URL is dialled.
   */
  constructor(urls: readonly string[], dial: Dial, options: SocketOptions = {}, staggerMs = 0) {
    const { retryForMs, tracer, limits, headers } = options;
    super({
      retryForMs: retryForMs ?? 0,
      ...(tracer && { tracer }),
      ...(limits && { limits }),
      onOpen: (key) => this.#onOpen(key),
      onLost: (connection) => this.#onLost(connection),
      onSilent: (key) => this.#replace(key),
      onGoAway: (key) => this.#replace(key),
      onUse: () => this.#reconnectIfPaused(),
      onClose: () => {
        this.#pauseTimer?.stop();
        for (const { timer } of this.#endpoints) timer?.stop();
      },
      connectionFailureReason: () =>
        new CallError(StatusCode.unavailable, `no connection: ${this.#lastError}`, {
          reason: "unavailable",
        }),
    });

    this.#dial = dial;
    for (const [name, value] of Object.entries(headers ?? {})) this.header(name, value);
    this.#endpoints = [...new Set(urls)].map((url) => ({
      url,
      key: url,
      previousKeys: [],
      backoff: new Backoff(),
    }));

    for (const [i, endpoint] of this.#endpoints.entries()) {
      if (i === 0 || staggerMs === 0) this.#connect(endpoint);
      else endpoint.timer = quietTimer(() => this.#connect(endpoint), i * staggerMs);
    }
    this.#watchForPauses();
  }

  override onConnection(listener: (event: ConnectionEvent) => void): () => void {
    // Remove the number of a renewed connection from the address.
    return super.onConnection((event) =>
      listener({ ...event, member: event.member.replace(/#\d+$/, "") }),
    );
  }

  /**
   * Replaces all connections, as for a new certificate. Each serves until its successor is open.
   */
  reconnect(): void {
    for (const endpoint of this.#endpoints) {
      endpoint.timer?.stop();
      // Two keys are enough, because any older connection has ended when its certificate expired.
      endpoint.previousKeys = [...endpoint.previousKeys.slice(-1), endpoint.key];
      this.#connectAgain(endpoint);
    }
  }

  #watchForPauses(): void {
    this.#pauseTimer = quietTimer(() => this.#watchForPauses(), heartbeatMs);
    this.#reconnectIfPaused();
  }

  /**
   * After a breakpoint or the computer's sleep, the members may have closed connections that still
   * appear open. A write that was sent on one would have an unknown outcome.
   */
  #reconnectIfPaused(): void {
    const previousMs = this.#lastRunningMs;
    this.#lastRunningMs = realTime.wallMs();
    if (this.#lastRunningMs - previousMs <= pauseMsMax || this.closed) return;

    for (const endpoint of this.#endpoints) {
      const keys = [endpoint.key, ...endpoint.previousKeys];
      endpoint.timer?.stop();
      this.#connectAgain(endpoint);
      for (const key of keys) this.closeWhenIdle(key);
    }
  }

  #onOpen(key: string): void {
    const endpoint = this.#endpoints.find((endpoint) => endpoint.key === key);
    endpoint?.backoff.succeeded();
    for (const previous of endpoint?.previousKeys.splice(0) ?? []) this.retire(previous);
  }

  #connect({ key, url }: Endpoint): void {
    this.attach(key, (listener) => this.#dial(url, listener), { hasHeartbeats: true });
  }

  /**
   * Opens a second connection to the same URL. The connection to a silent member may be dead, and
   * if a member is stopping, a load balancer sends the new connection to another one.
   */
  #replace(key: string): boolean {
    const endpoint = this.#endpoints.find((endpoint) => endpoint.key === key);
    if (endpoint !== undefined) this.#connectAgain(endpoint);
    return endpoint !== undefined;
  }

  #connectAgain(endpoint: Endpoint): void {
    this.#replacedConnectionCount++;
    endpoint.key = `${endpoint.url}#${this.#replacedConnectionCount}`;
    this.#connect(endpoint);
  }

  #onLost({ key, closeReason }: MemberConnection): void {
    const endpoint = this.#endpoints.find((endpoint) => endpoint.key === key);
    if (endpoint === undefined || this.closed) return;

    this.#lastError = `${endpoint.url}: ${closeReason || "closed"}`;
    this.errors.set(endpoint.url, closeReason);
    endpoint.timer = quietTimer(() => this.#connect(endpoint), endpoint.backoff.failed());
    this.onError?.();
  }
}

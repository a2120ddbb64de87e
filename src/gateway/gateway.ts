// A TCP forwarder in front of a cluster, like etcd's gateway. It does not interpret what it
// forwards, so a client's TLS ends at the member.

import { createServer, type Server, Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { Address } from "../net/address.ts";
import { needsProxyLogin } from "../net/connectFailure.ts";
import { dialBytes } from "../net/dial.ts";
import type { ProxyRules } from "../net/proxyRules.ts";
import { keepAliveMs } from "../net/tunnelStream.ts";
import { TunnelError } from "../net/tunnelUrl.ts";
import { RepeatedWarning } from "../telemetry/repeatedWarning.ts";
import { Balancer, type BalancerOptions, type Connection } from "./balancer.ts";
import { awaitFirstResponse } from "./firstResponse.ts";
import { forward } from "./forward.ts";
import { type Listeners, listenOnEvery } from "./listeners.ts";
import { dialStepMsMax, type Upstream } from "./upstreams.ts";

const connectionsMax = 10_000;
/** Further clients wait for their turn, because a member evicts unfinished tunnels beyond 256. */
export const dialsMax = 32;
/** gRPC abandons a connection attempt after this time. */
const waitMsMax = 20_000;
/** File descriptors for Node itself, and for parallel connection attempts. */
const reservedFiles = 32 + 2 * dialsMax;

export interface GatewayOptions extends Omit<BalancerOptions, "dial"> {
  readonly proxy: ProxyRules | undefined;
  /** The limit on the open files of the process, `ulimit -n`. */
  readonly filesMax: number;
  /** Whether clients wait for the first call of `setRanks`. */
  readonly awaitsRanks?: boolean;
  /** Replaces the network. */
  readonly dial?: BalancerOptions["dial"];
}

export class Gateway {
  /** The endpoints that the user has given. */
  readonly upstreams: readonly Upstream[];
  /** `closed` counts only the connections of `closeConnections`. */
  readonly counters = { accepted: 0, rejected: 0, closed: 0 };

  readonly #balancer: Balancer;
  readonly #proxy: ProxyRules | undefined;
  readonly #overload: RepeatedWarning;
  readonly #tunnelFailure: RepeatedWarning;
  readonly #clientsMax: number;

  /** The clients of all listeners. */
  readonly #clients = new Set<Socket>();
  /** The clients that wait for their turn, with the times of their arrival. */
  readonly #waiting = new Map<Socket, number>();
  /** For each endpoint with connections, their clients and the streams to the member. */
  readonly #forwarded = new Map<Upstream, Map<Socket, Duplex>>();
  #dials = 0;
  #awaitsRanks: boolean;
  /**
   * `dial` pauses after a proxy has rejected its login. While that may happen, clients are
   * connected one at a time, so that a burst of them does not send a wrong password many times.
   */
  #isLoginInDoubt: boolean;

  constructor({ proxy, filesMax, awaitsRanks = false, ...options }: GatewayOptions) {
    this.upstreams = options.upstreams;
    this.#awaitsRanks = awaitsRanks;
    this.#balancer = new Balancer({
      dial: (upstream, signal) => this.#dial(upstream, signal),
      ...options,
    });
    this.#proxy = proxy;
    this.#isLoginInDoubt = proxy !== undefined;
    this.#overload = new RepeatedWarning(options.log);
    this.#tunnelFailure = new RepeatedWarning(options.log);

    const clientsByFiles = Math.max(1, Math.floor((filesMax - reservedFiles) / 2));
    this.#clientsMax = Math.min(connectionsMax, clientsByFiles);
  }

  /** @throws {StartError} */
  listen(address: Address): Promise<Listeners> {
    return listenOnEvery(address, () => this.createServer());
  }

  /** The caller makes it listen. */
  createServer(): Server {
    const server = createServer(
      { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: keepAliveMs },
      (client) => this.#accept(client),
    );
    return server.on("error", (error) => {
      if (server.listening) this.#overload.failed(`cannot accept a client: ${error.message}`);
    });
  }

  /** Replaces the endpoints for new connections. A lower rank is tried first. */
  setRanks(ranks: ReadonlyMap<Upstream, number>): void {
    this.#balancer.setRanks(ranks);
    this.#awaitsRanks = false;
    this.#serveWaiting();
  }

  countConnections(upstream: Upstream): number {
    return this.#forwarded.get(upstream)?.size ?? 0;
  }

  /** The bytes that the open connections have received from the endpoint. */
  countForwardedBytes(upstream: Upstream): number {
    let bytes = 0;
    for (const client of this.#forwarded.get(upstream)?.keys() ?? []) bytes += client.bytesWritten;
    return bytes;
  }

  /** Resets them, because an orderly end could make a response that was cut short look complete. */
  closeConnections(upstream: Upstream): void {
    for (const [client, stream] of this.#forwarded.get(upstream) ?? []) {
      this.counters.closed++;
      // Node cannot reset a socket that it is shutting down.
      if (client.writableEnded) client.destroy();
      else client.resetAndDestroy();
      stream.destroy();
    }
    this.#forwarded.delete(upstream);
  }

  /** Ends every connection, so that none keeps the process running. */
  closeAll(): void {
    for (const client of this.#clients) client.destroy();
  }

  #accept(client: Socket): void {
    this.counters.accepted++;

    const limit = this.#clientsMax;
    if (this.#clients.size >= limit) {
      const advice = limit < connectionsMax ? "; raise ulimit -n" : "";
      this.#overload.failed(`rejecting clients at the limit of ${limit} connections${advice}`);
      this.#reject(client);
      return;
    }

    // Every error is followed by "close".
    client.on("error", () => {});
    client.on("close", () => {
      this.#clients.delete(client);
      this.#waiting.delete(client);
    });
    this.#clients.add(client);
    this.#waiting.set(client, performance.now());
    this.#serveWaiting();
  }

  #reject(client: Socket): void {
    this.counters.rejected++;
    client.destroy();
  }

  #serveWaiting(): void {
    if (this.#awaitsRanks) return;

    for (const [client, arrivalMs] of this.#waiting) {
      if (this.#dials >= (this.#isLoginInDoubt ? 1 : dialsMax)) return;

      this.#waiting.delete(client);
      if (performance.now() - arrivalMs < waitMsMax) {
        void this.#serve(client);
      } else {
        this.#overload.failed(
          `rejecting clients that have waited ${waitMsMax / 1_000} s for a member`,
        );
        this.#reject(client);
      }
    }
  }

  async #serve(client: Socket): Promise<void> {
    this.#dials++;
    const connection = await this.#balancer.connect();
    this.#dials--;

    if (connection === undefined) {
      this.#reject(client);
    } else if (client.destroyed) {
      connection.stream.destroy();
    } else {
      // The observer must see which side ends first, before `forward` closes the other.
      const isObserved = this.#observe(client, connection);
      this.#register(client, connection);
      forward(client, connection.stream, isObserved);
    }
    this.#serveWaiting();
  }

  async #dial({ url, route }: Upstream, signal: AbortSignal): Promise<Duplex> {
    const options = { ...route, proxy: this.#proxy, timeoutMs: dialStepMsMax, signal };
    const stream = await dialBytes(url, options).catch((error) => {
      if (needsProxyLogin(error)) this.#isLoginInDoubt = true;
      throw error;
    });
    this.#isLoginInDoubt = false;

    if (stream instanceof Socket) stream.setKeepAlive(true, keepAliveMs);
    else stream.keepAlive();
    return stream;
  }

  #register(client: Socket, { upstream, stream }: Connection): void {
    const streams = this.#forwarded.get(upstream) ?? new Map<Socket, Duplex>();
    this.#forwarded.set(upstream, streams.set(client, stream));

    client.on("close", () => {
      streams.delete(client);
      if (this.#forwarded.get(upstream)?.size === 0) this.#forwarded.delete(upstream);
    });
  }

  #observe(client: Socket, { upstream, stream }: Connection): () => boolean {
    stream.on("error", (error) => {
      if (!(error instanceof TunnelError)) return;
      this.#tunnelFailure.failed(`closing a client's connection: ${error.message}`);
    });

    return awaitFirstResponse(client, stream, {
      onResponse: () => this.#balancer.onResponse(upstream),
      onFailure: (reason) => this.#balancer.onFailure(upstream, reason),
    });
  }
}

// A TCP forwarder in front of a cluster, like etcd's gateway. It does not interpret what it
// forwards, so a client's TLS ends at the member.
import { createServer, type Server, Socket } from "node:net";
import type { Duplex } from "node:stream";
import { errorMessage } from "../../base/builtins.ts";
import { dialBytes } from "../../protocol/net/dial.ts";
import { isLoginRejection, type ProxyRules } from "../../protocol/net/proxyRules.ts";
import { RepeatedWarning } from "../../setup/repeatedWarning.ts";
import { Balancer, type BalancerOptions, type Connection } from "./balancer.ts";
import { forward } from "./forward.ts";
import { dialStepMsMax, type Upstream } from "./upstreams.ts";

const connectionsMax = 10_000;
/** Further clients wait for their turn, because a member evicts unfinished tunnels beyond 256. */
export const dialsMax = 32;
/** gRPC abandons a connection attempt after this time. */
const waitMsMax = 20_000;
/** Proxies close connections that are idle for 30 or 60 seconds, such as one with a quiet watch. */
export const keepAliveMs = 15_000;
/** File descriptors for Node itself, and for parallel connection attempts. */
const reservedFiles = 32 + 2 * dialsMax;

export interface GatewayOptions extends Omit<BalancerOptions, "dial"> {
  readonly proxy: ProxyRules | undefined;
  /** The limit on the open files of the process, `ulimit -n`. */
  readonly filesMax: number;
}

export class Gateway {
  /** The caller makes it listen. */
  readonly server: Server;
  readonly #balancer: Balancer;
  readonly #proxy: ProxyRules | undefined;
  readonly #overload: RepeatedWarning;

  /** The clients that wait for their turn, with the times of their arrival. */
  readonly #waiting = new Map<Socket, number>();
  #dials = 0;
  /**
   * `dial` pauses after a proxy has rejected its login. While that may happen, clients are
   * connected one at a time, so that a burst of them does not send a wrong password many times.
   */
  #isLoginInDoubt: boolean;

  constructor({ proxy, filesMax, ...options }: GatewayOptions) {
    this.#balancer = new Balancer({
      ...options,
      dial: (upstream, signal) => this.#dial(upstream, signal),
    });
    this.#proxy = proxy;
    this.#isLoginInDoubt = proxy !== undefined;
    this.#overload = new RepeatedWarning(options.log);

    this.server = createServer(
      { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: keepAliveMs },
      (client) => this.#accept(client),
    );

    const limit = Math.min(connectionsMax, Math.max(1, Math.floor((filesMax - reservedFiles) / 2)));
    const advice = limit < connectionsMax ? "; raise ulimit -n" : "";
    this.server.maxConnections = limit;
    this.server.on("drop", () => {
      this.#overload.failed(`rejecting clients at the limit of ${limit} connections${advice}`);
    });
    this.server.on("error", (error) => {
      if (this.server.listening) this.#overload.failed(`cannot accept a client: ${error.message}`);
    });
  }

  #accept(client: Socket): void {
    // Every error is followed by "close".
    client.on("error", () => {});
    client.on("close", () => this.#waiting.delete(client));
    this.#waiting.set(client, performance.now());
    this.#serveWaiting();
  }

  #serveWaiting(): void {
    for (const [client, arrivalMs] of this.#waiting) {
      if (this.#dials >= (this.#isLoginInDoubt ? 1 : dialsMax)) return;

      this.#waiting.delete(client);
      if (performance.now() - arrivalMs < waitMsMax) {
        void this.#serve(client);
      } else {
        this.#overload.failed(
          `rejecting clients that have waited ${waitMsMax / 1_000} s for a member`,
        );
        client.destroy();
      }
    }
  }

  async #serve(client: Socket): Promise<void> {
    this.#dials++;
    const connection = await this.#balancer.connect();
    this.#dials--;

    if (connection === undefined || client.destroyed) {
      client.destroy();
      connection?.stream.destroy();
    } else {
      forward(client, connection.stream);
      this.#observe(client, connection);
    }
    this.#serveWaiting();
  }

  async #dial({ url, route }: Upstream, signal: AbortSignal): Promise<Duplex> {
    const options = { ...route, proxy: this.#proxy, timeoutMs: dialStepMsMax, signal };
    const stream = await dialBytes(url, options).catch((error) => {
      if (isLoginRejection(errorMessage(error))) this.#isLoginInDoubt = true;
      throw error;
    });
    this.#isLoginInDoubt = false;

    if (stream instanceof Socket) stream.setKeepAlive(true, keepAliveMs);
    else stream.pingEvery(keepAliveMs);
    return stream;
  }

  /**
   * Reports whether the member responds. A hung one, or a TCP proxy for a dead one, only accepts.
   */
  #observe(client: Socket, { upstream, stream }: Connection): void {
    const onSilence = (): void => {
      if (client.bytesRead === 0) return;
      this.#balancer.onFailure(upstream, "a client's connection ended without a response");
    };
    client.on("end", onSilence).on("close", onSilence);

    stream.once("data", () => {
      client.off("end", onSilence).off("close", onSilence);
      this.#balancer.onResponse(upstream);
    });
  }
}

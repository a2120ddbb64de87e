// A member's port of one client proxy. It relays connections to a listener of its own, so the
// member's other clients never run any code of the proxy. The relay applies isolation, delays and
// resets without decrypting TLS. The listener has its own method table, which sees the outcome of
// each write and can reset the connection before the response is sent. The members share the count
// of responses to lose through atomic memory.
//
// A proxy runs in the members' threads, so it works while a test blocks the main thread.

import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { binding } from "../../../net/bindError.ts";
import { listenOn } from "../../../net/listen.ts";
import type {
  ProxyBinding,
  ProxyCommand,
  ProxyConditions,
  ProxyCounters,
} from "../../../protocol/faultProxy.ts";
import { ProxyConnection } from "../../faultProxy/proxyConnection.ts";
import { proxyMethods } from "../../faultProxy/proxyMethods.ts";
import { ClientSocketServer } from "../../listener/clientSocketServer.ts";
import { openHttpFrontend } from "../../listener/httpFrontend.ts";
import { Listener } from "../../listener/listener.ts";
import { describeMemberFailure } from "../failure.ts";
import type { HostResources } from "../resources.ts";
import type { RunningMember } from "../startup.ts";
import { bindClientListeners } from "./clientListeners.ts";

/** Further connections are closed at once. Each needs three file descriptors. */
export const proxyConnectionsMax = 256;
const loopback = "127.0.0.1";
const socketOptions = { noDelay: true, allowHalfOpen: true };

export class MemberProxy {
  readonly #host: HostResources;
  readonly #counters: ProxyCounters;
  readonly #server = createServer(socketOptions);
  readonly #listener: Listener;
  readonly #sockets: ClientSocketServer;
  /** A connection stays until both of its sockets are closed. */
  readonly #connections = new Set<ProxyConnection>();

  #conditions: ProxyConditions = { isIsolated: false, delay: undefined };
  #urls: ReadonlyMap<bigint, string> = new Map();
  #isClosed = false;

  constructor(host: HostResources, { member, frontend }: RunningMember, counters: ProxyCounters) {
    this.#host = host;
    this.#counters = counters;

    const methods = proxyMethods(frontend.methods, {
      isLossPending: () => Atomics.load(counters.pendingLosses, 0) > 0,
      onApplied: (address) => this.#loseResponse(address),
      urlOf: (member) => this.#urls.get(member),
    });
    this.#sockets = new ClientSocketServer({
      attach: (port, limits) => host.embedded.attach(port, limits, methods),
      origins: host.socketAccess,
      limits: host.limits.sockets,
    });
    this.#listener = new Listener({
      onInternalError: frontend.onInternalError,
      log: host.log,
      stats: host.pages.stats,
      http2: host.limits.http2,
      grpc: host.limits.grpc,
    });

    const { upgrades } = this.#sockets;
    member.internals.catchUp.whenDone(() => {
      if (this.#isClosed) return;
      this.#listener.serve(methods, openHttpFrontend({ ...frontend, methods, upgrades }));
    });
  }

  async bind(port: number): Promise<ProxyBinding> {
    const { listen, listeners } = this.#host.data;
    try {
      const inner = { host: loopback, port: 0 };
      const innerPort = await bindClientListeners(this.#listener, inner, listeners);
      if (this.#isClosed) throw new Error("it was closed");

      const address = { host: listen.host, port };
      this.#server.on("connection", (client) => this.#accept(client, innerPort));
      await binding(address, listenOn(this.#server, address));
      this.#server.on("error", (error) =>
        this.#host.log.warn("accept failed", { why: `${error}` }),
      );
      return { port: (this.#server.address() as AddressInfo).port };
    } catch (error) {
      return { error: describeMemberFailure(error, this.#host.data) };
    }
  }

  update({ conditions, urls }: ProxyCommand & { readonly kind: "update" }): void {
    this.#conditions = conditions;
    this.#urls = urls;
    for (const connection of this.#connections) connection.update(conditions);
  }

  reset(): void {
    for (const connection of this.#connections) connection.reset();
  }

  close(): void {
    this.#isClosed = true;
    this.#server.close();
    this.reset();
    this.#sockets.close();
    void this.#listener.close({ graceMs: 0 });
  }

  #accept(client: Socket, port: number): void {
    if (this.#connections.size >= proxyConnectionsMax) {
      client.destroy();
      return;
    }

    const upstream = connect({ ...socketOptions, host: loopback, port });
    const connection = new ProxyConnection(client, upstream);
    connection.update(this.#conditions);
    this.#connections.add(connection);

    Atomics.add(this.#counters.connections, 0, 1);
    client.on("close", () => Atomics.sub(this.#counters.connections, 0, 1));
    for (const socket of [client, upstream]) {
      socket.on("close", () => {
        if (client.destroyed && upstream.destroyed) this.#connections.delete(connection);
      });
    }
  }

  #loseResponse(address: string): void {
    const connection = [...this.#connections].find(
      ({ upstream }) => !upstream.destroyed && `${loopback}:${upstream.localPort}` === address,
    );
    if (connection !== undefined && takeOne(this.#counters.pendingLosses)) connection.reset();
  }
}

/** Decrements a counter that other threads also change, unless it is zero. */
function takeOne(counter: Int32Array): boolean {
  for (;;) {
    const count = Atomics.load(counter, 0);
    if (count === 0) return false;
    if (Atomics.compareExchange(counter, 0, count, count - 1) === count) return true;
  }
}

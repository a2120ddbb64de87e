// Dedicated endpoints for one client, through which faults reach that client and no other. Each
// member serves its endpoint in its own thread (server/host/listeners/memberProxy.ts).

import { Client } from "../../client/client.ts";
import { type ConnectOptions, openChannel } from "../../client/connect.ts";
import { asUser } from "../../client/connection/authChannel.ts";
import type { BatchChannel } from "../../client/connection/batchChannel.ts";
import type { Credentials } from "../../client/connection/channel.ts";
import { addressText } from "../../net/address.ts";
import type { ProxyCommand, ProxyConditions } from "../../protocol/faultProxy.ts";
import type { LinkConditions } from "../../protocol/linkConditions.ts";
import { whileHeld } from "../heldProcess.ts";
import type { Supervisor } from "../supervisor.ts";
import { noConditionsError, parseLinkConditions } from "./faultOptions.ts";
import { describeDelay } from "./linkFaults.ts";

/** @internal */
export interface ClientProxyParts {
  readonly name: string;
  /** The cluster's own array, which it updates when the membership changes. */
  readonly supervisors: readonly Supervisor[];
  readonly host: string;
  /** The TLS options for clients, or undefined if the cluster has no TLS. */
  readonly tls: ConnectOptions["tls"];
  /** The default user of `client`. */
  readonly credentials: Credentials | undefined;
  /** Resolves when the members have handled the preceding commands. */
  readonly applied: () => Promise<void>;
  readonly onClose: () => void;
}

interface Binding {
  readonly port: number;
  readonly connections: Int32Array;
}

const noFaults: ProxyConditions = { isIsolated: false, delay: undefined };
const newCounter = (): Int32Array => new Int32Array(new SharedArrayBuffer(4));

/**
 * Each method resolves when its fault has taken effect. Faults last until `heal`. A member list
 * requested through a proxy has the proxy's endpoints, so clients that discover members stay on it.
 */
export class ClientProxy implements AsyncDisposable {
  readonly name: string;
  readonly #parts: ClientProxyParts;
  readonly #bindings = new Map<Supervisor, Binding>();
  readonly #channels = new Set<BatchChannel>();
  readonly #pendingLosses = newCounter();
  /** The responses that were or will be lost. */
  #requestedLosses = 0;
  #conditions = noFaults;
  #isClosed = false;

  /** @internal */
  constructor(parts: ClientProxyParts) {
    this.name = parts.name;
    this.#parts = parts;
  }

  /** The host:port of each member, for any etcd client. They stay the same when members restart. */
  get endpoints(): readonly string[] {
    return this.#parts.supervisors.flatMap((member) => this.#endpointOf(member) ?? []);
  }

  /** The number of responses that `loseResponse` has lost so far. */
  get lostResponses(): number {
    return this.#requestedLosses - Atomics.load(this.#pendingLosses, 0);
  }

  /** Creates a client that uses this proxy and closes with it. It trusts a self-signed cluster. */
  client(options: ConnectOptions = {}): Client {
    this.#checkOpen();

    const { tls, credentials } = this.#parts;
    const all = {
      ...(options.user === undefined && credentials),
      ...options,
      ...(tls && { tls: { ...tls, ...options.tls } }),
    };

    const channel = openChannel(this.endpoints, all, "proxy.client");
    this.#channels.add(channel);
    channel.listen({ onClose: () => this.#channels.delete(channel), onTimePassed: async () => {} });
    return new Client(asUser(channel, all));
  }

  /**
   * Stops all traffic without closing a connection, like a network partition. As with TCP, the data
   * of connections that are still open arrives after `heal`. A write that timed out can therefore
   * still be applied.
   */
  async isolate(): Promise<void> {
    await this.#set({ ...this.#conditions, isIsolated: true });
  }

  /** Delays the traffic in each direction, and keeps its order. It replaces an earlier delay. */
  async delay(options: LinkConditions): Promise<void> {
    const delay = parseLinkConditions("proxy.delay", options);
    if (delay === undefined) throw noConditionsError("proxy.delay");
    await this.#set({ ...this.#conditions, delay });
  }

  /**
   * Resets the open connections. Clients can reconnect at once.
   * @throws {RangeError} if there are none.
   */
  async reset(): Promise<void> {
    this.#checkOpen();
    const hasClients = ([{ state }, { connections }]: readonly [Supervisor, Binding]): boolean =>
      state === "serving" && Atomics.load(connections, 0) > 0;
    if (!this.#bindings.entries().some(hasClients)) {
      throw new RangeError(`proxy ${this.name} has no open connection to reset`);
    }

    this.#post({ kind: "reset" });
    await this.#parts.applied();
  }

  /**
   * Applies the next write, and then resets its connection instead of responding. Each call affects
   * one more write.
   *
   * A write is a successful put, delete, lock or election request, or a transaction whose executed
   * branch has a put or delete. Reads, watches, lease requests, logins and rejected requests do not
   * count.
   */
  async loseResponse(): Promise<void> {
    this.#checkOpen();
    this.#requestedLosses++;
    Atomics.add(this.#pendingLosses, 0, 1);
  }

  /** Ends the isolation and the delay, and cancels `loseResponse`. */
  async heal(): Promise<void> {
    this.healNow();
    await this.#parts.applied();
  }

  /** Closes the endpoints and the clients from `client`. Closing the cluster does this too. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.closeNow();
    await this.#parts.applied();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** @internal */
  healNow(): void {
    this.#requestedLosses -= Atomics.exchange(this.#pendingLosses, 0, 0);
    this.#conditions = noFaults;
    this.#update();
  }

  /** @internal */
  closeNow(): void {
    for (const channel of [...this.#channels]) channel.close();
    this.#post({ kind: "close" });
    this.#isClosed = true;
    this.#parts.onClose();
  }

  /** @internal */
  get isLossPending(): boolean {
    return this.lostResponses < this.#requestedLosses;
  }

  /** The channels of the clients that can reach the cluster. @internal */
  get reachableChannels(): readonly BatchChannel[] {
    return this.#conditions.isIsolated ? [] : [...this.#channels];
  }

  /**
   * Opens the endpoint of a member, by default on its previous port.
   * @throws {RangeError} if that fails.
   * @internal
   */
  async bind(member: Supervisor, port = this.#bindings.get(member)?.port ?? 0): Promise<void> {
    if (member.isArbiter) return;

    const connections = newCounter();
    const counters = { connections, pendingLosses: this.#pendingLosses };
    const opening = member.openProxy(this.name, { kind: "open", port, counters });
    // The faults must be in force before the first connection.
    this.#update();

    const bound = await whileHeld(() => opening);
    if ("error" in bound) throw new RangeError(`cannot open proxy ${this.name}: ${bound.error}`);
    this.#bindings.set(member, { port: bound.port, connections });
    this.#update();
  }

  /** Returns one line per fault. @internal */
  describe(): readonly string[] {
    const losses = Atomics.load(this.#pendingLosses, 0);
    const parts = [
      this.#conditions.isIsolated && "isolated",
      describeDelay(this.#conditions.delay),
      losses === 1 && "loses the response to the next write",
      losses > 1 && `loses the responses to the next ${losses} writes`,
    ];
    return parts.filter(Boolean).map((part) => `proxy ${this.name}: ${part}`);
  }

  #set(conditions: ProxyConditions): Promise<void> {
    this.#checkOpen();
    this.#conditions = conditions;
    this.#update();
    return this.#parts.applied();
  }

  #update(): void {
    const scheme = this.#parts.tls === undefined ? "http" : "https";
    const urls = new Map<bigint, string>();
    for (const member of this.#bindings.keys()) {
      urls.set(member.id, `${scheme}://${this.#endpointOf(member)}`);
    }
    this.#post({ kind: "update", conditions: this.#conditions, urls });
  }

  #endpointOf(member: Supervisor): string | undefined {
    const port = this.#bindings.get(member)?.port;
    return port === undefined ? undefined : addressText({ host: this.#parts.host, port });
  }

  #post(command: ProxyCommand): void {
    // Another proxy may have the name by now.
    if (this.#isClosed) return;
    for (const member of this.#parts.supervisors) {
      member.post({ kind: "proxy", name: this.name, command });
    }
  }

  #checkOpen(): void {
    if (this.#isClosed) throw new RangeError(`proxy ${this.name} is closed`);
  }
}

// The ways from a client to the members. The gateway is the production code on simulated sockets.
import type { Prng } from "../../../src/base/prng.ts";
import { ClusterTracker } from "../../../src/gateway/follow/clusterTracker.ts";
import type { Access } from "../../../src/gateway/follow/memberSession.ts";
import { Gateway } from "../../../src/gateway/gateway.ts";
import { parseUpstream } from "../../../src/gateway/upstreams.ts";
import { ClientSide, modelFailure } from "./clientSide.ts";
import { ModelCluster, type ModelMember } from "./cluster.ts";
import { MemberSide } from "./memberSide.ts";
import type { Meter } from "./meter.ts";
import { createConnection, Link, type SimSocket } from "./network.ts";
import type { Scenario } from "./scenario.ts";
import type { VirtualTime } from "./virtualTime.ts";

export const credentials = { user: "user", password: "password" };

const firstForwardedPort = 12_379;

export interface Dialler {
  /** A balancer chooses with these numbers. */
  readonly routeRandom: Prng;
  /** Called when the route, and not the client, has chosen a member that cannot serve it. */
  onMisrouted(): void;
}

interface Surroundings {
  readonly time: VirtualTime;
  readonly scenario: Scenario;
  createRandom(): Prng;
  createMeter(traits: readonly string[], activity: string): Meter;
  log(line: string): void;
}

export class Routes {
  /** The cluster that the clients are meant to use. A restore replaces it. */
  cluster: ModelCluster;
  readonly otherCluster: ModelCluster;
  /** It runs on the gateway's host, and has all the IDs of `cluster`. */
  readonly localCopy: ModelCluster;
  readonly urls: readonly string[];
  readonly gateway: Gateway | undefined;
  readonly gatewayLog: string[] = [];
  tracker: ClusterTracker | undefined;
  handshakeMs = 0;
  leadsToOtherCluster = false;

  readonly #time: VirtualTime;
  readonly #scenario: Scenario;
  readonly #commitRandom: Prng;
  /** The member at each of the three addresses. */
  readonly #hosts: ModelMember[];
  readonly #localLink = new Link();
  readonly #accepted = new Set<SimSocket>();
  readonly #diallers = new Map<SimSocket, Dialler>();
  readonly #server: { emit(event: "connection", socket: unknown): void } | undefined;
  #handshakesEndMs = 0;

  constructor(world: Surroundings) {
    const { time, scenario } = world;
    const { release, needsLogin, route, isOtherClusterAlike } = scenario;
    this.#time = time;
    this.#scenario = scenario;

    const ids = { clusterId: 0xc1n, historyId: "a1", lineage: ["a1"], firstMemberId: 1n };
    const options = { release, needsLogin, ...ids };
    const random = world.createRandom();
    this.#commitRandom = random;
    const clusterId = isOtherClusterAlike ? options.clusterId : 0xc2n;
    this.cluster = new ModelCluster(time, random, options);
    const lineage = scenario.isOtherClusterUnrelated ? ["a2"] : ["a2", "a1"];
    const otherOptions = { ...options, clusterId, historyId: "a2", lineage };
    this.otherCluster = new ModelCluster(time, random, otherOptions);
    this.localCopy = new ModelCluster(time, random, options);
    this.otherCluster.isAnonymous = scenario.isOtherClusterAnonymous;
    // A client that ignores the IDs prefers the leader with the highest term.
    for (const member of this.otherCluster.members) member.setLeader(member.id, 100);
    this.#hosts = [...this.cluster.members];

    const memberUrls = this.#hosts.map(({ clientUrl }) => clientUrl);
    this.urls = route === "endpoints" ? memberUrls : ["http://front:2379"];
    if (route !== "gateway" && route !== "follow") return;

    const meter = world.createMeter(["client gateway"], "idle");
    this.gateway = this.#startGateway(memberUrls, meter, (line) => {
      this.gatewayLog.push(line);
      world.log(`gateway: ${line}`);
    });
    this.#server = this.gateway.createServer();
  }

  /** @returns the client's end of a new connection. */
  connect(url: string, firstAddress: number, dialler: Dialler, link: Link): SimSocket {
    const socket = createConnection(this.#time, link);
    const far = socket.peer;
    this.#accepted.add(far);
    this.#diallers.set(far, dialler);
    far.on("close", () => {
      this.#accepted.delete(far);
      this.#diallers.delete(far);
    });

    const arrivalMs = this.#time.nowMs + 2 * link.delayMs;
    const queuedMs = Math.max(0, this.#handshakesEndMs - this.#time.nowMs) + this.handshakeMs;
    this.#handshakesEndMs = this.#time.nowMs + queuedMs;
    this.#time.at(arrivalMs + queuedMs, () => {
      if (far.destroyed) return;
      if (this.#server !== undefined) this.#server.emit("connection", far);
      else this.#accept(this.#choose(url, firstAddress, dialler), far);
    });
    return socket;
  }

  /** Connects from the gateway's own host, without a slow handshake. */
  connectToGateway(link: Link): SimSocket {
    const socket = createConnection(this.#time, link);
    this.#server?.emit("connection", socket.peer);
    return socket;
  }

  resetConnections(): void {
    for (const socket of [...this.#accepted]) socket.resetAndDestroy();
  }

  resetStrayConnections(index: number): void {
    for (const side of [...this.otherCluster.memberAt(index).sides]) side.reset();
  }

  setHost(index: number, member: ModelMember): void {
    const former = this.#hosts[index];
    this.#hosts[index] = member;
    if (former === undefined || former === member) return;
    for (const side of [...former.sides]) side.onReplaced(member);
  }

  /** The new cluster has the revisions of the former one, and no addresses yet. */
  restoreCluster(): ModelCluster {
    const { options, eventBytes, listener } = this.cluster;
    // The IDs follow from the cluster's token, which the operator may change.
    const ids = this.#scenario.isOtherClusterAlike ? {} : { clusterId: 0xc3n, firstMemberId: 11n };
    const lineage = this.#scenario.isRestoredFileOlder ? [] : ["a3", ...options.lineage];
    const restored = { ...options, ...ids, historyId: "a3", lineage };

    this.cluster = new ModelCluster(this.#time, this.#commitRandom, restored);
    this.cluster.eventBytes.splice(0, Number.POSITIVE_INFINITY, ...eventBytes);
    this.cluster.listener = listener;
    return this.cluster;
  }

  #choose(url: string, firstAddress: number, dialler: Dialler): ModelMember | undefined {
    const { route, proxy } = this.#scenario;
    if (route === "endpoints") return this.#hostAt(url);

    // A dial tries the next address if one refuses, and so does a balancer.
    const accepts = (member: ModelMember): boolean =>
      member.acceptsConnections || proxy !== undefined;
    if (route === "name") {
      return [0, 1, 2].flatMap((i) => this.#hosts[(firstAddress + i) % 3] ?? []).find(accepts);
    }

    const strayMembers = this.leadsToOtherCluster ? this.otherCluster.members.slice(0, 1) : [];
    const choices = [...this.#hosts, ...strayMembers].filter(accepts);
    const member = choices[dialler.routeRandom.integer(choices.length)];
    if (!member?.serves || member.cluster !== this.cluster) dialler.onMisrouted();
    return member;
  }

  #hostAt(url: string): ModelMember | undefined {
    const { hostname, port } = new URL(url);
    if (hostname === this.#scenario.advertisedHost) return this.localCopy.members[2];
    if (hostname === "127.0.0.1") return this.#hosts[Number(port) - firstForwardedPort];
    return this.#hosts[Number(hostname.slice(1)) - 1];
  }

  #accept(member: ModelMember | undefined, socket: SimSocket): void {
    const { proxy } = this.#scenario;
    const isRefused = !member?.acceptsConnections && proxy === undefined;
    if (member === undefined || isRefused) socket.resetAndDestroy();
    else new MemberSide(member, socket, proxy);
  }

  #connectFromGateway(url: string): SimSocket | undefined {
    const member = this.#hostAt(url);
    if (!member?.acceptsConnections) return undefined;

    const socket = createConnection(this.#time, this.#localLink);
    this.#accept(member, socket.peer);
    return socket;
  }

  #startGateway(memberUrls: readonly string[], meter: Meter, log: (line: string) => void): Gateway {
    const { route, gatewayHasLogin, needsLogin, advertisedHost } = this.#scenario;
    const upstreams = memberUrls.map((url, i) =>
      parseUpstream(advertisedHost === "0.0.0.0" ? `127.0.0.1:${firstForwardedPort + i}` : url),
    );
    for (const cluster of advertisedHost === undefined ? [] : [this.cluster, this.localCopy]) {
      cluster.memberAt(2).clientUrl = `http://${advertisedHost}:2379`;
    }

    const gateway = new Gateway({
      upstreams,
      retryDelayMs: 60_000,
      proxy: undefined,
      filesMax: 100_000,
      awaitsRanks: route === "follow",
      log,
      dial: async ({ url }) => {
        await this.#time.sleep(1);
        const socket = this.#connectFromGateway(url.origin);
        if (socket === undefined) throw new Error("connection refused");

        const member = this.#hostAt(url.origin);
        this.#time.after(0, () => {
          if (member?.serves && member.cluster === this.cluster) return;
          if (socket.source !== undefined) this.#diallers.get(socket.source)?.onMisrouted();
        });
        return socket.asSocket;
      },
    });
    if (route !== "follow") return gateway;

    const access: Access = {
      credentials: needsLogin && gatewayHasLogin ? credentials : undefined,
      dial: (url, listener, { onStep, timeoutMs = 0 } = {}) => {
        meter.onDial();
        const socket = this.#connectFromGateway(url);
        if (socket === undefined) {
          const refusal = modelFailure("tcp", "ECONNREFUSED", "connection refused");
          this.#time.after(1, () => listener.onClose(refusal));
          return;
        }

        onStep?.(modelFailure("upgrade", "TIMEOUT", "the handshake timed out"), true);
        const attempt = { time: this.#time, owner: "gateway", timeoutMs };
        new ClientSide(socket, listener, { ...attempt, platform: "grpc" });
      },
    };
    this.tracker = new ClusterTracker(gateway, { upstreams, access, listeners: [], log });
    return gateway;
  }
}

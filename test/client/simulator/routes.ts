// The ways from a client to the members. The gateway is the production code on simulated sockets.
import type { Prng } from "../../../src/base/prng.ts";
import { ClusterTracker } from "../../../src/gateway/follow/clusterTracker.ts";
import type { Access } from "../../../src/gateway/follow/memberSession.ts";
import { Gateway } from "../../../src/gateway/gateway.ts";
import { parseUpstream } from "../../../src/gateway/upstreams.ts";
import { connectOver } from "./clientSide.ts";
import { ModelCluster, type ModelMember } from "./cluster.ts";
import { MemberSide } from "./memberSide.ts";
import type { Meter } from "./meter.ts";
import { createConnection, Link, type SimSocket } from "./network.ts";
import type { Scenario } from "./scenario.ts";
import type { VirtualTime } from "./virtualTime.ts";

export const credentials = { user: "user", password: "password" };

export interface Dialler {
  readonly link: Link;
  /** A balancer chooses with these numbers. */
  readonly routeRandom: Prng;
  /** Called when the route, and not the client, has chosen a member that cannot serve it. */
  onMisrouted(): void;
}

interface Surroundings {
  readonly time: VirtualTime;
  readonly scenario: Scenario;
  createMeter(client: string, activity: string): Meter;
  log(line: string): void;
}

export class Routes {
  readonly cluster: ModelCluster;
  readonly stranger: ModelCluster;
  /** It runs on the gateway's host, and has all the IDs of `cluster`. */
  readonly localCopy: ModelCluster;
  /** The member at each of the three addresses. */
  readonly hosts: ModelMember[];
  readonly urls: readonly string[];
  readonly gateway: Gateway | undefined;
  readonly gatewayLog: string[] = [];
  handshakeMs = 0;
  leadsToStranger = false;

  readonly #time: VirtualTime;
  readonly #scenario: Scenario;
  readonly #localLink = new Link();
  readonly #accepted = new Set<SimSocket>();
  readonly #diallers = new Map<SimSocket, Dialler>();
  readonly #server: { emit(event: "connection", socket: unknown): void } | undefined;
  #handshakesEndMs = 0;

  constructor(world: Surroundings) {
    const { time, scenario } = world;
    const { release, needsLogin, route, isStrangerAlike } = scenario;
    this.#time = time;
    this.#scenario = scenario;

    const options = { release, needsLogin, clusterId: 0xc1n, historyId: "a1" };
    const clusterId = isStrangerAlike ? options.clusterId : 0xc2n;
    this.cluster = new ModelCluster(time, options);
    this.stranger = new ModelCluster(time, { ...options, clusterId, historyId: "a2" });
    this.localCopy = new ModelCluster(time, options);
    // A client that ignores the IDs prefers the leader with the highest term.
    for (const member of this.stranger.members) member.setLeader(member.id, 100);
    this.hosts = [...this.cluster.members];

    const memberUrls = this.hosts.map(({ clientUrl }) => clientUrl);
    this.urls = route === "endpoints" ? memberUrls : ["http://front:2379"];
    if (route !== "gateway" && route !== "follow") return;

    const meter = world.createMeter("gateway", "idle");
    this.gateway = this.#startGateway(memberUrls, meter, (line) => {
      this.gatewayLog.push(line);
      world.log(`gateway: ${line}`);
    });
    this.#server = this.gateway.createServer();
  }

  /** @returns the client's end of a new connection. */
  connect(url: string, firstAddress: number, dialler: Dialler): SimSocket {
    const socket = createConnection(this.#time, dialler.link);
    const far = socket.peer;
    this.#accepted.add(far);
    this.#diallers.set(far, dialler);
    far.on("close", () => {
      this.#accepted.delete(far);
      this.#diallers.delete(far);
    });

    const arrivalMs = this.#time.nowMs + 2 * dialler.link.delayMs;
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

  #choose(url: string, firstAddress: number, dialler: Dialler): ModelMember | undefined {
    const { route, proxyStatus } = this.#scenario;
    if (route === "endpoints") return this.#hostAt(url);

    // A dial tries the next address if one refuses, and so does a balancer.
    const accepts = ({ condition }: ModelMember): boolean =>
      condition !== "killed" || proxyStatus !== undefined;
    if (route === "name") {
      return [0, 1, 2].flatMap((i) => this.hosts[(firstAddress + i) % 3] ?? []).find(accepts);
    }

    const strangers = this.leadsToStranger ? this.stranger.members.slice(0, 1) : [];
    const choices = [...this.hosts, ...strangers].filter(accepts);
    const member = choices[dialler.routeRandom.integer(choices.length)];
    if (!member?.serves || member.cluster !== this.cluster) dialler.onMisrouted();
    return member;
  }

  #hostAt(url: string): ModelMember | undefined {
    const { hostname } = new URL(url);
    if (hostname === "localhost") return this.localCopy.members[2];
    return this.hosts[Number(hostname.slice(1)) - 1];
  }

  #accept(member: ModelMember | undefined, socket: SimSocket): void {
    const { proxyStatus } = this.#scenario;
    const isRefused = member?.condition === "killed" && proxyStatus === undefined;
    if (member === undefined || isRefused) socket.resetAndDestroy();
    else new MemberSide(member, socket, proxyStatus);
  }

  #connectFromGateway(url: string): SimSocket | undefined {
    const member = this.#hostAt(url);
    if (member === undefined || member.condition === "killed") return undefined;

    const socket = createConnection(this.#time, this.#localLink);
    this.#accept(member, socket.peer);
    return socket;
  }

  #startGateway(memberUrls: readonly string[], meter: Meter, log: (line: string) => void): Gateway {
    const { route, gatewayHasLogin, needsLogin, advertisesLoopback } = this.#scenario;
    const upstreams = memberUrls.map((url) => parseUpstream(url));
    for (const { members } of advertisesLoopback ? [this.cluster, this.localCopy] : []) {
      Object.assign(members[2] ?? {}, { clientUrl: "http://localhost:2379" });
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
          this.#time.after(1, () => listener.onClose("connection refused"));
          return;
        }

        onStep?.("", true);
        const attempt = { time: this.#time, owner: "gateway", timeoutMs };
        connectOver(socket, listener, { ...attempt, platform: "grpc" });
      },
    };
    new ClusterTracker(gateway, { upstreams, access, listeners: [], log });
    return gateway;
  }
}

// Fake members behind one address, and a virtual clock for the client that connects to them.

import type { TestContext } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { copyBytes, emptyBytes } from "../../../src/base/bytes.ts";
import {
  type EtcdError,
  errInvalidAuthToken,
  errMalformed,
  errNoLeader,
  errTimeout,
} from "../../../src/base/errors.ts";
import { proxyFailure, toError } from "../../../src/client/connection/proxyErrors.ts";
import { healthPath, memberListPath } from "../../../src/client/connection/serviceTest.ts";
import type {
  Dial,
  Transport,
  TransportListener,
} from "../../../src/client/connection/transport.ts";
import { parsed } from "../../../src/client/kv/results.ts";
import { realTime } from "../../../src/client/platform.ts";
import { ConnectFailure } from "../../../src/net/connectFailure.ts";
import { fencePath } from "../../../src/protocol/ordering/fence.ts";
import { encodeHeaderIds, writeHeader } from "../../../src/protocol/proto/encodeResponses.ts";
import { healthDetails } from "../../../src/protocol/proto/healthCodec.ts";
import {
  decodeStatusResponse,
  encodeStatusResponse,
} from "../../../src/protocol/proto/maintenanceCodec.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { bytes, range, text } from "../fakeMember.ts";

const helloPath = "/quorlet.Inspect/Hello";
const statusPath = "/etcdserverpb.Maintenance/Status";

export const resetFailure = new ConnectFailure("open", "ECONNRESET", "reset");

type Outcome = Uint8Array | EtcdError | "closes" | undefined;

/** Responds to a request with its own name. A request for "slow" stays open. */
export class BalancedMember {
  readonly name: string;
  readonly connections = new Set<TransportListener>();
  /** The messages of the application's calls. */
  readonly requests: string[] = [];
  /** The token of the application's last call. */
  lastToken = "";
  /** The number of probes that have presented the token "expired". */
  expiredTokenCount = 0;
  /** Whether it needs a leader to check a token, as for one that is newer than its data. */
  isBehindTokens = false;
  clusterId = "c1";
  historyId = "h1";
  /** If it is set, the health check and the member list report it with the IDs. */
  lineage: readonly string[] | undefined;
  /** If it is set, a response is a header with this revision instead of the name. */
  revision: number | undefined;
  /** If this is undefined, requests for its IDs stay open. */
  namesCluster: boolean | undefined = true;
  hasLeader = true;
  /** Whether it announces its leader, as over a WebSocket. */
  announcesLeader = true;
  isFrozen = false;
  /** Whether the client's test read stays open. */
  isSlow = false;
  /** If it is set, a proxy responds to everything with this status. */
  proxyStatus: number | undefined;
  /** If it is set, a proxy responds with this status to everything but etcd's services. */
  unroutedStatus: number | undefined;
  /** If this returns an HTTP status or a gRPC error for a call, a proxy responds with it. */
  findDenial: (path: string, token: string) => number | Outcome = () => undefined;
  /** What a proxy does with everything but etcd's services, instead of responding with a status. */
  unrouted: EtcdError | "closes" | undefined;
  /** The ID that it announces. The leader has the ID 9. */
  id = 0n;
  /** Whether the client is a browser. */
  hidesProgress = false;
  /** The response to the next fences, each of which takes the first. Further ones succeed. */
  fenceErrors: EtcdError[] = [];
  /** When each fence has arrived. */
  readonly fenceTimesMs: number[] = [];
  /** Whether a transport keeps the process alive, as it does until the client changes that. */
  readonly holds = new Map<TransportListener, boolean>();
  /** The methods of all calls, including the client's own. */
  readonly paths = new Set<string>();
  readonly headerValues: string[] = [];
  /** The response to the client's test read, and to every request of the application. */
  rejection: EtcdError | undefined;

  constructor(name: string) {
    this.name = name;
  }

  setLeader(hasLeader: boolean): void {
    this.hasLeader = hasLeader;
    for (const listener of this.connections) this.#announce(listener);
  }

  accept(listener: TransportListener): void {
    if (this.isFrozen || listener.signal.aborted) return;

    this.connections.add(listener);
    this.holds.set(listener, true);
    listener.signal.addEventListener("abort", () => this.connections.delete(listener));
    listener.onOpen(this.#createTransport(listener));
    this.#announce(listener);
  }

  #announce(listener: TransportListener): void {
    if (!this.announcesLeader) return;
    listener.onLeader({ leader: this.hasLeader ? 9n : 0n, term: 1, self: this.id });
  }

  #createTransport(listener: TransportListener): Transport {
    const paths: string[] = [];
    const ignore = (): void => {};
    const headers = new Map<string, string>();
    let pingCount = 0;

    const respond = (id: number, outcome: Outcome): void => {
      if (this.isFrozen || outcome === undefined) return;
      listener.onActivity();
      if (outcome === "closes") listener.onClose(resetFailure);
      else if (outcome instanceof Uint8Array) listener.onResponse(id, outcome);
      else listener.onFailure(id, outcome);
    };

    return {
      cancelCount: 0,
      callsMax: 1_000,
      isGrpc: !this.announcesLeader,
      hidesProgress: this.hidesProgress,
      define: (method, path) => {
        paths[method] = path;
      },
      call: ({ id, method, requiresLeader = false }, message) => {
        const token = headers.get("token") ?? "";
        const outcome = this.#serve(paths[method] ?? "", text(message), requiresLeader, token);
        queueMicrotask(() => respond(id, outcome));
      },
      // This stands for a heartbeat every ten seconds.
      progress: () => {
        if (!this.isFrozen) pingCount = Math.floor(realTime.nowMs() / 10_000);
        return pingCount;
      },
      header: (name, value) => {
        headers.set(name, value);
        this.headerValues.push(value);
      },
      cancel: ignore,
      open: ({ id, method }) => {
        if (this.findDenial(paths[method] ?? "", "") === "closes") {
          queueMicrotask(() => respond(id, "closes"));
        }

        const { proxyStatus } = this;
        if (proxyStatus) queueMicrotask(() => respond(id, toError(proxyFailure(proxyStatus))));
      },
      message: ignore,
      end: ignore,
      credit: ignore,
      flush: ignore,
      hold: (isHeld) => void this.holds.set(listener, isHeld),
    };
  }

  #serve(path: string, request: string, requiresLeader: boolean, token: string): Outcome {
    const { clusterId, historyId, name, hasLeader } = this;
    this.paths.add(path);
    const isRouted = path.startsWith("/etcdserverpb.");
    const routeStatus = isRouted ? this.findDenial(path, token) : this.unroutedStatus;
    const status = this.proxyStatus ?? routeStatus;
    if (typeof status === "number") return toError(proxyFailure(status));
    if (status !== undefined) return status;
    if (!isRouted && this.unrouted !== undefined) return this.unrouted;

    const asksForIds = path === statusPath || path === helloPath;
    if (asksForIds && this.namesCluster === undefined) return undefined;
    if (asksForIds && !this.namesCluster) return errTimeout;

    if (path === fencePath) return this.#fence(request);
    if (path === statusPath) return this.#reportStatus();
    if (path === memberListPath && token === "expired") {
      this.expiredTokenCount++;
      return errInvalidAuthToken;
    }
    if (path === healthPath || path === memberListPath) {
      const isRejected = requiresLeader && !hasLeader && !this.announcesLeader;
      return isRejected ? errNoLeader : this.#reportDetails();
    }

    if (token !== "" && this.isBehindTokens && !hasLeader) return errNoLeader;
    if (path === helloPath) return bytes(JSON.stringify({ clusterId, historyId, id: name }));

    const isTest = path === range && request.includes("health");
    if (!isTest) {
      this.requests.push(request);
      this.lastToken = token;
    }

    if (request === "slow" || (isTest && this.isSlow)) return undefined;
    if (request === "serializable") return bytes(name);
    return this.rejection ?? (hasLeader ? this.#createResponse() : errNoLeader);
  }

  #createResponse(): Uint8Array {
    if (this.revision === undefined) return bytes(this.name);

    const writer = new Writer();
    writeHeader(writer, this.#header);
    return copyBytes(writer.finish());
  }

  get #header() {
    const ids = encodeHeaderIds(BigInt(`0x${this.clusterId}`), BigInt(`0x${this.name}`));
    return { ids, revision: this.revision ?? 1, raftTerm: 1 };
  }

  #fence(request: string): Outcome {
    if (request === "") return errMalformed("the session is missing");

    this.fenceTimesMs.push(realTime.nowMs());
    return this.fenceErrors.shift() ?? emptyBytes;
  }

  #reportDetails(): Uint8Array {
    const { historyId, lineage } = this;
    if (lineage === undefined) return emptyBytes;

    const ids = { clusterId: BigInt(`0x${this.clusterId}`), memberId: BigInt(`0x${this.name}`) };
    const details = { status: 0, isDiskFull: false, historyId, lineage, ...ids };
    return copyBytes(healthDetails.encode(new Writer(), details));
  }

  #reportStatus(): Uint8Array {
    const status = { ...parsed(decodeStatusResponse(emptyBytes)), historyId: this.historyId };
    return copyBytes(encodeStatusResponse(new Writer(), this.#header, status));
  }
}

/** Passes each connection to the member that its URL names, or else to the next one. */
export class FakeBalancer {
  /** The `firstAddress` of each connection so far. */
  readonly firstAddresses: number[] = [];
  readonly listeners: TransportListener[] = [];
  /** Whether it refuses all connections. They are not counted. */
  isDown = false;
  readonly #members: readonly BalancedMember[];

  constructor(members: readonly BalancedMember[]) {
    this.#members = members;
  }

  get dialCount(): number {
    return this.firstAddresses.length;
  }

  readonly dial: Dial = (url, listener) => {
    if (this.isDown) {
      queueMicrotask(() =>
        listener.onClose(new ConnectFailure("tcp", "ECONNREFUSED", "connection refused")),
      );
      return;
    }

    const named = this.#members.find(({ name }) => name === url);
    const member = named ?? this.#members[this.dialCount % this.#members.length];
    this.listeners.push(listener);
    this.firstAddresses.push(listener.firstAddress ?? 0);
    queueMicrotask(() => member?.accept(listener));
  };
}

/** Replaces the client's clock. @returns a function that lets time pass. */
export function useVirtualTime(t: TestContext): (durationMs: number) => Promise<void> {
  const timers = new Map<number, { dueMs: number; run: () => void }>();
  let nowMs = 0;
  let lastId = 0;

  t.mock.method(Math, "random", () => 0.5);
  t.mock.method(realTime, "nowMs", () => nowMs);
  t.mock.method(realTime, "wallMs", () => nowMs);
  t.mock.method(realTime, "stop", (id: number) => timers.delete(id));
  t.mock.method(realTime, "start", (run: () => void, delayMs: number) => {
    lastId++;
    timers.set(lastId, { dueMs: nowMs + delayMs, run });
    return lastId;
  });

  return async (durationMs) => {
    const endMs = nowMs + durationMs;
    for (;;) {
      await nextTurn();
      const [next] = [...timers].sort(([, a], [, b]) => a.dueMs - b.dueMs);
      if (next === undefined || next[1].dueMs > endMs) break;

      const [id, { dueMs, run }] = next;
      timers.delete(id);
      nowMs = dueMs;
      run();
    }
    nowMs = endMs;
  };
}

// Fake members behind one address, and a virtual clock for the client that connects to them.
import type { TestContext } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { emptyBytes } from "../../../src/base/bytes.ts";
import { type EtcdError, errNoLeader } from "../../../src/base/errors.ts";
import { proxyFailure, toError } from "../../../src/client/connection/proxyErrors.ts";
import { healthPath } from "../../../src/client/connection/serviceTest.ts";
import type {
  Dial,
  Transport,
  TransportListener,
} from "../../../src/client/connection/transport.ts";
import { realTime } from "../../../src/client/platform.ts";
import { bytes, range, text } from "../fakeMember.ts";

const helloPath = "/quorlet.Inspect/Hello";

/** Responds to a request with its own name. A request for "slow" stays open. */
export class BalancedMember {
  readonly name: string;
  readonly connections = new Set<TransportListener>();
  /** The messages of the application's calls. */
  readonly requests: string[] = [];
  /** The token of the application's last call. */
  lastToken = "";
  /** Whether it needs a leader to check a token, as for one that is newer than its data. */
  isBehindTokens = false;
  clusterId = "c1";
  historyId = "h1";
  hasLeader = true;
  /** Whether it announces its leader, as over a WebSocket. */
  announcesLeader = true;
  isFrozen = false;
  /** If it is set, a proxy responds to everything with this status. */
  proxyStatus: number | undefined;
  /** If it is set, a proxy responds with this status to everything but etcd's services. */
  unroutedStatus: number | undefined;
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
    listener.signal.addEventListener("abort", () => this.connections.delete(listener));
    listener.onOpen(this.#createTransport(listener));
    this.#announce(listener);
  }

  #announce(listener: TransportListener): void {
    if (!this.announcesLeader) return;
    listener.onLeader({ leader: this.hasLeader ? 9n : 0n, term: 1, self: 0n });
  }

  #createTransport(listener: TransportListener): Transport {
    const paths: string[] = [];
    const ignore = (): void => {};
    const headers = new Map<string, string>();
    let pingCount = 0;

    const respond = (id: number, outcome: Uint8Array | EtcdError | undefined): void => {
      if (this.isFrozen || outcome === undefined) return;
      listener.onActivity();
      if (outcome instanceof Uint8Array) listener.onResponse(id, outcome);
      else listener.onFailure(id, outcome);
    };

    return {
      cancelCount: 0,
      callsMax: 100,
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
      open: ({ id }) => {
        const { proxyStatus } = this;
        if (proxyStatus) queueMicrotask(() => respond(id, toError(proxyFailure(proxyStatus))));
      },
      message: ignore,
      end: ignore,
      credit: ignore,
      flush: ignore,
      hold: ignore,
    };
  }

  #serve(path: string, request: string, requiresLeader: boolean, token: string) {
    const { clusterId, historyId, name, hasLeader } = this;
    this.paths.add(path);
    const isRouted = path.startsWith("/etcdserverpb.");
    const status = this.proxyStatus ?? (isRouted ? undefined : this.unroutedStatus);
    if (status !== undefined) return toError(proxyFailure(status));

    if (path === healthPath) {
      return requiresLeader && !hasLeader && !this.announcesLeader ? errNoLeader : emptyBytes;
    }

    if (token !== "" && this.isBehindTokens && !hasLeader) return errNoLeader;
    if (path === helloPath) return bytes(JSON.stringify({ clusterId, historyId, id: name }));

    const isTest = path === range && request.includes("health");
    if (!isTest) {
      this.requests.push(request);
      this.lastToken = token;
    }

    if (request === "slow") return undefined;
    if (request === "serializable") return bytes(name);
    return this.rejection ?? (hasLeader ? bytes(name) : errNoLeader);
  }
}

/** Passes each connection to the next member. */
export class FakeBalancer {
  /** The `firstAddress` of each connection so far. */
  readonly firstAddresses: number[] = [];
  readonly #members: readonly BalancedMember[];

  constructor(members: readonly BalancedMember[]) {
    this.#members = members;
  }

  get dialCount(): number {
    return this.firstAddresses.length;
  }

  readonly dial: Dial = (_url, listener) => {
    const member = this.#members[this.dialCount % this.#members.length];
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

// One connection of the gateway to a member, as an ordinary client. The typed client's channel
// detects silence and logs in. It is never dialled again, so all responses are from one process.

import { unreachable } from "../../base/assert.ts";
import { errorMessage } from "../../base/builtins.ts";
import { emptyBytes } from "../../base/bytes.ts";
import { EtcdError, StatusCode } from "../../base/errors.ts";
import { asUser } from "../../client/connection/authChannel.ts";
import { BatchChannel } from "../../client/connection/batchChannel.ts";
import type { Channel, Credentials } from "../../client/connection/channel.ts";
import { dialGrpc } from "../../client/connection/grpcTransport.ts";
import type { MemberConnection } from "../../client/connection/memberConnection.ts";
import type { ServerIds } from "../../client/connection/serverIdentity.ts";
import { checkHealth, identify } from "../../client/connection/serviceTest.ts";
import type { TlsOptions } from "../../client/connection/tlsOptions.ts";
import { classify, type Finding } from "../../client/connection/verdict.ts";
import { parsed } from "../../client/kv/results.ts";
import { timerMsMax } from "../../client/numbers.ts";
import type { OnStep } from "../../net/dial.ts";
import type { ProxyRules } from "../../net/proxyRules.ts";
import { decodeMemberListResponse } from "../../protocol/proto/clusterCodec.ts";
import type { Upstream } from "../upstreams.ts";
import type { CheckKind, CheckResult, Disconnection, ListedMember } from "./observations.ts";

/** Shorter than the typed client's default, since silence alone closes no connection. */
const idleTimeoutMs = 1_200;
const requestMsMax = 5_000;
/** Each step of a dial through a proxy and a tunnel takes a round trip. */
const dialMsMax = 10_000;

const memberListPath = "/etcdserverpb.Cluster/MemberList";
/** A MemberListRequest without and with the field `linearizable`. */
const requests: Readonly<Record<CheckKind, Uint8Array>> = {
  local: emptyBytes,
  quorum: Uint8Array.of(0x08, 1),
};

const rejectionReasons: Partial<Record<Finding["cause"], string>> = {
  "no leader": "it has no leader",
  learner: "it is a learner",
  "disk full": "its disk is full",
  proxy: "a proxy responds in its place",
};

/** How the gateway identifies itself. Callers never get any of it. */
export interface Access {
  /** Returns the current certificates. It is called for every connection with TLS. */
  readonly loadTls?: () => Promise<TlsOptions>;
  readonly credentials?: Credentials | undefined;
  readonly token?: string;
  readonly proxy?: ProxyRules | undefined;
  /** Replaces the network. */
  readonly dial?: typeof dialGrpc;
}

interface SessionListener {
  onSilent(): void;
  onLost(): void;
}

export class MemberSession {
  readonly #upstream: Upstream;
  readonly #access: Access;
  readonly #channel: BatchChannel;
  /** It logs in at its first call. */
  readonly #userChannel: Channel;
  #connection: MemberConnection | undefined;
  /** Whether a TCP connection or a tunnel has opened. */
  #hasReachedServer = false;
  /** The error to report if the dial does not end in time. */
  #timeoutMessage = "";
  #servesReads = false;

  constructor(upstream: Upstream, access: Access, listener: SessionListener) {
    this.#upstream = upstream;
    this.#access = access;
    this.#channel = new BatchChannel({
      limits: { idleTimeoutMs, timeoutMsDefault: requestMsMax },
      onSilent: () => {
        listener.onSilent();
        return false;
      },
      onGoAway: () => listener.onLost(),
      onLost: () => listener.onLost(),
    });
    this.#userChannel = access.token ? this.#channel : asUser(this.#channel, access.credentials);
  }

  /** Connects, and asks who the server is. It sends neither a password nor a token. */
  async open(): Promise<ServerIds | Disconnection> {
    const { url, route } = this.#upstream;
    const { loadTls, proxy, dial = dialGrpc } = this.#access;

    let tls: TlsOptions | undefined;
    try {
      if (url.protocol === "https:") tls = await loadTls?.();
    } catch (error) {
      return { kind: "unobservable", reason: errorMessage(error) };
    }

    // The route must be that of the forwarded connections.
    const tunnel = route.tunnel && { ...route.tunnel, isFallback: false };
    const onStep: OnStep = (timeout, hasReachedServer = false) => {
      this.#timeoutMessage = timeout.message;
      this.#hasReachedServer = hasReachedServer;
    };
    // The request for the IDs limits the dial too.
    const options = { ...route, tunnel, proxy, tls, onStep, timeoutMs: timerMsMax };
    const connect = (connection: MemberConnection): void => {
      this.#connection = connection;
      dial(url.origin, connection, options);
    };
    this.#channel.attach(url.href, connect, { hasHeartbeats: true });

    try {
      return await this.identify();
    } catch (error) {
      return this.#explain(error);
    }
  }

  /** @throws {EtcdError} */
  identify(): Promise<ServerIds> {
    return identify(this.#opened, { timeoutMs: dialMsMax });
  }

  get #opened(): MemberConnection {
    return this.#connection ?? unreachable("the session is not open");
  }

  #explain(error: unknown): Disconnection {
    const isLate = error instanceof EtcdError && error.code === StatusCode.deadlineExceeded;
    const reason = this.#opened.closeReason || errorMessage(error);

    if (!this.#hasReachedServer) {
      return { kind: "unreachable", reason: (isLate && this.#timeoutMessage) || reason };
    }
    if (isLate) return { kind: "silent", reason: `no response within ${dialMsMax / 1_000} s` };
    return { kind: "unobservable", reason };
  }

  /** @throws an error that says nothing about the member's health, such as a wrong password. */
  async check(kind: CheckKind): Promise<CheckResult> {
    const { token } = this.#access;
    if (token) this.#channel.header("token", token);
    this.#channel.header("hasleader", "true");

    const listing = this.#list(kind);
    if (kind === "local") return await listing;

    // A member with a full disk may never complete the read.
    listing.catch(() => {});
    const health = await checkHealth(this.#opened.probes);
    return health.cause === "disk full" ? toRejection(health, this.#servesReads) : await listing;
  }

  async #list(kind: CheckKind): Promise<CheckResult> {
    try {
      const options = { timeoutMs: requestMsMax };
      const response = await this.#userChannel.unary(memberListPath, requests[kind], options);
      if (kind === "quorum") this.#servesReads = true;
      return { outcome: "passed", ...parseMemberList(response) };
    } catch (error) {
      if (kind === "quorum") this.#servesReads = false;
      if (!(error instanceof EtcdError)) throw error;

      const finding = classify({ request: "quorumRead", failure: error });
      if (finding.verdict === "rejects") return toRejection(finding);
      if (finding.cause === "timeout" || finding.cause === "cluster") {
        return { outcome: "inconclusive" };
      }
      throw error;
    }
  }

  /** Requests the list of a member that may have no leader, and so cannot process a login. */
  async listUnconfirmed(): Promise<readonly ListedMember[]> {
    this.#channel.header("hasleader", "false");
    return parseMemberList(await this.#channel.unary(memberListPath, requests.local)).members;
  }

  close(): void {
    this.#channel.close();
  }
}

function parseMemberList(response: Uint8Array): { term: number; members: ListedMember[] } {
  const { header, members } = parsed(decodeMemberListResponse(response));
  return {
    term: header.term,
    members: members.map((member) => ({ ...member, id: member.id.toString(16) })),
  };
}

const toRejection = ({ cause }: Finding, servesReads = false): CheckResult => ({
  outcome: "rejected",
  reason: rejectionReasons[cause] ?? "it rejects requests",
  servesReads,
});

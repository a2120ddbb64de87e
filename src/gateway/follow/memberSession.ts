// One connection of the gateway to a member, as an ordinary client. The typed client's channel
// detects silence and logs in. It is never dialled again, so all responses are from one process.

import { errorMessage } from "../../base/builtins.ts";
import { emptyBytes } from "../../base/bytes.ts";
import { EtcdError, errLearnerRejects, errNoLeader, StatusCode } from "../../base/errors.ts";
import { asUser } from "../../client/connection/authChannel.ts";
import { BatchChannel } from "../../client/connection/batchChannel.ts";
import type { Channel, Credentials } from "../../client/connection/channel.ts";
import { dialGrpc } from "../../client/connection/grpcTransport.ts";
import { isTransient } from "../../client/connection/retry.ts";
import { fetchIdentity, type ServerIds } from "../../client/connection/serverIdentity.ts";
import type { TlsOptions } from "../../client/connection/tlsOptions.ts";
import { parsed } from "../../client/kv/results.ts";
import { readServerStream } from "../../client/messages.ts";
import type { ProxyRules } from "../../protocol/net/proxyRules.ts";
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
  /** Whether a TCP connection or a tunnel has opened. */
  #hasReachedServer = false;
  #closeReason = "";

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
      onLost: ({ closeReason }) => {
        this.#closeReason = closeReason;
        listener.onLost();
      },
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
    const onStep = (step: string): void => {
      this.#hasReachedServer = step === "" || step.startsWith("the connection opened");
    };
    const options = { ...route, tunnel, proxy, tls, onStep, timeoutMs: dialMsMax };
    this.#channel.attach(url.href, (listener) => dial(url.origin, listener, options), {
      hasHeartbeats: true,
    });

    try {
      return await this.identify();
    } catch (error) {
      return this.#explain(error);
    }
  }

  /** @throws {EtcdError} */
  identify(): Promise<ServerIds> {
    const channel = this.#channel;
    const signal = AbortSignal.timeout(2 * dialMsMax);
    return fetchIdentity({
      call: (path, message) => channel.unary(path, message, { timeoutMs: dialMsMax }),
      download: (path, request) =>
        readServerStream(channel, { path, request, options: { signal }, onOpen: () => {} }),
    });
  }

  #explain(error: unknown): Disconnection {
    const reason = this.#closeReason || errorMessage(error);
    if (!this.#hasReachedServer) return { kind: "unreachable", reason };

    const isLate = error instanceof EtcdError && error.code === StatusCode.deadlineExceeded;
    if (isLate || reason.endsWith("timed out")) {
      return { kind: "silent", reason: `no response within ${dialMsMax / 1_000} s` };
    }
    return { kind: "unobservable", reason };
  }

  /** @throws an error that says nothing about the member's health, such as a wrong password. */
  async check(kind: CheckKind): Promise<CheckResult> {
    const { token } = this.#access;
    if (token) this.#channel.header("token", token);
    this.#channel.header("hasleader", "true");

    try {
      const options = { timeoutMs: requestMsMax };
      const response = await this.#userChannel.unary(memberListPath, requests[kind], options);
      return { outcome: "passed", ...parseMemberList(response) };
    } catch (error) {
      return interpretError(error);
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

const overloadCodes: readonly StatusCode[] = [
  StatusCode.canceled,
  StatusCode.deadlineExceeded,
  StatusCode.resourceExhausted,
];

function interpretError(error: unknown): CheckResult {
  if (!(error instanceof EtcdError)) throw error;

  if (error.message.includes(errNoLeader.message)) {
    return { outcome: "rejected", reason: "it has no leader" };
  }
  if (error.message.includes(errLearnerRejects.message)) {
    return { outcome: "rejected", reason: "it is a learner" };
  }
  // etcd reports its own expiry of a deadline with the code UNKNOWN.
  const isLate = overloadCodes.includes(error.code) || error.message.includes("deadline exceeded");
  if (isLate || isTransient(error)) return { outcome: "inconclusive" };
  throw error;
}

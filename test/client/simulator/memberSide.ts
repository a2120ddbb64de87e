// How a modelled member, or the proxy before it, treats the requests of one connection.
import { LeaseId } from "../../../src/base/brand.ts";
import { emptyBytes, utf8Bytes, utf8Text } from "../../../src/base/bytes.ts";
import {
  errAuthNotEnabled,
  errCannotServe,
  errLeaseNotFound,
  errNoLeader,
  errNoSpace,
  errServiceNotServed,
  errTimeout,
  errUserEmpty,
} from "../../../src/base/errors.ts";
import { finalIfUnrouted, proxyFailure } from "../../../src/client/connection/proxyErrors.ts";
import type { CallHead, TransportListener } from "../../../src/client/connection/transport.ts";
import { parsed } from "../../../src/client/kv/results.ts";
import {
  type Failure,
  heartbeatMs,
  type OpenHead,
  StreamFlag,
} from "../../../src/protocol/batch/callBatch.ts";
import { fenceCodec, fencePath, sessionHeader } from "../../../src/protocol/ordering/fence.ts";
import {
  decodeMemberListRequest,
  encodeMemberListResponse,
} from "../../../src/protocol/proto/clusterCodec.ts";
import {
  decodePutRequest,
  decodeRangeRequest,
} from "../../../src/protocol/proto/decodeRequests.ts";
import { writeHeader } from "../../../src/protocol/proto/encodeResponses.ts";
import {
  encodeHealthCheckResponse,
  healthDetails,
  ServingStatus,
} from "../../../src/protocol/proto/healthCodec.ts";
import {
  decodeLeaseIdRequest,
  encodeLeaseTtlResponse,
} from "../../../src/protocol/proto/leaseCodec.ts";
import {
  decodeStatusResponse,
  encodeStatusResponse,
} from "../../../src/protocol/proto/maintenanceCodec.ts";
import { encode } from "../../../src/protocol/proto/message.ts";
import {
  decodeWatchRequest,
  encodeEvent,
  encodeWatchResponse,
} from "../../../src/protocol/proto/watchCodec.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { type ModelMember, slowMs } from "./cluster.ts";
import type { Greeting, Receiver, SimSocket } from "./network.ts";
import type { VirtualTimer } from "./virtualTime.ts";

export const leaseTtlSec = 6;
/** A read of this key returns a long value. */
export const longKey = "long";
export const longBytes = 250_000;
const shortBytes = 100;
const requestMsMax = 7_000;
const watchPath = "/etcdserverpb.Watch/Watch";

const writer = new Writer();

/** A request that waits for the member's peers. */
interface Waiting {
  readonly id: number;
  readonly sinceMs: number;
  readonly complete: () => void;
}

interface OpenStream {
  readonly path: string;
  readonly requiresLeader: boolean;
  watch?: { readonly id: number; nextRevision: number };
}

export class MemberSide implements Receiver {
  readonly member: ModelMember;
  owner = "";

  readonly #socket: SimSocket;
  /** If a proxy ends the connection, the status with which it responds for a dead member. */
  readonly #proxyStatus: number | undefined;
  readonly #headers = new Map<string, string>();
  readonly #waiting = new Set<Waiting>();
  readonly #streams = new Map<number, OpenStream>();
  /** The requests that a proxy has passed to a frozen member. */
  readonly #unread: ((side: Receiver) => void)[] = [];
  #heartbeat: VirtualTimer | undefined;
  #isWebSocket = false;
  #cancelCount = 0;

  constructor(member: ModelMember, socket: SimSocket, proxyStatus?: number) {
    this.member = member;
    this.#socket = socket;
    this.#proxyStatus = proxyStatus;
    member.sides.add(this);

    socket.on("data", ({ atMember, bytes }) => {
      const isHeld = member.condition === "frozen" && this.#heartbeat !== undefined;
      if (atMember !== undefined && isHeld) this.#unread.push(atMember);
      else atMember?.(this);
      // HTTP/2 acknowledges long requests as they arrive.
      if (bytes > 1_000 && !this.#isWebSocket) socket.write({ bytes: 13 });
    });
    socket.on("end", () => socket.end());
    socket.on("close", () => {
      member.sides.delete(this);
      if (this.#heartbeat !== undefined) this.#heartbeat.run = undefined;
    });
    if (this.#isRunning) socket.resume();
  }

  /** Whether the process at this end of the connection runs. */
  get #isRunning(): boolean {
    return this.member.condition !== "frozen" || this.#proxyStatus !== undefined;
  }

  reset(): void {
    this.#socket.resetAndDestroy();
  }

  onConditionChanged(wasFrozen: boolean): void {
    const { condition } = this.member;
    const hasRestarted = condition === "killed" || condition === "repairing";

    if (hasRestarted && this.#proxyStatus === undefined) {
      this.reset();
    } else if (hasRestarted) {
      const ids = [...this.#streams.keys(), ...[...this.#waiting].map(({ id }) => id)];
      for (const id of ids) this.#fail(id, proxyFailure(502));
    } else if (!this.#isRunning) {
      this.#socket.pause();
    } else if (wasFrozen) {
      this.#socket.resume();
      for (const request of this.#unread.splice(0)) request(this);
    }
  }

  onLeaderChanged(): void {
    if (!this.#isWebSocket) return;
    const { leader, term, id } = this.member;
    this.#send((listener) => listener.onLeader({ leader, term, self: id }));
  }

  continue(): void {
    const { member } = this;
    const { nowMs } = member.cluster.time;

    for (const waiting of this.#waiting) {
      const waitedMs = nowMs - waiting.sinceMs;
      const isReady = member.keepsUp && (member.condition !== "slow" || waitedMs >= slowMs);
      if (isReady) {
        this.#waiting.delete(waiting);
        waiting.complete();
      } else if (waitedMs >= requestMsMax) {
        this.#fail(waiting.id, errTimeout);
      }
    }

    for (const [id, stream] of this.#streams) {
      const isAlone = member.condition === "cutOff" && member.leader === 0n;
      if (stream.requiresLeader && isAlone) this.#fail(id, errNoLeader);
      else if (member.keepsUp) this.#sendEvents(id, stream);
    }
  }

  onGreeting({ owner, isWebSocket }: Greeting): void {
    const { cluster } = this.member;
    this.owner = owner;
    cluster.onConnected(this, this.member);
    this.#isWebSocket =
      isWebSocket && this.#proxyStatus === undefined && cluster.options.release !== "etcd";

    this.#socket.write({ bytes: shortBytes, isGreeting: true });
    this.onLeaderChanged();
    this.#heartbeat = cluster.time.every(heartbeatMs, () => {
      if (this.#isRunning) this.#send(() => {});
    });
  }

  onHeader(name: string, value: string): void {
    this.#headers.set(name, value);
  }

  onCancel(id: number): void {
    this.#cancelCount++;
    this.#forget(id);
  }

  onCall({ id, requiresLeader }: CallHead, path: string, message: Uint8Array): void {
    const { member } = this;
    const needsLeader = requiresLeader || this.#headers.get("hasleader") === "true";
    const isEtcd = member.cluster.options.release === "etcd";
    // Only gRPC serves the methods of the dashboard.
    const isUnknown =
      path.startsWith(isEtcd ? "/quorlet." : "/quorlet.Inspect/") && (isEtcd || this.#isWebSocket);

    if (member.condition === "killed") this.#failAsProxy(id, path);
    else if (isUnknown) this.#fail(id, errServiceNotServed(path));
    else if (needsLeader && member.leader === 0n) this.#fail(id, errNoLeader);
    else this.#serve(id, path, message);
  }

  onOpen({ id, flags }: OpenHead, path: string): void {
    const requiresLeader = (flags & StreamFlag.requiresLeader) !== 0;
    const { condition, leader } = this.member;

    if (condition === "killed") this.#failAsProxy(id, path);
    else if (requiresLeader && leader === 0n) this.#fail(id, errNoLeader);
    else if (condition === "repairing") this.#fail(id, errCannotServe);
    else this.#streams.set(id, { path, requiresLeader });
  }

  onMessage(id: number, message: Uint8Array): void {
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    const { member } = this;

    if (stream.path !== watchPath) {
      const lease = parsed(decodeLeaseIdRequest(message));
      this.#afterQuorum(id, false, () => this.#renew(id, lease.id, "onMessage"));
      return;
    }

    const request = parsed(decodeWatchRequest(message));
    if (request.kind !== "create") return;
    const { watchId, startRevision } = request.create;
    if (stream.requiresLeader) member.cluster.onRequest(this);

    const nextRevision = startRevision || member.cluster.revision + 1;
    stream.watch = { id: Number(watchId), nextRevision };
    this.#sendWatchResponse(id, stream.watch.id, undefined);
  }

  #serve(id: number, path: string, message: Uint8Array): void {
    const { cluster } = this.member;

    switch (path) {
      case "/grpc.health.v1.Health/Check":
        this.#checkHealth(id);
        break;
      case "/quorlet.Inspect/Hello":
        this.#greet(id);
        break;
      case "/etcdserverpb.Maintenance/Status":
        this.#asUser(id, () => this.#reportStatus(id));
        break;
      case "/etcdserverpb.Auth/Authenticate":
        this.#logIn(id);
        break;
      case "/etcdserverpb.Cluster/MemberList":
        this.#asUser(id, () => this.#listMembers(id, message));
        break;
      case "/etcdserverpb.KV/Range":
        this.#afterQuorum(id, false, () => this.#asUser(id, () => this.#read(id, message)));
        break;
      case "/etcdserverpb.KV/Put":
        cluster.onRequest(this);
        this.#afterQuorum(id, true, () => this.#put(id, message));
        break;
      case "/etcdserverpb.Lease/LeaseGrant":
        this.#afterQuorum(id, true, () => this.#renew(id, BigInt(id), "onResponse"));
        break;
      case "/etcdserverpb.Lease/LeaseRevoke":
        this.#afterQuorum(id, true, () => this.#fail(id, errLeaseNotFound));
        break;
      case fencePath:
        if (cluster.options.release !== "current") this.#fail(id, errServiceNotServed(path));
        else this.#afterQuorum(id, true, () => this.#fence(id, message));
        break;
      default:
        throw new Error(`the model lacks ${path}`);
    }
  }

  #greet(id: number): void {
    const { clusterId, historyId } = this.member.cluster.options;
    const hello = { clusterId: clusterId.toString(16), historyId, id: `${this.member.id}` };
    this.#respond(id, utf8Bytes(JSON.stringify(hello)));
  }

  #reportStatus(id: number): void {
    const { header, cluster } = this.member;
    const { release, historyId } = cluster.options;
    const status = parsed(decodeStatusResponse(emptyBytes));
    const history = { historyId: release === "etcd" ? undefined : historyId };
    this.#respond(id, encodeStatusResponse(writer, header, { ...status, ...history }));
  }

  #logIn(id: number): void {
    const respond = (): void =>
      this.#respond(id, encode("etcdserverpb.AuthenticateResponse", { token: "token" }));

    if (this.member.cluster.options.needsLogin) this.#afterQuorum(id, false, respond);
    else this.#fail(id, errAuthNotEnabled);
  }

  #read(id: number, message: Uint8Array): void {
    const isLong = utf8Text(parsed(decodeRangeRequest(message)).key) === longKey;
    this.#respond(id, undefined, isLong ? longBytes : shortBytes);
  }

  #fence(id: number, message: Uint8Array): void {
    const { session, cancelCount } = parsed(fenceCodec.decode(message));
    this.member.cluster.fences.set(session, cancelCount);
    this.#respond(id);
  }

  #checkHealth(id: number): void {
    const { cluster, isDiskFull, id: memberId } = this.member;
    const { release, clusterId, historyId } = cluster.options;
    const status = ServingStatus.serving;
    const details = { status, isDiskFull, clusterId, memberId, historyId };
    const response =
      release === "current"
        ? healthDetails.encode(writer, details)
        : encodeHealthCheckResponse(writer, status);
    this.#respond(id, response);
  }

  #listMembers(id: number, message: Uint8Array): void {
    const { member } = this;
    const respond = (): void => {
      const members = member.cluster.members.map((one) => ({
        id: one.id,
        name: `m${one.id}`,
        peerUrls: [],
        clientUrls: [one.clientUrl],
        isLearner: false,
      }));
      this.#respond(id, encodeMemberListResponse(writer, member.header, { members }));
    };

    if (parsed(decodeMemberListRequest(message)).linearizable) {
      this.#afterQuorum(id, false, respond);
    } else {
      respond();
    }
  }

  /** The value of a put begins with its number. */
  #put(id: number, message: Uint8Array): void {
    const { cluster } = this.member;
    const { key, value } = parsed(decodePutRequest(message));
    const isFenced =
      this.#cancelCount < (cluster.fences.get(this.#headers.get(sessionHeader) ?? "") ?? 0);

    if (isFenced) {
      this.#fail(id, errTimeout);
    } else if (cluster.hasAlarm) {
      this.#fail(id, errNoSpace);
    } else {
      cluster.onApplied(utf8Text(key), Number.parseInt(utf8Text(value.subarray(0, 10)), 10));
      this.#respond(id);
    }
  }

  #renew(id: number, leaseId: bigint, event: "onResponse" | "onMessage"): void {
    const reply = { id: LeaseId(leaseId), ttlSec: leaseTtlSec };
    const response = Uint8Array.from(encodeLeaseTtlResponse(writer, this.member.header, reply));
    this.member.cluster.onRenewal(this);
    this.#send((listener) => listener[event](id, response));
  }

  #sendEvents(id: number, { watch }: OpenStream): void {
    if (watch === undefined) return;
    for (; watch.nextRevision <= this.member.cluster.revision; watch.nextRevision++) {
      this.#sendWatchResponse(id, watch.id, watch.nextRevision);
    }
  }

  /** Without a revision, it confirms the watch. */
  #sendWatchResponse(id: number, watchId: number, revision: number | undefined): void {
    const { header, cluster } = this.member;
    if (revision !== undefined) {
      writer.integer(0x18, revision);
      writer.string(0x0a, "watched");
      const event = encodeEvent("put", writer.finish(), undefined);
      writer.raw(event);
    }

    const created = revision === undefined;
    const end = { canceled: false, compactRevision: 0, cancelReason: "", fragment: false };
    const response = Uint8Array.from(
      encodeWatchResponse(writer, header, { watchId, created, ...end }),
    );
    this.#send((listener) => listener.onMessage(id, response), cluster.eventBytes[revision ?? 0]);
  }

  #asUser(id: number, serve: () => void): void {
    const isDenied = this.member.cluster.options.needsLogin && !this.#headers.get("token");
    if (isDenied) this.#fail(id, errUserEmpty);
    else serve();
  }

  #afterQuorum(id: number, isWrite: boolean, complete: () => void): void {
    const { member } = this;
    const { time } = member.cluster;
    const rejection = member.rejection(isWrite);

    if (rejection !== undefined) {
      this.#fail(id, rejection);
    } else if (member.keepsUp && member.condition !== "slow") {
      complete();
    } else {
      this.#waiting.add({ id, sinceMs: time.nowMs, complete });
      if (member.condition !== "slow") return;
      time.after(slowMs + 1, () => {
        if (member.condition !== "frozen") this.continue();
      });
    }
  }

  #respond(id: number, message?: Uint8Array, bytes = shortBytes): void {
    if (message === undefined) writeHeader(writer, this.member.header);
    const response = Uint8Array.from(message ?? writer.finish());
    this.#send((listener) => listener.onResponse(id, response), bytes);
  }

  #failAsProxy(id: number, path: string): void {
    this.#fail(id, finalIfUnrouted(path, proxyFailure(this.#proxyStatus ?? 502)));
  }

  #fail(id: number, failure: Failure): void {
    this.#forget(id);
    this.#send((listener) => listener.onFailure(id, failure));
  }

  #forget(id: number): void {
    this.#streams.delete(id);
    for (const waiting of this.#waiting) {
      if (waiting.id === id) this.#waiting.delete(waiting);
    }
  }

  #send(atClient: (listener: TransportListener) => void, bytes = shortBytes): void {
    this.#socket.write({ bytes: bytes || shortBytes, atClient });
  }
}

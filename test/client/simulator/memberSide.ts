// How a modelled member, or the proxy before it, treats the requests of one connection.
import { LeaseId } from "../../../src/base/brand.ts";
import { emptyBytes, utf8Bytes, utf8Text } from "../../../src/base/bytes.ts";
import {
  errAuthNotEnabled,
  errCannotServe,
  errInvalidAuthToken,
  errLeaseNotFound,
  errMalformed,
  errNoLeader,
  errNoSpace,
  errServiceNotServed,
  errStopped,
  errTimeout,
  errTimeoutLeaderFail,
  errTooManyRequests,
  errUserEmpty,
} from "../../../src/base/errors.ts";
import { streamReset } from "../../../src/client/connection/proxyErrors.ts";
import type { CallHead, TransportListener } from "../../../src/client/connection/transport.ts";
import { parsed } from "../../../src/client/kv/results.ts";
import { FenceLimit } from "../../../src/member/ordering/fenceLimit.ts";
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
  detailsRequest,
  encodeHealthCheckResponse,
  healthDetails,
  ServingStatus,
} from "../../../src/protocol/proto/healthCodec.ts";
import {
  decodeLeaseGrantRequest,
  decodeLeaseIdRequest,
  encodeLeaseTtlResponse,
} from "../../../src/protocol/proto/leaseCodec.ts";
import {
  decodeStatusResponse,
  encodeStatusResponse,
} from "../../../src/protocol/proto/maintenanceCodec.ts";
import { encode } from "../../../src/protocol/proto/message.ts";
import { Malformed } from "../../../src/protocol/proto/reader.ts";
import {
  decodeWatchRequest,
  encodeEvent,
  encodeWatchResponse,
} from "../../../src/protocol/proto/watchCodec.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import type { ModelStore } from "./busy/store.ts";
import { callStore, isStoreCall, openStoreStream, type StoreStream } from "./busy/storeService.ts";
import { type ModelMember, slowMs } from "./cluster.ts";
import type { Greeting, Receiver, SimSocket } from "./network.ts";
import { applyFilter, createStatusFailure, isEtcdPath, type ProxyOptions } from "./proxy.ts";
import type { VirtualTimer } from "./virtualTime.ts";

/** Only leases of this TTL are held for long enough to be renewed. */
export const leaseTtlSec = 6;
/** A read of this key returns a long value. */
export const longKey = "long";
export const longBytes = 250_000;
const shortBytes = 100;
const requestMsMax = 7_000;
const watchPath = "/etcdserverpb.Watch/Watch";
const errEmptyFence = errMalformed("session must have 1 to 32 characters, not 0");
/** The fields after the header. */
const txnResult = encode("etcdserverpb.TxnResponse", {
  succeeded: true,
  responses: [{ response_range: { header: {} } }],
});

/** The client and the gateway read this key to test a member. */
const probedKey = "health";

const writer = new Writer();

const readKey = (range: Uint8Array): string => utf8Text(parsed(decodeRangeRequest(range)).key);
const isSerializable = (range: Uint8Array): boolean =>
  parsed(decodeRangeRequest(range)).serializable;

function wantsDetails(message: Uint8Array): boolean {
  const request = detailsRequest.decode(message);
  return !(request instanceof Malformed) && request.wantsDetails;
}

/** A request that waits for the member's peers. */
interface Waiting {
  readonly id: number;
  readonly sinceMs: number;
  /** It completes no earlier than this. */
  readonly dueMs: number;
  readonly complete: () => void;
}

interface LeaseReply {
  readonly id: LeaseId;
  readonly ttlSec: number;
}

interface OpenStream {
  readonly path: string;
  readonly requiresLeader: boolean;
  readonly ofStore: StoreStream | undefined;
  watch?: { readonly id: number; nextRevision: number };
}

export class MemberSide implements Receiver {
  member: ModelMember;
  owner = "";
  connection: object = this;

  readonly #socket: SimSocket;
  /** The proxy that ends the connection. */
  readonly #proxy: ProxyOptions | undefined;
  readonly #headers = new Map<string, string>();
  readonly #waiting = new Set<Waiting>();
  readonly #streams = new Map<number, OpenStream>();
  /** The requests that a proxy has passed to a frozen member. */
  readonly #unread: ((side: Receiver) => void)[] = [];
  /** Its ticks are milliseconds. */
  readonly #fenceLimit = new FenceLimit(1);
  #heartbeat: VirtualTimer | undefined;
  #isGreeted = false;
  #isVanished = false;
  #isWebSocket = false;
  #isDrainAcknowledged = false;
  #cancelCount = 0;
  #requestCount = 0;

  constructor(member: ModelMember, socket: SimSocket, proxy?: ProxyOptions) {
    this.member = member;
    this.#socket = socket;
    this.#proxy = proxy;
    member.sides.add(this);

    socket.on("data", ({ atMember, bytes, marks, path }) => {
      if (path !== undefined && !this.#acceptRequest()) return;

      // A proxy responds to these itself.
      const isForProxy = marks === "ping" || this.#applyFilter(path) !== undefined;
      const isHeld = this.member.condition === "frozen" && this.#isGreeted && !isForProxy;
      if (atMember !== undefined && isHeld) this.#unread.push(atMember);
      else atMember?.(this);
      // HTTP/2 acknowledges long requests as they arrive.
      if (bytes > 1_000 && !this.#isWebSocket) socket.write({ bytes: 13 });
    });
    socket.on("end", () => socket.end());
    socket.on("close", () => {
      this.member.sides.delete(this);
      if (this.#heartbeat !== undefined) this.#heartbeat.run = undefined;
    });
    if (this.#isRunning) socket.resume();
  }

  /** @returns false if the proxy has retired the connection before. */
  #acceptRequest(): boolean {
    const acceptedCount = this.#proxy?.requestsMax ?? Number.POSITIVE_INFINITY;
    this.#requestCount++;
    if (this.#requestCount === acceptedCount) {
      this.#socket.write({ bytes: 17, marks: "goAway", acceptedCount });
      this.member.cluster.listener.onRetired?.(this);
    }
    return this.#requestCount <= acceptedCount;
  }

  /** Whether the process at this end of the connection runs. */
  get #isRunning(): boolean {
    return this.member.condition !== "frozen" || this.#proxy !== undefined;
  }

  get responds(): boolean {
    const { acceptsConnections, condition } = this.member;
    const isOpen = !this.#socket.destroyed && !this.#socket.writableEnded && !this.#isVanished;
    return isOpen && acceptsConnections && condition !== "frozen";
  }

  get isVanished(): boolean {
    return this.#isVanished;
  }

  reset(): void {
    this.#socket.resetAndDestroy();
  }

  setVanished(isVanished: boolean): void {
    this.#isVanished = isVanished;
    for (const socket of [this.#socket, this.#socket.peer]) {
      if (isVanished) socket.pause();
      else socket.resume();
    }
  }

  onReplaced(member: ModelMember): void {
    if (this.#proxy === undefined) return;
    this.member.sides.delete(this);
    this.member = member;
    member.sides.add(this);
  }

  onConditionChanged(wasFrozen: boolean): void {
    const { condition } = this.member;
    const hasRestarted = condition === "killed" || condition === "repairing";

    if (hasRestarted && this.#proxy === undefined) {
      this.reset();
    } else if (hasRestarted) {
      const ids = [...this.#streams.keys(), ...[...this.#waiting].map(({ id }) => id)];
      for (const id of ids) this.#fail(id, createStatusFailure(watchPath, 502));
    } else if (condition === "stopping") {
      this.#drain();
    } else if (!this.#isRunning) {
      this.#socket.pause();
    } else if (wasFrozen) {
      this.#socket.resume();
      for (const request of this.#unread.splice(0)) request(this);
    }
  }

  #drain(): void {
    if (this.#proxy === undefined) this.#socket.write({ bytes: 20, marks: "goAway" });
    // With gRPC, the client has already ended its streams when these failures arrive.
    for (const id of this.#streams.keys()) this.#fail(id, errStopped);
  }

  /** A gRPC connection ends with its last call or stream. */
  #closeIfDrained(): void {
    const isIdle = this.#waiting.size === 0 && this.#streams.size === 0;
    if (!this.#isDrainAcknowledged || !isIdle) return;
    this.#afterMemberDelay(() => this.#socket.end());
  }

  /** The calls that were sent before the announcement arrived have been received. */
  onDrainAcknowledged(): void {
    this.#isDrainAcknowledged = true;
    this.#closeIfDrained();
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
      if (member.keepsUp && nowMs >= waiting.dueMs) {
        this.#waiting.delete(waiting);
        waiting.complete();
        this.#closeIfDrained();
      } else if (nowMs - waiting.sinceMs >= requestMsMax && !member.isStuck) {
        this.#fail(waiting.id, errTimeout);
      }
    }

    for (const [id, stream] of this.#streams) {
      const isApart = member.condition === "cutOff" || !member.cluster.hasQuorum;
      if (stream.requiresLeader && isApart && member.leader === 0n) this.#fail(id, errNoLeader);
      else if (member.keepsUp) this.#sendEvents(id, stream);
    }
  }

  onGreeting({ owner, connection, isWebSocket }: Greeting): void {
    const { cluster } = this.member;
    this.owner = owner;
    this.connection = connection;
    this.#isGreeted = true;
    this.#isWebSocket = isWebSocket;
    cluster.listener.onConnected?.(this);

    this.#socket.write({ bytes: shortBytes, marks: "greeting" });
    this.onLeaderChanged();
    if (this.member.condition === "stopping") this.#drain();
    if (!isWebSocket) return;

    this.#heartbeat = cluster.time.every(heartbeatMs, () => {
      if (this.#isRunning) this.#send(() => {});
    });
  }

  onPing(): void {
    this.#socket.write({ bytes: 17 });
  }

  onHeader(name: string, value: string): void {
    this.#headers.set(name, value);
  }

  onCancel(id: number): void {
    this.#cancelCount++;
    this.#forget(id);
    this.#closeIfDrained();
  }

  onCall({ id, requiresLeader }: CallHead, path: string, message: Uint8Array): void {
    if (this.#closeIfInUse(id)) return;

    const { member } = this;
    const { store } = member.cluster;
    const needsLeader = requiresLeader || this.#headers.get("hasleader") === "true";
    const filtered = this.#applyFilter(path);
    if (!isEtcdPath(path)) member.cluster.listener.onOtherPath?.(this, path);

    if (filtered === "close") this.#closeAsProxy(id);
    else if (filtered !== undefined) this.#fail(id, filtered);
    else if (member.cluster.proxiesRefuseCalls) this.#refuse(id, message);
    else if (this.#isAnsweredByProxy) this.#failAsProxy(id, path);
    else if (this.#lacks(path)) this.#fail(id, errServiceNotServed(path));
    else if (needsLeader && member.leader === 0n) this.#fail(id, errNoLeader);
    else if (store && isStoreCall(path)) this.#callStore(id, store, path, message);
    else this.#serve(id, path, message);
  }

  /** A request with the ID of an open stream violates the protocol. */
  #closeIfInUse(id: number): boolean {
    const isInUse = this.#streams.has(id);
    if (isInUse) this.reset();
    return isInUse;
  }

  /** The transport of 0.18.0 takes REFUSED_STREAM for any other reset. */
  #refuse(id: number, message: Uint8Array): void {
    this.member.cluster.refusedCallCount++;
    this.#send((listener) => {
      if (Reflect.has(listener, "onRefused")) listener.onRefused(id, message);
      else listener.onFailure(id, streamReset);
    });
  }

  /** HAProxy first resets the stream. */
  #closeAsProxy(id: number): void {
    if (this.#proxy?.services === undefined) {
      this.#socket.destroy();
      return;
    }

    const atClient = (listener: TransportListener): void => listener.onFailure(id, streamReset);
    this.#socket.write({ bytes: 30, marks: "goAway", atClient });
    this.#socket.end();
  }

  #lacks(path: string): boolean {
    const { options, isAnonymous } = this.member.cluster;
    if (isAnonymous && /\/(Hello|(Auth)?Status|Check|MemberList)$/.test(path)) return true;
    if (options.release === "etcd") return path.startsWith("/quorlet.");
    // Only gRPC serves the methods of the dashboard.
    return this.#isWebSocket && path.startsWith("/quorlet.Inspect/");
  }

  #applyFilter(path: string | undefined): ReturnType<typeof applyFilter> {
    return this.#proxy && path !== undefined ? applyFilter(this.#proxy, path) : undefined;
  }

  get #isAnsweredByProxy(): boolean {
    return this.#proxy !== undefined && !this.member.acceptsConnections;
  }

  onOpen({ id, flags }: OpenHead, path: string): void {
    if (this.#closeIfInUse(id)) return;

    const requiresLeader = (flags & StreamFlag.requiresLeader) !== 0;
    const { condition, leader, cluster } = this.member;
    const asksForIds = path === watchPath && !requiresLeader;

    if (this.#isAnsweredByProxy) this.#failAsProxy(id, path);
    else if (condition === "stopping") this.#fail(id, errStopped);
    else if (asksForIds && cluster.isAnonymous) this.#fail(id, errServiceNotServed(path));
    else if (requiresLeader && leader === 0n) this.#fail(id, errNoLeader);
    else if (condition === "repairing") this.#fail(id, errCannotServe);
    else this.#streams.set(id, { path, requiresLeader, ofStore: this.#openStoreStream(id, path) });
  }

  #openStoreStream(id: number, path: string): StoreStream | undefined {
    const { member } = this;
    const { store, options } = member.cluster;
    if (store === undefined) return undefined;

    const token = this.#headers.get("token");
    return openStoreStream(store, path, {
      member,
      isLoggedOut: () => options.needsLogin && token !== member.cluster.token,
      send: (message) => {
        const kept = Buffer.from(message);
        this.#send((listener) => listener.onMessage(id, kept), kept.length);
      },
      end: (error) => {
        this.#forget(id);
        this.#send((listener) => (error ? listener.onFailure(id, error) : listener.onEnd(id)));
      },
    });
  }

  #callStore(id: number, store: ModelStore, path: string, message: Uint8Array): void {
    const serve = (): void => {
      const response = this.#isFenced ? errTimeout : callStore(store, path, message, this.member);
      if (response instanceof Uint8Array) this.#respond(id, response, response.length);
      else this.#fail(id, response);
    };
    this.#afterQuorum(id, false, () => this.#asUser(id, serve));
  }

  onMessage(id: number, message: Uint8Array): void {
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    const { member } = this;

    if (stream.ofStore !== undefined) {
      this.#afterQuorum(id, false, () => stream.ofStore?.onMessage(message));
      return;
    }

    if (stream.path !== watchPath) {
      const lease = parsed(decodeLeaseIdRequest(message));
      this.#afterQuorum(id, false, () =>
        this.#renew(id, { id: lease.id, ttlSec: leaseTtlSec }, "onMessage"),
      );
      return;
    }

    const request = parsed(decodeWatchRequest(message));
    if (request.kind !== "create") return;
    const { watchId, startRevision } = request.create;
    if (stream.requiresLeader) member.cluster.listener.onRequest?.(this);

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
        if (this.member.isStuck) this.#wait(id, 0, () => this.#reportStatus(id));
        else this.#asUser(id, () => this.#reportStatus(id));
        break;
      case "/etcdserverpb.Auth/Authenticate":
        this.#logIn(id);
        break;
      case "/etcdserverpb.Auth/AuthStatus":
        this.#afterQuorum(id, false, () => this.#respond(id));
        break;
      case "/etcdserverpb.Cluster/MemberList":
        if (cluster.options.release === "current" && wantsDetails(message)) this.#checkHealth(id);
        else this.#asUser(id, () => this.#listMembers(id, message));
        break;
      case "/etcdserverpb.KV/Range":
        if (readKey(message) !== probedKey) cluster.listener.onRequest?.(this);
        if (isSerializable(message)) this.#asUser(id, () => this.#read(id, message));
        else this.#afterQuorum(id, false, () => this.#asUser(id, () => this.#read(id, message)));
        break;
      // Only transactions that read are modelled.
      case "/etcdserverpb.KV/Txn":
        cluster.listener.onRequest?.(this);
        this.#afterQuorum(id, false, () => this.#asUser(id, () => this.#respondToTxn(id)));
        break;
      case "/etcdserverpb.KV/Put":
        cluster.listener.onRequest?.(this);
        this.#write(id, () => this.#put(id, message));
        break;
      case "/etcdserverpb.Lease/LeaseGrant":
        cluster.listener.onRequest?.(this);
        this.#write(id, () => this.#grant(id, message));
        break;
      case "/etcdserverpb.Lease/LeaseRevoke":
        this.#afterQuorum(id, true, () => this.#revoke(id, message));
        break;
      case fencePath:
        if (cluster.options.release !== "current") this.#fail(id, errServiceNotServed(path));
        else if (message.length > 0) this.#fence(id, message);
        else this.#asUser(id, () => this.#fail(id, errEmptyFence));
        break;
      default:
        throw new Error(`the model lacks ${path}`);
    }
  }

  #greet(id: number): void {
    const { clusterId, historyId } = this.member.cluster.options;
    const hello = { clusterId: clusterId.toString(16), historyId, id: this.member.id.toString(16) };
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
    const { cluster } = this.member;
    const respond = (): void =>
      this.#respond(id, encode("etcdserverpb.AuthenticateResponse", { token: cluster.token }));

    if (cluster.options.needsLogin) this.#afterQuorum(id, false, respond);
    else this.#fail(id, errAuthNotEnabled);
  }

  #read(id: number, message: Uint8Array): void {
    this.#respond(id, undefined, readKey(message) === longKey ? longBytes : shortBytes);
  }

  #respondToTxn(id: number): void {
    writeHeader(writer, this.member.header);
    this.#respond(id, Buffer.concat([writer.finish(), txnResult]));
  }

  #fence(id: number, message: Uint8Array): void {
    const { member, session, cancelCount } = parsed(fenceCodec.decode(message));
    const { cluster } = this.member;

    const apply = (): void => {
      cluster.fences.set(session, Math.max(cancelCount, cluster.fences.get(session) ?? 0));
      this.#wait(id, cluster.drawAcknowledgementMs(member), () => this.#respond(id));
    };

    this.#write(id, () => {
      if (!this.#fenceLimit.admits(this, cluster.time.nowMs)) {
        this.#fail(id, errTooManyRequests);
      } else if (cluster.failingFenceCount > 0) {
        cluster.failingFenceCount--;
        this.#fail(id, errTimeoutLeaderFail);
      } else {
        this.#commit(id, apply);
      }
    });
  }

  #revoke(id: number, message: Uint8Array): void {
    this.member.cluster.listener.onRevoked?.(this, parsed(decodeLeaseIdRequest(message)).id);
    this.#commit(id, () => this.#fail(id, errLeaseNotFound));
  }

  #checkHealth(id: number): void {
    const { cluster, isDiskFull, id: memberId } = this.member;
    const { release, clusterId, historyId, lineage } = cluster.options;
    const status = ServingStatus.serving;
    const details = { status, isDiskFull, clusterId, memberId, historyId, lineage };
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

  get #isFenced(): boolean {
    const session = this.#headers.get(sessionHeader) ?? "";
    return this.#cancelCount < (this.member.cluster.fences.get(session) ?? 0);
  }

  /** The value of a put begins with its number. */
  #put(id: number, message: Uint8Array): void {
    const { cluster } = this.member;
    const { value } = parsed(decodePutRequest(message));

    if (this.#isFenced) {
      this.#fail(id, errTimeout);
    } else if (cluster.hasAlarm) {
      this.#fail(id, errNoSpace);
    } else {
      // Its place in the log is certain from now on, even if it is cancelled.
      cluster.listener.onApplied?.(this, Number.parseInt(utf8Text(value.subarray(0, 10)), 10));
      this.#commit(id, () => this.#respond(id));
    }
  }

  #grant(id: number, message: Uint8Array): void {
    const { ttlSec } = parsed(decodeLeaseGrantRequest(message));
    this.#commit(id, () => this.#renew(id, { id: LeaseId(BigInt(id)), ttlSec }, "onResponse"));
  }

  #renew(id: number, reply: LeaseReply, event: "onResponse" | "onMessage"): void {
    const response = Uint8Array.from(encodeLeaseTtlResponse(writer, this.member.header, reply));
    this.member.cluster.listener.onRenewal?.(this);
    this.#send((listener) => listener[event](id, response));
  }

  #sendEvents(id: number, { watch, ofStore }: OpenStream): void {
    ofStore?.continue?.();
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
    const { options, token: validToken } = this.member.cluster;
    const token = this.#headers.get("token");

    if (!options.needsLogin || token === validToken) serve();
    else this.#fail(id, token ? errInvalidAuthToken : errUserEmpty);
  }

  #write(id: number, propose: () => void): void {
    this.#afterQuorum(id, true, () => this.#asUser(id, propose));
  }

  #commit(id: number, complete: () => void): void {
    this.#wait(id, this.member.cluster.drawCommitMs(), complete);
  }

  #afterQuorum(id: number, isWrite: boolean, complete: () => void): void {
    const rejection = this.member.rejection(isWrite);

    if (rejection !== undefined) this.#fail(id, rejection);
    else this.#wait(id, this.member.condition === "slow" ? slowMs : 0, complete);
  }

  /** Waits for this time, and until the member keeps up with a quorum. */
  #wait(id: number, delayMs: number, complete: () => void): void {
    const { time } = this.member.cluster;
    if (delayMs === 0 && this.member.keepsUp) {
      complete();
      return;
    }

    this.#waiting.add({ id, sinceMs: time.nowMs, dueMs: time.nowMs + delayMs, complete });
    if (delayMs === 0) return;
    time.after(delayMs, () => {
      if (this.member.condition !== "frozen" && !this.#socket.destroyed) this.continue();
    });
  }

  #respond(id: number, message?: Uint8Array, bytes = shortBytes): void {
    if (message === undefined) writeHeader(writer, this.member.header);
    const response = new Uint8Array(message ?? writer.finish());
    this.#send((listener) => listener.onResponse(id, response), bytes);
  }

  #failAsProxy(id: number, path: string): void {
    this.#fail(id, createStatusFailure(path, this.#proxy?.deadStatus ?? 502));
  }

  #fail(id: number, failure: Failure): void {
    this.#forget(id);
    this.#send((listener) => listener.onFailure(id, failure));
    this.#closeIfDrained();
  }

  #forget(id: number): void {
    this.#streams.delete(id);
    for (const waiting of this.#waiting) {
      if (waiting.id === id) this.#waiting.delete(waiting);
    }
  }

  #send(deliver: (listener: TransportListener) => void, bytes = shortBytes): void {
    const { cluster } = this.member;
    const atClient = (listener: TransportListener): void => {
      cluster.listener.onDelivered?.(this, cluster);
      deliver(listener);
    };
    this.#afterMemberDelay(() => this.#socket.write({ bytes: bytes || shortBytes, atClient }));
  }

  #afterMemberDelay(run: () => void): void {
    const delayMs = this.#proxy?.memberDelayMs;
    if (delayMs === undefined) run();
    else this.member.cluster.time.after(delayMs, run);
  }
}

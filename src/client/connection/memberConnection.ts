// The client's connection to one member: its port, the unsent batch, and the unanswered calls.
import { MemberId } from "../../base/brand.ts";
import { emptyBytes, joinBytes } from "../../base/bytes.ts";
import {
  EtcdError,
  errLeaderChanged,
  errNoLeader,
  errTimeoutLeaderFail,
  errUnhealthy,
  StatusCode,
} from "../../base/errors.ts";
import {
  BatchWriter,
  type Failure,
  type LeaderChange,
  type ResponseVisitor,
  readResponses,
} from "../../protocol/batch/callBatch.ts";
import type { BatchPort } from "./batchPort.ts";
import { BatchStream, type StreamSpec } from "./batchStream.ts";

/** A batch of at least this size is sent before the turn ends. */
const batchBytesMax = 1 << 20;

/** Every member answers this call, even if it does not implement it. */
export const probePath = "/grpc.health.v1.Health/Check";
/**
 * Checks without a sign of life before the member gets a probe. After twice as many, it counts as
 * silent.
 */
const quietChecksMax = 2;

/** These errors describe the cluster, not the member that returns them. */
const clusterErrors = [errLeaderChanged, errTimeoutLeaderFail, errUnhealthy];

/** Whether the member cannot serve requests that another member may be able to serve. */
export const isMemberFault = ({ code, message }: Failure): boolean =>
  code === StatusCode.unavailable && !clusterErrors.some((error) => error.message === message);

/** An unanswered call. `id`, `method` and `timeoutMs` are as in protocol/batch/callBatch.ts. */
export interface PendingCall {
  readonly id: number;
  readonly method: number;
  readonly timeoutMs: number;
  readonly deadlineMs: number;
  readonly messageBytes: number;
  /** A copy of the message if the call may be repeated. */
  readonly repeat: Uint8Array | undefined;
  /** How often the call was sent. */
  attempts: number;
  resolve: (answer: Uint8Array) => void;
  reject: (error: EtcdError) => void;
}

export interface ConnectionHooks {
  /** The call has left the connection and must be completed. */
  onResponse(call: PendingCall, answer: Uint8Array): void;
  onFailure(call: PendingCall, error: EtcdError): void;
  /** The member has rejected a request as unavailable. */
  onUnhealthy(connection: MemberConnection): void;
  onLeader(leader: MemberId, term: number): void;
  /** The port accepts calls. */
  onOpen(connection: MemberConnection): void;
  /** Requests a call of `flush`. */
  requestFlush(): void;
  /** The connection was lost with these calls and streams open. */
  onLost(
    connection: MemberConnection,
    calls: readonly PendingCall[],
    streams: readonly BatchStream[],
  ): void;
}

/**
 * 0: the member reported that it has no leader; 1: it has reported nothing; 2: it reported that it
 * serves calls.
 */
export type Readiness = 0 | 1 | 2;

export class MemberConnection implements ResponseVisitor {
  /** Identifies the connection for its owner; the member's id if that is known in advance. */
  readonly key: string;
  /** When a request last failed because the member was unhealthy. Maintained by the pool. */
  failedAtMs: number | undefined;
  /** Defined while the member reports no leader. The pool counts the checks in which there is one. */
  leaderlessChecks: number | undefined;
  readonly #port: BatchPort;
  readonly #hooks: ConnectionHooks;
  readonly #batch = new BatchWriter();
  readonly #calls = new Map<number, PendingCall>();
  readonly #streams = new Map<number, BatchStream>();
  /** Received parts of incomplete answers, by call. */
  readonly #parts = new Map<number, Uint8Array[]>();
  #member: MemberId | undefined;
  #definedCount = 0;
  #readiness: Readiness = 1;
  /** Checks since the last sign of life, while calls or streams are open. */
  #quietChecks = 0;
  #progress = 0;
  #retired = false;
  #closed = false;

  constructor(
    { key, member }: { readonly key: string; readonly member: MemberId | undefined },
    port: BatchPort,
    hooks: ConnectionHooks,
  ) {
    this.key = key;
    this.#member = member;
    this.#port = port;
    this.#hooks = hooks;
    port.onBatch = (batch) => this.#onBatch(batch);
    port.onOpen = () => hooks.onOpen(this);
    port.onClose = () => this.#onClose();
    // Only open calls and streams keep the process alive.
    port.release();
  }

  /** The connected member, if it has identified itself. */
  get member(): MemberId | undefined {
    return this.#member;
  }

  get readiness(): Readiness {
    return this.#readiness;
  }

  /** If false, the member has received none of the calls. */
  get wasOpen(): boolean {
    return this.#port.wasOpen;
  }

  /** Whether the member has refused a batch because of its size. */
  get wasTooLong(): boolean {
    return this.#port.wasTooLong;
  }

  /** Whether the member can take another call. */
  hasCapacity(callsAtOnceMax: number): boolean {
    const { callsMax = callsAtOnceMax } = this.#port;
    return this.#calls.size < Math.min(callsAtOnceMax, callsMax);
  }

  /** False before the connection opens and while it drains. */
  get acceptsCalls(): boolean {
    return this.wasOpen && this.#port.callsMax !== 0;
  }

  get isBusy(): boolean {
    return this.#calls.size > 0 || this.#streams.size > 0;
  }

  /** Whether the member has not even answered a probe while calls or streams are open. */
  get isSilent(): boolean {
    return this.#retired || this.#quietChecks > 2 * quietChecksMax;
  }

  get isProbeOverdue(): boolean {
    return this.#quietChecks > quietChecksMax;
  }

  /** Checks in a row that have found the member silent. */
  get quietChecks(): number {
    return this.#quietChecks;
  }

  /**
   * Whether another connection to the member has replaced this one, which then only finishes its open
   * calls.
   */
  get isRetired(): boolean {
    return this.#retired;
  }

  retire(): void {
    this.#retired = true;
  }

  /**
   * Measures the silence of the member. Must be called at regular intervals while the connection is busy.
   *
   * @param probe returns a method and an id for a call that tests the member.
   * @returns true once, when the member starts to count as silent.
   */
  check(
    probe: () => { readonly id: number; readonly method: number },
    paths: readonly string[],
  ): boolean {
    const { progress } = this.#port;
    if (!this.isBusy || !this.wasOpen || progress !== this.#progress) this.#quietChecks = 0;
    else this.#quietChecks++;
    this.#progress = progress;
    if (this.#quietChecks === quietChecksMax) {
      const { id, method } = probe();
      this.#define(method, paths);
      this.#write((batch) => batch.call({ id, method, timeoutMs: 1_000 }, emptyBytes));
    }
    return this.#quietChecks === 2 * quietChecksMax + 1;
  }

  header(name: string, value: string): void {
    this.#batch.header(name, value);
  }

  /**
   * Adds the call to the batch of this turn.
   * @param paths by method number.
   */
  add(
    call: PendingCall,
    { message, paths }: { message: Uint8Array; paths: readonly string[] },
  ): void {
    this.#define(call.method, paths);
    this.#holdPort();
    this.#calls.set(call.id, call);
    this.#batch.call(call, message);
    this.#postIfLarge();
  }

  /** Opens a stream with the batch of this turn. */
  open(spec: StreamSpec, paths: readonly string[]): BatchStream {
    this.#define(spec.method, paths);
    this.#holdPort();
    const stream = new BatchStream(spec, {
      message: (message) => {
        this.#write((batch) => batch.message(spec.id, message));
        this.#postIfLarge();
      },
      halfClose: () => this.#write((batch) => batch.end(spec.id)),
      credit: (bytes) => this.#write((batch) => batch.credit(spec.id, bytes)),
      cancel: () => {
        if (this.#takeStream(spec.id) !== undefined) this.#write((batch) => batch.cancel(spec.id));
      },
    });
    this.#streams.set(spec.id, stream);
    this.#write((batch) => batch.open(stream.head));
    return stream;
  }

  /** Removes a call and cancels it at the member. */
  cancel(id: number): void {
    if (this.#takeCall(id) !== undefined) this.#write((batch) => batch.cancel(id));
  }

  flush(): void {
    if (!this.#batch.isEmpty) this.#port.post(this.#batch.finish());
  }

  /** Unanswered calls, oldest first. */
  calls(): IterableIterator<PendingCall> {
    return this.#calls.values();
  }

  /** Removes and returns the selected calls, which are then sent elsewhere or failed. */
  take(isWanted: (call: PendingCall) => boolean): readonly PendingCall[] {
    const taken = [...this.#calls.values()].filter(isWanted);
    for (const { id } of taken) this.cancel(id);
    return taken;
  }

  /**
   * Ends all streams, or only those that must be connected to the leader, if it is another member.
   */
  endStreams({ all }: { readonly all: boolean }): void {
    for (const [id, stream] of [...this.#streams]) {
      if (!all && !stream.followsLeader) continue;
      this.#takeStream(id);
      this.#write((batch) => batch.cancel(id));
      stream.onEnd(errLeaderChanged);
    }
  }

  close(): void {
    this.#port.close();
    this.#onClose();
  }

  onPart(id: number, bytes: Uint8Array): void {
    if (!this.#calls.has(id) && !this.#streams.has(id)) return;
    const parts = this.#parts.get(id);
    if (parts === undefined) this.#parts.set(id, [bytes]);
    else parts.push(bytes);
  }

  onResponse(id: number, message: Uint8Array): void {
    const parts = this.#parts.get(id);
    const call = this.#takeCall(id);
    if (call === undefined) return;
    // Members that use gRPC never report that they have a leader again.
    if (this.#readiness === 0) this.#readiness = 1;
    this.#hooks.onResponse(call, parts === undefined ? message : joinBytes([...parts, message]));
  }

  onFailure(id: number, { code, message }: Failure): void {
    const call = this.#takeCall(id);
    if (message === errNoLeader.message) this.#readiness = 0;
    const stream = this.#takeStream(id);
    if (isMemberFault({ code, message })) this.#hooks.onUnhealthy(this);
    if (call !== undefined) this.#hooks.onFailure(call, new EtcdError(code, message));
    else stream?.onEnd(new EtcdError(code, message));
  }

  onLeader({ leader, term, self }: LeaderChange): void {
    this.#readiness = 2;
    this.leaderlessChecks = leader === 0n ? (this.leaderlessChecks ?? 0) : undefined;
    if (self !== 0n) this.#member = MemberId(self);
    if (leader !== 0n) this.#hooks.onLeader(MemberId(leader), term);
  }

  onMessage(id: number, message: Uint8Array): void {
    const parts = this.#parts.get(id);
    if (parts !== undefined) this.#parts.delete(id);
    this.#streams.get(id)?.onMessage(parts ? joinBytes([...parts, message]) : message);
  }

  onEnd(id: number): void {
    this.#takeStream(id)?.onEnd(undefined);
  }

  #define(method: number, paths: readonly string[]): void {
    for (; this.#definedCount <= method; this.#definedCount++) {
      this.#batch.define(this.#definedCount, paths[this.#definedCount] ?? "");
    }
  }

  #write(write: (batch: BatchWriter) => void): void {
    if (this.#closed) return;
    write(this.#batch);
    this.#hooks.requestFlush();
  }

  #postIfLarge(): void {
    if (this.#batch.bytes >= batchBytesMax) this.flush();
  }

  #takeCall(id: number): PendingCall | undefined {
    const call = this.#calls.get(id);
    if (call === undefined) return undefined;
    this.#calls.delete(id);
    this.#parts.delete(id);
    this.#releasePort();
    return call;
  }

  #takeStream(id: number): BatchStream | undefined {
    const stream = this.#streams.get(id);
    if (stream === undefined) return undefined;
    this.#streams.delete(id);
    this.#parts.delete(id);
    this.#releasePort();
    return stream;
  }

  #holdPort(): void {
    if (this.#calls.size === 0 && this.#streams.size === 0) this.#port.hold();
  }

  #releasePort(): void {
    if (this.#calls.size === 0 && this.#streams.size === 0) this.#port.release();
  }

  #onBatch(batch: Uint8Array | undefined): void {
    if (this.#closed) return;
    this.#quietChecks = 0;
    if (batch === undefined || !readResponses(batch, this)) this.close();
  }

  #onClose(): void {
    if (this.#closed) return;
    this.#closed = true;
    const calls = [...this.#calls.values()];
    const streams = [...this.#streams.values()];
    this.#calls.clear();
    this.#parts.clear();
    this.#streams.clear();
    this.#hooks.onLost(this, calls, streams);
  }
}

// Lets the load report, tracing and recordings of stages observe requests of all protocols. While
// none is active, a request costs one test of `isActive`.
//
// inspect/loadSampler.ts keeps a bounded sample for `top` and the dashboard. server/tracing adds
// the times of each batch, and passes plain records to a thread of its own, the only one that loads
// OpenTelemetry.

import { copyBytes, totalBytes } from "../../base/bytes.ts";
import type { Interval } from "../../base/collections/rangeTree.ts";
import { type EtcdError, errCanceled } from "../../base/errors.ts";
import type { Clock } from "../../base/ports.ts";
import type { MemberService } from "../../member/service.ts";
import type { CapacityWaiter } from "../../protocol/memory/responseQueue.ts";
import type { Access } from "../../state/auth/access.ts";
import type {
  CallMetadata,
  StreamCall,
  StreamedParts,
  StreamHandler,
  StreamMethod,
  UnaryCall,
} from "../call.ts";
import { sumResponseBytes } from "../call.ts";
import { ForwardingCall, StreamWrapper } from "../callWrappers.ts";
import { LeaseHolders } from "../leases/leaseHolders.ts";
import type { ClientId } from "./clientId.ts";
import { type RequestSummary, type Summarize, summarizers } from "./requestSummary.ts";

/** A request that has ended. `client` and `summary` do work, so call them only for a sample. */
export interface EndedRequest {
  readonly path: string;
  /** Both times come from the observers' clock. */
  readonly startMs: number;
  readonly endMs: number;
  readonly requestBytes: number;
  readonly responseBytes: number;
  readonly error: EtcdError | undefined;
  /** Whether `summary` has a result. */
  readonly isLoad: boolean;
  client(): ClientId;
  summary(): RequestSummary | undefined;
}

export interface RequestObserver {
  onRequest(request: EndedRequest): void;
}

export interface LoadObserver extends RequestObserver {
  onWatchEvents(client: ClientId, keys: Interval | undefined, bytes: number): void;
  onLeaseRenewal(client: ClientId, bytes: number): void;
}

export interface CallTrace extends RequestObserver {
  /** Called when a read is about to start. */
  onRead(): void;
  /** Called when a write has left the queue of the write window. */
  onAdmitted(): void;
}

export interface CallTracer {
  /** @returns undefined if the call is not sampled. */
  begin(call: CallMetadata): CallTrace | undefined;
}

export class CallObservers {
  /**
   * These two are fields, not getters, since every request reads them. Only the methods set them.
   */
  isActive = false;
  load: LoadObserver | undefined = undefined;

  readonly clock: Clock;
  readonly leaseHolders: LeaseHolders;
  /** Returns the name of a call's user. */
  readonly findUserName: (call: CallMetadata) => string;
  #tracers: readonly CallTracer[] = [];

  constructor(member: MemberService, findUserName: (call: CallMetadata) => string) {
    this.clock = member.times;
    this.leaseHolders = new LeaseHolders(member);
    this.findUserName = findUserName;
  }

  observeLoad(load: LoadObserver | undefined): void {
    this.load = load;
    this.isActive = load !== undefined || this.#tracers.length > 0;
  }

  /** @returns a function that removes the tracer. */
  trace(tracer: CallTracer): () => void {
    this.#tracers = [...this.#tracers, tracer];
    this.isActive = true;
    return () => {
      this.#tracers = this.#tracers.filter((other) => other !== tracer);
      this.observeLoad(this.load);
    };
  }

  /** @returns the call to pass to the method. */
  unary(path: string, call: UnaryCall, message: Uint8Array): UnaryCall {
    const request = this.#begin(path, call);
    if (request === undefined) return call;
    request.onMessage(message);
    return new ObservedCall(call, request);
  }

  /** Runs a stream that consists of one request and its response. */
  stream(path: string, call: StreamCall, method: StreamMethod): StreamHandler {
    const request = this.#begin(path, call);
    return request === undefined ? method(call) : new ObservedStream(call, request).start(method);
  }

  #begin(path: string, call: CallMetadata): ObservedRequest | undefined {
    let trace: CallTrace | undefined;
    for (const tracer of this.#tracers) trace = combinedTrace(trace, tracer.begin(call));
    if (trace === undefined && this.load === undefined) return undefined;
    return new ObservedRequest(this, path, call, trace);
  }
}

function combinedTrace(a: CallTrace | undefined, b: CallTrace | undefined): CallTrace | undefined {
  if (a === undefined || b === undefined) return a ?? b;

  return {
    onRead: () => {
      for (const trace of [a, b]) trace.onRead();
    },
    onAdmitted: () => {
      for (const trace of [a, b]) trace.onAdmitted();
    },
    onRequest: (request) => {
      for (const trace of [a, b]) trace.onRequest(request);
    },
  };
}

/** Identifies a client without its token, which may expire while a stream runs. */
export const identifyClient = (call: CallMetadata, access: Access): ClientId => ({
  user: access.userName || (call.commonName?.() ?? ""),
  address: addressOf(call),
});

const addressOf = (call: CallMetadata): string => call.address || "local";

/** Copying a request of this size is cheaper than decoding it, and few are sampled. */
const copiedBytesMax = 512;

class ObservedRequest implements EndedRequest {
  readonly path: string;
  readonly startMs: number;
  endMs = 0;
  requestBytes = 0;
  responseBytes = 0;
  error: EtcdError | undefined = undefined;
  readonly trace: CallTrace | undefined;

  readonly #observers: CallObservers;
  readonly #call: CallMetadata;
  readonly #summarize: Summarize | undefined;
  #message: Uint8Array | undefined;
  #summary: RequestSummary | undefined;
  #isEnded = false;

  constructor(
    observers: CallObservers,
    path: string,
    call: CallMetadata,
    trace: CallTrace | undefined,
  ) {
    this.path = path;
    this.startMs = observers.clock.nowMs();
    this.#observers = observers;
    this.#call = call;
    this.trace = trace;
    this.#summarize = summarizers.get(path);
  }

  get isLoad(): boolean {
    return this.#message !== undefined || this.#summary !== undefined;
  }

  onMessage(message: Uint8Array): void {
    this.requestBytes += message.length;
    if (this.#summarize === undefined || this.isLoad) return;
    if (message.length <= copiedBytesMax) this.#message = copyBytes(message);
    else this.#summary = this.#summarize(message);
  }

  /** Only the first call counts. */
  end(error?: EtcdError): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.endMs = this.#observers.clock.nowMs();
    this.error = error;

    this.#observers.load?.onRequest(this);
    this.trace?.onRequest(this);
  }

  client(): ClientId {
    return { user: this.#observers.findUserName(this.#call), address: addressOf(this.#call) };
  }

  summary(): RequestSummary | undefined {
    this.#summary ??= this.#message && this.#summarize?.(this.#message);
    return this.#summary;
  }
}

class ObservedCall extends ForwardingCall {
  readonly #request: ObservedRequest;

  constructor(call: UnaryCall, request: ObservedRequest) {
    super(call);
    this.#request = request;
  }

  override mustWait(bytes: number, waiter: CapacityWaiter): boolean {
    this.#request.trace?.onRead();
    return this.call.mustWait(bytes, waiter);
  }

  override onAdmitted(): void {
    this.#request.trace?.onAdmitted();
  }

  override onCancel(listener: () => void): void {
    this.call.onCancel(() => {
      this.#request.end(errCanceled);
      listener();
    });
  }

  override respond(message: Uint8Array): void {
    this.#request.responseBytes = message.length;
    this.#request.end();
    this.call.respond(message);
  }

  override respondInParts(parts: readonly Uint8Array[], later?: StreamedParts): void {
    this.#request.responseBytes = sumResponseBytes(parts, later);
    if (later === undefined) this.#request.end();
    else later.onEnd((error) => this.#request.end(error));
    this.call.respondInParts(parts, later);
  }

  override fail(error: EtcdError): void {
    this.#request.end(error);
    this.call.fail(error);
  }
}

class ObservedStream extends StreamWrapper {
  readonly #request: ObservedRequest;

  constructor(call: StreamCall, request: ObservedRequest) {
    super(call);
    this.#request = request;
  }

  protected onRequest(message: Uint8Array): void {
    this.#request.onMessage(message);
  }

  protected onResponse(message: Uint8Array): void {
    this.#request.responseBytes += message.length;
  }

  protected onEnd(error: EtcdError | undefined): void {
    this.#request.end(error);
  }

  override writeInParts(parts: readonly Uint8Array[], laterBytes: number): boolean {
    this.#request.responseBytes += totalBytes(parts);
    return super.writeInParts(parts, laterBytes);
  }
}

// Counts calls by method and outcome, at the cost of a few additions per call. All methods of etcd
// are reported from the start with zeros, as etcd does.

import type { StreamedParts } from "../../api/call.ts";
import { Histogram } from "../../base/collections/histogram.ts";
import { StatusCode } from "../../base/errors.ts";
import { isFiniteMethod } from "../../protocol/methods.ts";
import { type MethodDescriptor, methodDescriptors } from "../../protocol/proto/descriptors.ts";

const statusCodes = 17;
/** At most this many values of the client's version header get their own series. */
const clientVersionsMax = 32;
/** Default buckets of the Prometheus library, in seconds. */
const handlingBounds = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];
/** Methods that are reported before their first call. */
const eagerPackages = /^\/(etcdserverpb|grpc\.health)\./;

export class MethodStats {
  readonly service: string;
  readonly method: string;
  readonly #path: string;
  readonly isFinite: boolean;

  /** Requests over gRPC that have not ended. */
  open = 0;
  started = 0;
  received = 0;
  sent = 0;
  /** Number of calls by status code. */
  readonly handled = new Float64Array(statusCodes);
  /** Duration in seconds; only recorded if the server times its calls. */
  readonly handling = new Histogram(handlingBounds);

  constructor(path: string) {
    const [, service = "", method = ""] = path.split("/");
    this.service = service;
    this.method = method;
    this.#path = path;
    this.isFinite = isFiniteMethod(path);
  }

  get type(): string {
    return classifyMethod(methodDescriptors().get(this.#path));
  }

  /** A streamed response can still fail after it has begun. */
  finishAfter(later: StreamedParts): void {
    later.onEnd((error) => this.finish(error?.code ?? StatusCode.ok));
  }

  finish(code: number): void {
    this.handled[code] = (this.handled[code] ?? 0) + 1;
  }
}

/** Counters that all calls of a member share. */
export class GrpcStats {
  receivedBytes = 0;
  sentBytes = 0;
  #replies: { readonly isOver: boolean }[] = [];
  #pruneThreshold = 0;
  readonly #methods = new Map<string, MethodStats>();
  /** Number of calls by their kind and the client's version. */
  readonly clients = new Map<string, ClientCount>();
  /** Whether calls are timed. */
  readonly isTimed: boolean;

  constructor(options: { readonly isTimed?: boolean } = {}) {
    this.isTimed = options.isTimed ?? false;
  }

  /** Only reports use this getter. It loads the descriptors, which counting does not need. */
  get methods(): ReadonlyMap<string, MethodStats> {
    for (const path of methodDescriptors().keys()) {
      if (eagerPackages.test(path)) this.of(path);
    }
    return this.#methods;
  }

  /** Whether a request for a finite method is in progress, over gRPC or the JSON API. */
  get hasOpenRequests(): boolean {
    if (this.#replies.some(({ isOver }) => !isOver)) return true;
    return this.#methods.values().some((method) => method.isFinite && method.open > 0);
  }

  /** Tracks a request of the JSON API, which does not report every way in which one ends. */
  track(reply: { readonly isOver: boolean }): void {
    this.#replies.push(reply);
    if (this.#replies.length < this.#pruneThreshold) return;

    this.#replies = this.#replies.filter(({ isOver }) => !isOver);
    this.#pruneThreshold = 2 * this.#replies.length + 2;
  }

  of(path: string): MethodStats {
    let stats = this.#methods.get(path);
    if (stats === undefined) {
      stats = new MethodStats(path);
      this.#methods.set(path, stats);
    }
    return stats;
  }

  /** Called once per header list, not once per call. */
  client(kind: "unary" | "stream", version: string | undefined): ClientCount {
    const key = `${kind} ${version ?? "unknown"}`;
    let count = this.clients.get(key);
    if (count === undefined) {
      if (this.clients.size >= clientVersionsMax && version !== "other") {
        return this.client(kind, "other");
      }
      count = { kind, version: version ?? "unknown", calls: 0 };
      this.clients.set(key, count);
    }
    return count;
  }
}

export interface ClientCount {
  readonly kind: "unary" | "stream";
  readonly version: string;
  calls: number;
}

function classifyMethod(descriptor: MethodDescriptor | undefined): string {
  if (descriptor === undefined) return "unary";
  const { clientStreaming, serverStreaming } = descriptor;
  if (clientStreaming) return serverStreaming ? "bidi_stream" : "client_stream";
  return serverStreaming ? "server_stream" : "unary";
}

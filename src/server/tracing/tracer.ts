// Decides which requests are traced, and divides the duration of each into phases.

import type { CallMetadata } from "../../api/call.ts";
import type { CallTrace, CallTracer, EndedRequest } from "../../api/observers/callObservers.ts";
import type { Clock } from "../../base/ports.ts";
import { isFiniteMethod } from "../../protocol/methods.ts";
import type { BatchTime, BatchTimes } from "./batchTimes.ts";
import { computePhases, RequestProgress, type Steps } from "./requestProgress.ts";
import type { Phase, TraceParent, TraceRecord } from "./traceRecord.ts";

export interface TracerParts {
  readonly samplesPerMillion: number;
  readonly clock: Clock;
  readonly batches: BatchTimes;
  readonly exporter: {
    /** False while further records would be dropped. */
    readonly hasCapacity: boolean;
    add(record: TraceRecord): void;
  };
}

/** W3C Trace Context, section 3.2. Versions after 00 may append fields. */
const traceParentFormat =
  /^(?!ff|00.{53}.)[\da-f]{2}-(?!0{32})([\da-f]{32})-(?!0{16})([\da-f]{16})-([\da-f]{2})(?:-|$)/;
const sampledFlag = 1;
const traceStateBytesMax = 512;

export class Tracer implements CallTracer {
  readonly #parts: TracerParts;

  constructor(parts: TracerParts) {
    this.#parts = parts;
  }

  /** As in etcd, a valid `traceparent` decides, and the sampling rate applies without one. */
  begin(call: CallMetadata): CallTrace | undefined {
    const { samplesPerMillion, exporter } = this.#parts;
    if (!exporter.hasCapacity) return undefined;

    const header = call.metadata("traceparent");
    const match = header === undefined ? null : traceParentFormat.exec(header);
    if (match === null) {
      const isSampled = Math.random() * 1e6 < samplesPerMillion;
      return isSampled ? new RequestTrace(this.#parts, undefined) : undefined;
    }

    const [, traceId = "", spanId = "", flags = ""] = match;
    if ((Number.parseInt(flags, 16) & sampledFlag) === 0) return undefined;

    const state = call.metadata("tracestate");
    const traceState = (state?.length ?? 0) <= traceStateBytesMax ? state : undefined;
    return new RequestTrace(this.#parts, { traceId, spanId, traceState });
  }
}

class RequestTrace extends RequestProgress {
  readonly #parts: TracerParts;
  readonly #parent: TraceParent | undefined;

  constructor(parts: TracerParts, parent: TraceParent | undefined) {
    super(parts.clock, parts.batches);
    this.#parts = parts;
    this.#parent = parent;
  }

  onRequest(request: EndedRequest): void {
    const { path, startMs, endMs, requestBytes, responseBytes, error } = request;
    this.#parts.exporter.add({
      path,
      parent: this.#parent,
      startMs: epochMs() - (endMs - startMs),
      durationMs: endMs - startMs,
      phases: computePhases(this.#listSteps(request), request),
      ...request.client(),
      requestBytes,
      responseBytes,
      error: error && { code: error.code, message: error.message },
    });
  }

  #listSteps(request: EndedRequest): Steps<Phase["name"]> {
    // A lock takes several writes, and mostly waits for another client.
    if (!this.hasWaited || !isFiniteMethod(request.path)) return [];
    if (request.summary()?.kind === "write") return writeSteps(this.batch());
    if (this.readMs === undefined) return [];
    return [
      ["quorum", this.readMs],
      ["read", undefined],
    ];
  }
}

function writeSteps(batch: BatchTime | undefined): Steps<Phase["name"]> {
  if (batch === undefined) return [];

  const { closedMs, saveMs, syncedMs, applyMs } = batch;
  return [
    ["queue", closedMs],
    ["propose", saveMs ?? applyMs],
    // The other members may form a majority before this member's sync has ended.
    ["log sync", syncedMs ?? applyMs],
    ["quorum", applyMs],
    ["apply", undefined],
  ];
}

/** Returns a more precise `Date.now()`, unless the system's time has been set since the start. */
function epochMs(): number {
  const preciseMs = performance.timeOrigin + performance.now();
  const wallMs = Date.now();
  return Math.abs(preciseMs - wallMs) < 2 ? preciseMs : wallMs;
}

// Reports each call to the program: as events on Node's diagnostics_channel, in the form of
// tracingChannel("quorlet.call"), and as spans of an OpenTelemetry tracer.

import { isError } from "../base/builtins.ts";
import type { CallError } from "./callError.ts";
import { realTime } from "./platform.ts";

/** One request, as `tracingChannel("quorlet.call")` reports it. All its events share the object. */
export interface ObservedCall {
  /** The method that the program called: "put". */
  readonly name: string;
  /** The method with its key: `put "web/1"`. */
  readonly operation: string;
  /** The gRPC path: "/etcdserverpb.KV/Put". */
  readonly path: string;
  /** The duration, which is set when the call has ended. */
  durationMs?: number;
  /** The error, which is set if the call has failed. */
  error?: unknown;
}

/** The part of OpenTelemetry's Tracer that is used. `trace.getTracer("my-service")` returns one. */
export interface Tracer {
  startSpan(
    name: string,
    options: { readonly kind: number; readonly attributes: Record<string, string> },
  ): Span;
}

/** The part of OpenTelemetry's Span that is used. */
export interface Span {
  setAttribute(name: string, value: string): unknown;
  setStatus(status: { readonly code: number; readonly message?: string }): unknown;
  recordException(error: Error): void;
  end(): void;
}

/** OpenTelemetry's values of SpanKind.CLIENT and SpanStatusCode.ERROR. */
const clientSpan = 2;
const errorStatus = 2;

type Stage = "start" | "end" | "asyncStart" | "asyncEnd" | "error";

interface EventChannel {
  publish(call: ObservedCall): void;
  runStores<T>(call: ObservedCall, run: () => T): T;
}

interface NodeProcess {
  getBuiltinModule?(name: string): {
    tracingChannel(name: string): Readonly<Record<Stage, EventChannel>> & {
      readonly hasSubscribers: boolean;
    };
  };
}

/**
 * The tracing channel, or undefined in browsers. Its module is not imported, so that bundles for
 * browsers contain nothing of Node.
 */
const events = (globalThis as unknown as { readonly process: NodeProcess | undefined }).process
  ?.getBuiltinModule?.("node:diagnostics_channel")
  ?.tracingChannel("quorlet.call");

const isWatched = (): boolean => events?.hasSubscribers === true;

/** Whether the call has observers. Without any, observation costs nothing. */
export const isObserved = (tracer: Tracer | undefined): boolean =>
  tracer !== undefined || isWatched();

/** @param run must reject with the error that the caller receives. */
export async function observed<T>(
  call: ObservedCall,
  tracer: Tracer | undefined,
  run: () => Promise<T>,
): Promise<T> {
  const startMs = realTime.nowMs();
  const span = tracer?.startSpan(`quorlet ${call.name}`, {
    kind: clientSpan,
    attributes: {
      "db.system.name": "etcd",
      "db.operation.name": call.name,
      "db.query.summary": call.operation,
      "rpc.method": call.path.slice(1),
    },
  });

  const response = events === undefined ? run() : events.start.runStores(call, run);
  events?.end.publish(call);

  try {
    return await response;
  } catch (error) {
    call.error = error;
    events?.error.publish(call);
    recordFailure(span, error);
    throw error;
  } finally {
    call.durationMs = realTime.nowMs() - startMs;
    events?.asyncStart.publish(call);
    events?.asyncEnd.publish(call);
    span?.end();
  }
}

function recordFailure(span: Span | undefined, error: unknown): void {
  if (span === undefined || !isError(error)) return;
  const { reason } = error as Partial<CallError>;
  if (reason !== undefined) span.setAttribute("error.type", reason);
  span.recordException(error);
  span.setStatus({ code: errorStatus, message: error.message });
}

// Turns trace records into spans and exports them over OTLP/gRPC. Only the exporter's thread may
// import this module.

import {
  type Attributes,
  createTraceState,
  type HrTime,
  ROOT_CONTEXT,
  SpanKind,
  SpanStatusCode,
  TraceFlags,
  type Tracer,
  trace,
} from "@opentelemetry/api";
import { addHrTimes, millisToHrTime } from "@opentelemetry/core";
import { OTLPTraceExporter } from "@opentelemetry/exporter-trace-otlp-grpc";
import {
  defaultResource,
  detectResources,
  envDetector,
  resourceFromAttributes,
} from "@opentelemetry/resources";
import {
  AlwaysOnSampler,
  BatchSpanProcessor,
  type SpanExporter,
  TracerProvider,
} from "@opentelemetry/sdk-trace";
import { StatusCode, statusNames } from "../../base/errors.ts";
import { parseAddress } from "../../net/address.ts";
import type { ExporterData, FromExporter, ToExporter, TraceRecord } from "./traceRecord.ts";

/** Further spans are dropped while the collector is slow or down. */
const queuedSpansMax = 32_768;
const exportIntervalMs = 1_000;

/** The codes that OpenTelemetry's conventions for gRPC servers count as errors. */
const serverErrors: ReadonlySet<number> = new Set([
  StatusCode.unknown,
  StatusCode.deadlineExceeded,
  StatusCode.unimplemented,
  StatusCode.internal,
  StatusCode.unavailable,
  StatusCode.dataLoss,
]);

/** @returns the handler of the member's messages. */
export function openExporter(
  data: ExporterData,
  post: (message: FromExporter) => void,
): (message: ToExporter) => void {
  const provider = createProvider(data, (error) => post({ kind: "exported", error }));
  const tracer = provider.getTracer("quorlet");
  const onFlushed = (): void => post({ kind: "flushed" });

  return (message) => {
    if (message.kind === "flush") {
      provider.forceFlush().then(onFlushed, onFlushed);
    } else {
      for (const record of message.records) addSpans(tracer, record);
      post({ kind: "received", count: message.records.length });
    }
  };
}

function createProvider(
  { url, serviceName, instanceId, memberId }: ExporterData,
  onExported: (error: string | undefined) => void,
): TracerProvider {
  const otlp = new OTLPTraceExporter({ url });
  const exporter: SpanExporter = {
    export: (spans, done) =>
      otlp.export(spans, (result) => {
        onExported(result.error?.message);
        done(result);
      }),
    shutdown: () => otlp.shutdown(),
  };

  const own = resourceFromAttributes({
    "service.name": serviceName,
    "service.instance.id": instanceId,
    "quorlet.member.id": memberId,
  });
  return new TracerProvider({
    // The member has already sampled the requests.
    sampler: new AlwaysOnSampler(),
    resource: defaultResource()
      .merge(detectResources({ detectors: [envDetector] }))
      .merge(own),
    spanProcessors: [
      new BatchSpanProcessor({
        exporter,
        maxQueueSize: queuedSpansMax,
        scheduledDelayMillis: exportIntervalMs,
      }),
    ],
  });
}

function addSpans(tracer: Tracer, record: TraceRecord): void {
  const { path, parent, error } = record;
  const start = millisToHrTime(record.startMs);
  const after = (ms: number): HrTime => addHrTimes(start, millisToHrTime(ms));

  const caller =
    parent &&
    trace.setSpanContext(ROOT_CONTEXT, {
      ...parent,
      traceState: createTraceState(parent.traceState),
      traceFlags: TraceFlags.SAMPLED,
      isRemote: true,
    });
  const options = { kind: SpanKind.SERVER, startTime: start, attributes: buildAttributes(record) };
  const span = tracer.startSpan(path.slice(1), options, caller ?? ROOT_CONTEXT);

  const context = trace.setSpan(ROOT_CONTEXT, span);
  for (const { name, fromMs, toMs } of record.phases) {
    tracer.startSpan(name, { startTime: after(fromMs) }, context).end(after(toMs));
  }

  if (error !== undefined && serverErrors.has(error.code)) {
    span.setStatus({ code: SpanStatusCode.ERROR, message: error.message });
  }
  span.end(after(record.durationMs));
}

function buildAttributes(record: TraceRecord): Attributes {
  const { path, user, address, error } = record;
  const status = statusNames[error?.code ?? StatusCode.ok] ?? "Unknown";
  const client = parseAddress(address);
  return {
    "rpc.system.name": "grpc",
    "rpc.method": path.slice(1),
    // The names of gRPC's specification, such as NOT_FOUND.
    "rpc.response.status_code": status
      .replace(/(?<=[a-z])(?=[A-Z])/g, "_")
      .replace("Canceled", "Cancelled")
      .toUpperCase(),
    "client.address": client?.host ?? address,
    ...(client && { "client.port": client.port }),
    ...(user !== "" && { "user.name": user }),
    "quorlet.request.bytes": record.requestBytes,
    "quorlet.response.bytes": record.responseBytes,
    ...(error && { "quorlet.error": error.message }),
  };
}

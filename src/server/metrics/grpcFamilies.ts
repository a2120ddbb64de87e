// Calls by method and outcome, with the names of Prometheus' gRPC middleware.
import { StatusCode, statusNames } from "../../base/errors.ts";
import type { Labels, MetricsText, Series } from "../../telemetry/metricsText.ts";
import type { GrpcStats, MethodStats } from "../grpc/stats.ts";

export function writeGrpc(text: MetricsText, stats: GrpcStats): void {
  const methods = [...stats.methods.values()];
  const writeCounter = (name: string, help: string, field: "started" | "received" | "sent"): void =>
    text.family(
      name,
      "counter",
      help,
      methods.map((method) => [methodLabels(method), method[field]]),
    );

  writeCounter("grpc_server_started_total", "RPCs started on the server.", "started");
  const handled = methods.flatMap((method) =>
    statusNames.map(
      (name, code): Series => [
        { grpc_code: name, ...methodLabels(method) },
        method.handled[code] ?? 0,
      ],
    ),
  );
  const help = "RPCs completed on the server, by status code.";
  text.family("grpc_server_handled_total", "counter", help, handled);

  writeCounter("grpc_server_msg_received_total", "Messages received from clients.", "received");
  writeCounter("grpc_server_msg_sent_total", "Messages sent to clients.", "sent");
  writeStreamFailures(text, stats);

  if (!stats.isTimed) return;
  text.family(
    "grpc_server_handling_seconds",
    "histogram",
    "Latency of unary RPCs in seconds.",
    methods
      .filter(({ type }) => type === "unary")
      .map((method) => [methodLabels(method), method.handling]),
  );
}

export function writeClients(text: MetricsText, stats: GrpcStats): void {
  const prefix = "etcd_network_client_grpc";
  text.counter(
    `${prefix}_received_bytes_total`,
    "Bytes received from clients.",
    stats.receivedBytes,
  );
  text.counter(`${prefix}_sent_bytes_total`, "Bytes sent to clients.", stats.sentBytes);

  const requests = [...stats.clients.values()].map(
    ({ kind, version, calls }): Series => [{ client_api_version: version, type: kind }, calls],
  );
  text.counters("etcd_server_client_requests_total", "Requests by client API version.", requests);
}

/** Streams that ended because a message could not be read or a response was too large. */
function writeStreamFailures(text: MetricsText, { methods }: GrpcStats): void {
  const failures: Series[] = [];
  for (const [path, api] of streamApis) {
    for (const [type, code] of streamFaults) {
      const count = methods.get(path)?.handled[code] ?? 0;
      if (count > 0) failures.push([{ API: api, Type: type }, count]);
    }
  }

  const name = "etcd_network_server_stream_failures_total";
  text.counters(name, "Streams that ended with an error.", failures);
}

const streamApis = [
  ["/etcdserverpb.Watch/Watch", "watch"],
  ["/etcdserverpb.Lease/LeaseKeepAlive", "lease-keepalive"],
] as const;
const streamFaults = [
  ["receive", StatusCode.internal],
  ["send", StatusCode.resourceExhausted],
] as const;

function methodLabels({ method, service, type }: MethodStats): Labels {
  return { grpc_method: method, grpc_service: service, grpc_type: type };
}

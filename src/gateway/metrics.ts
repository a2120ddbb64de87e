// The pages of the gateway's --listen-metrics-urls.
import { createServer, type RequestListener } from "node:http";
import type { Address } from "../net/address.ts";
import { ConnectionLimit } from "../net/connectionLimit.ts";
import { MetricsText, metricsContentType, type Series } from "../telemetry/metricsText.ts";
import { type ClusterView, endpointStates } from "./follow/clusterView.ts";
import type { Gateway } from "./gateway.ts";
import { type Listeners, listenOnEvery } from "./listeners.ts";

/** A new connection beyond these replaces an old one, so idle ones cannot lock out a probe. */
export const metricsConnectionsMax = 16;

export interface MetricsSource {
  readonly gateway: Gateway;
  /** It is undefined without --follow. */
  readonly view: ClusterView | undefined;
}

/** @throws {StartError} */
export async function serveMetrics(
  addresses: readonly Address[],
  source: MetricsSource,
): Promise<readonly Listeners[]> {
  const limit = new ConnectionLimit(metricsConnectionsMax);
  const respond: RequestListener = ({ url = "" }, response) => {
    const [path = ""] = url.split("?");
    const [status, body] = renderPage(path, source);
    const type = path === "/metrics" ? metricsContentType : "text/plain; charset=utf-8";
    response.writeHead(status, { "Content-Type": type }).end(body);
  };

  const create = () => createServer(respond).on("connection", (socket) => limit.add(socket));
  const bound: Listeners[] = [];
  for (const address of addresses) bound.push(await listenOnEvery(address, create));
  return bound;
}

function renderPage(path: string, source: MetricsSource): readonly [status: number, body: string] {
  switch (path) {
    case "/metrics":
      return [200, renderMetrics(source)];
    case "/livez":
      return [200, "ok\n"];
    case "/readyz":
    case "/health":
      return isReady(source) ? [200, "ok\n"] : [503, "no member can serve\n"];
    default:
      return [404, "the pages are /metrics, /readyz and /livez\n"];
  }
}

const isReady = ({ view }: MetricsSource): boolean => view?.isReady ?? true;

function renderMetrics(source: MetricsSource): string {
  const { gateway, view } = source;
  const text = new MetricsText();
  const endpoints = view?.describe();
  const upstreams = endpoints?.map(({ upstream }) => upstream) ?? gateway.upstreams;

  // The user may have given an endpoint twice.
  const counts = new Map<string, number>();
  for (const upstream of upstreams) {
    const earlier = counts.get(upstream.name) ?? 0;
    counts.set(upstream.name, earlier + gateway.countConnections(upstream));
  }
  const connections = [...counts].map(([endpoint, count]): Series => [{ endpoint }, count]);
  text.gauges("quorlet_gateway_connections", "Open connections to an endpoint.", connections);

  const { accepted, rejected, closed } = gateway.counters;
  text.counter("quorlet_gateway_accepted_connections_total", "Clients that connected.", accepted);
  text.counter(
    "quorlet_gateway_rejected_connections_total",
    "Clients that were turned away at a limit, or because no endpoint accepted them.",
    rejected,
  );
  text.counter(
    "quorlet_gateway_closed_connections_total",
    "Connections that were closed because their member could not serve.",
    closed,
  );
  text.gauge("quorlet_gateway_ready", "1 if /readyz passes.", Number(isReady(source)));

  const byName = new Map(endpoints?.map((one) => [`${one.upstream.name} ${one.memberId}`, one]));
  const states = [...byName.values()].flatMap(({ upstream, memberId, state: current }) =>
    endpointStates.map((state): Series => {
      const labels = { endpoint: upstream.name, member_id: memberId, state };
      return [labels, Number(state === current)];
    }),
  );
  text.gauges("quorlet_gateway_endpoint_state", "1 for the state of an endpoint.", states);
  return text.take();
}

import { metricValues } from "../../src/admin/metrics/metricValues.ts";
import { maxOf } from "../../src/base/collections/extremes.ts";
import type { Access } from "../load/grpcConnection.ts";
import { httpRequest } from "../load/httpRequest.ts";

/** Sums over all members; undefined where a server does not count it. */
export interface Counters {
  readonly syncs: number | undefined;
  readonly entries: number | undefined;
  readonly gcSec: number | undefined;
  /** The event loop delays of the slowest member since the previous scrape. */
  readonly loopDelayP99Ms: number | undefined;
  readonly loopDelayMaxMs: number | undefined;
}

const connectMsMax = 2_000;
/** A busy member can take seconds, and a frozen one accepts connections but never responds. */
export const pageMsMax = 10_000;
const pageBytesMax = 4 << 20;

/** @returns undefined if no server has a metrics page. */
export async function fetchCounters(
  endpoints: readonly string[],
  access: Access,
): Promise<Counters | undefined> {
  const pages = await Promise.all(endpoints.map((endpoint) => metricsPage(endpoint, access)));
  const known = pages.filter((page) => page !== undefined).map((page) => metricValues(page));
  if (known.length === 0) return undefined;

  const sum = (name: string) => sumKnown(known.map((page) => page.get(name)));
  const loopDelayMs = (quantile: string) => {
    const sample = `quorlet_event_loop_delay_seconds{quantile="${quantile}"}`;
    const delays = known.map((page) => page.get(sample)).filter((sec) => sec !== undefined);
    return delays.length === 0 ? undefined : maxOf(delays) * 1000;
  };

  return {
    syncs: sum("etcd_disk_wal_fsync_duration_seconds_count"),
    // Each member counts all entries.
    entries: known[0]?.get("etcd_server_proposals_committed_total"),
    gcSec: sum("go_gc_duration_seconds_sum"),
    loopDelayP99Ms: loopDelayMs("0.99"),
    loopDelayMaxMs: loopDelayMs("1"),
  };
}

function sumKnown(figures: readonly (number | undefined)[]): number | undefined {
  const known = figures.filter((value) => value !== undefined);
  return known.length === 0 ? undefined : known.reduce((sum, value) => sum + value, 0);
}

export function metricsPage(endpoint: string, access: Access): Promise<string | undefined> {
  return new Promise((resolve) => {
    const request = httpRequest(endpoint, access, {
      path: "/metrics",
      timeoutMs: connectMsMax,
    }).end();
    const deadline = setTimeout(() => request.destroy(), pageMsMax).unref();

    request.on("response", (response) => {
      let page = "";
      response.setEncoding("utf8");
      response.on("data", (text: string) => {
        page += text;
        if (page.length > pageBytesMax) request.destroy();
      });
      response.on("end", () => resolve(response.statusCode === 200 ? page : undefined));
      response.on("error", () => resolve(undefined));
    });
    request.on("error", () => resolve(undefined));
    request.on("close", () => {
      clearTimeout(deadline);
      resolve(undefined);
    });
  });
}

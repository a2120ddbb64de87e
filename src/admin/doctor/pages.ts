// Reads a member's /metrics and /readyz. A proxy may cut a page short or replace it, and missing
// values would look like a healthy member, so such a page counts as not read.
import type { ClusterConnection } from "../connection/clusterConnection.ts";
import type { Page } from "../connection/page.ts";
import { Failure } from "../failure.ts";
import type { Skipped } from "./inquiry.ts";

export interface Pages {
  readonly metrics: Page | undefined;
  readonly readiness: Page | undefined;
  /** Whether the member should have served the readiness page, but has not. */
  readonly lacksReadiness: boolean;
  readonly skipped: readonly Skipped[];
}

/** @param id the hexadecimal ID of the member that has responded to gRPC. */
export async function readPages(
  member: ClusterConnection,
  id: string,
  timeoutMs: number,
): Promise<Pages> {
  const read = async (
    path: string,
    findFault: (text: string) => string | undefined,
  ): Promise<Page | Failure> => {
    const page = await member.pageOrFailure(path, { timeoutMs });
    const fault = page instanceof Failure ? undefined : findFault(page.text);
    return fault === undefined ? page : new Failure(fault);
  };

  const [metrics, readiness] = await Promise.all([
    read("/metrics", (text) => metricsFault(text, id)),
    read("/readyz/linearizable_read", (text) =>
      /^(ok|\[-\]\w+ failed.*)$\n/m.test(text) ? undefined : "it is not a readiness check",
    ),
  ]);

  const skipped: Skipped[] = [];
  if (metrics instanceof Failure) {
    skipped.push({
      checks:
        "links, replication, disk space and speed, quota, memory, clock, certificates, release, flags and copies",
      reason: `cannot read /metrics: ${metrics.message}`,
    });
  }
  // etcd's page, which its older releases lack, reports no faults of the disk.
  const isEtcd = !(metrics instanceof Failure) && !/^quorlet_/m.test(metrics.text);
  const lacksReadiness = readiness instanceof Failure && !isEtcd;
  if (lacksReadiness) {
    skipped.push({
      checks: "stalled disk and stalled commits",
      reason: `cannot read /readyz: ${readiness.message}`,
    });
  }

  return {
    metrics: metrics instanceof Failure ? undefined : metrics,
    readiness: readiness instanceof Failure ? undefined : readiness,
    lacksReadiness,
    skipped,
  };
}

function metricsFault(text: string, id: string): string | undefined {
  // Quorlet and etcd both write this metric last.
  if (!/^promhttp_metric_handler_requests_total\{/m.test(text)) {
    return "the page is incomplete, or does not come from a member";
  }
  // A load balancer may pass each request to another member.
  if (!text.includes(`etcd_server_id{server_id="${id}"}`)) return "the page is not this member's";
  return undefined;
}

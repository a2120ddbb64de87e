// The long operations of a member, read from its metrics, and a request that waits for one of them.
import { setTimeout as sleep } from "node:timers/promises";
import { percentText } from "../../base/time/remainingTime.ts";
import type { Call } from "../command.ts";
import { callMethod } from "../connection/callMethod.ts";
import type { ClusterConnection } from "../connection/clusterConnection.ts";
import type { Fields } from "../message.ts";
import { ProgressLine } from "../output/progressLine.ts";
import { metricValues } from "./metricValues.ts";

const pollMs = 1_000;

export type OperationState = {
  /** The label `operation` of the metrics, such as "defragment". */
  readonly kind: string;
  /** The ID of the member that receives a snapshot. */
  readonly peer?: string | undefined;
  readonly ratio: number;
  readonly remainingSec?: number | undefined;
};

/** Returns no operations for etcd and for releases before 0.5.0. */
export function parseOperations(metrics: string): readonly OperationState[] {
  const values = metricValues(metrics);
  const series = /^quorlet_operation_progress_ratio(\{operation="(\w+)",peer="(\w*)"\}) (\S+)$/gm;
  return [...metrics.matchAll(series)].map(([, labels, kind = "", peer, ratio]) => ({
    kind,
    peer: peer || undefined,
    ratio: Number(ratio),
    remainingSec: values.get(`quorlet_operation_remaining_seconds${labels}`),
  }));
}

export const operationText = ({ ratio, remainingSec }: OperationState): string =>
  percentText({ done: ratio, total: 1 }, remainingSec && 1_000 * remainingSec);

/**
 * Sends a request whose duration grows with the store, and shows its progress in a terminal.
 * `quorlet` waits for it unless --command-timeout is given; `etcdctl` keeps etcd's default.
 */
export async function callWithProgress(
  cluster: ClusterConnection,
  { tool, io }: Pick<Call, "tool" | "io">,
  request: { readonly kind: string; readonly path: string; readonly fields?: Fields },
): Promise<void> {
  const line = new ProgressLine(io, request.kind);
  const ended = new AbortController();
  const follow = async (): Promise<void> => {
    while (await sleep(pollMs, true, { signal: ended.signal }).catch(() => false)) {
      const page = await cluster.page("/metrics");
      const operation = parseOperations(page?.text ?? "").find(({ kind }) => kind === request.kind);
      if (operation !== undefined && !ended.signal.aborted) line.show(operationText(operation));
    }
  };

  if (io.isTerminal) void follow();
  try {
    await callMethod(cluster, request.path, request.fields, { isLong: tool === "quorlet" });
  } finally {
    ended.abort();
    line.end();
  }
}

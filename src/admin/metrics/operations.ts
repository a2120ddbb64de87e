// The long operations of a member, read from its metrics.
import { percentText } from "../../base/time/remainingTime.ts";
import { metricValues } from "./metricValues.ts";

export type OperationState = {
  /** The label `operation` of the metrics, such as "defragment". */
  readonly kind: string;
  /** The ID of the member that receives a snapshot. */
  readonly peer?: string | undefined;
  readonly ratio: number;
  readonly remainingSec?: number | undefined;
};

/** Returns no operations for etcd. */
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

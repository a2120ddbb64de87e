// A request that waits for a long operation of a member.
import { setTimeout as sleep } from "node:timers/promises";
import { callMethod } from "../../admin/connection/callMethod.ts";
import type { ClusterConnection } from "../../admin/connection/clusterConnection.ts";
import { operationText, parseOperations } from "../../admin/metrics/operations.ts";
import type { Fields } from "../../protocol/proto/message.ts";
import type { Call } from "../command.ts";
import { ProgressLine } from "../output/progressLine.ts";

const pollMs = 1_000;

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

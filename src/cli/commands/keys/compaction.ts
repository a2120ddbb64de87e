// The command compaction: discards the history before a revision or a time.

import { callMethod } from "../../../admin/connection/callMethod.ts";
import type { ClusterConnection } from "../../../admin/connection/clusterConnection.ts";
import { badArguments, Failure, onlyArgument } from "../../../admin/failure.ts";
import { parseInt64 } from "../../../admin/text/goText.ts";
import { EtcdError, errCompacted, StatusCode } from "../../../base/errors.ts";
import { formatPointInTime, parsePointInTime } from "../../../base/time/pointInTime.ts";
import { lookUpTime } from "../../../client/kv/times.ts";
import { type Call, command } from "../../command.ts";
import { callWithProgress } from "../../connection/callWithProgress.ts";
import type { FlagTable } from "../../flags/clientSyntax.ts";
import { parseTimeFlag, resolveTime, timeForms } from "../../input/timeFlag.ts";

const compactionFlags = {
  "dry-run": { kind: "bool", help: "with --to-time, print the revision without compacting" },
  physical: { kind: "bool", help: "wait until the old revisions are removed from storage" },
  "to-time": { kind: "text", help: `keep the history from this time on: ${timeForms}` },
} as const satisfies FlagTable;

const dayMs = 86_400_000;

export const compaction = command(compactionFlags, async ({ flags, words, io, ...call }) => {
  const { physical, "dry-run": dryRun } = flags;
  const compact = async (revision: bigint): Promise<void> => {
    const cluster = await call.cluster();
    const request = { path: "/etcdserverpb.KV/Compact", fields: { revision, physical } };
    if (!physical) await callMethod(cluster, request.path, request.fields);
    else await callWithProgress(cluster, { ...call, io }, { kind: "compaction", ...request });
    io.write(`compacted revision ${revision}\n`);
  };

  if (!call.line.given.has("to-time")) {
    if (dryRun) throw badArguments("--dry-run requires --to-time");
    return await compact(parseRevision(words, call.tool));
  }

  if (words.length > 0) throw badArguments("a revision and --to-time must not be combined");
  // Two cutoffs in one line are a mistake, and a compaction cannot be undone.
  if (call.line.repeated.has("to-time")) throw badArguments("--to-time must be given only once");

  const { revision, summary } = await resolveTime(
    call,
    await resolveCutoff(call, flags["to-time"]),
  );
  io.writeError(summary);
  if (dryRun) {
    return io.write(`would compact revision ${revision} (dry run: nothing was changed)\n`);
  }

  // A scheduled compaction of an idle cluster selects the same revision again.
  await compact(BigInt(revision)).catch((error) => {
    if (!(error instanceof EtcdError && error.message === errCompacted.message)) throw error;
    io.write(`revision ${revision} is already compacted\n`);
  });
});

/** A time is never accepted here: "5m" could also mean five million. */
function parseRevision(words: readonly string[], tool: Call["tool"]): bigint {
  const text = onlyArgument(words, "compaction command needs 1 argument");
  const hint = tool === "quorlet" ? "; to give a time, use --to-time" : "";
  return parseInt64(text, 10, (reason) => new Failure(reason + hint));
}

async function resolveCutoff(call: Pick<Call, "cluster">, text: string): Promise<number> {
  const nowMs = Date.now();
  const timeMs = parseTimeFlag("to-time", text, nowMs);
  // A time is relative if it would mean another moment a week from now.
  const isRelative = parsePointInTime(text, nowMs + 7 * dayMs) !== timeMs;
  if (isRelative) await requireClockNotAhead(await call.cluster(), nowMs);
  return timeMs;
}

/** With a clock that is ahead, an age would select a later revision than the user means. */
async function requireClockNotAhead(cluster: ClusterConnection, nowMs: number): Promise<void> {
  try {
    await lookUpTime(cluster.call.bind(cluster), nowMs);
  } catch (cause) {
    if (!(cause instanceof EtcdError)) throw cause;
    // The member may have no revision for the present, but has then accepted the time.
    if (cause.code === StatusCode.failedPrecondition) return;
    if (cause.code !== StatusCode.outOfRange) throw cause;
    throw new Failure(
      `this machine's clock shows ${formatPointInTime(nowMs, { utc: true })}, and is ahead of the cluster's (${cause.message}); correct the clock, or give a date and time`,
      undefined,
      { cause },
    );
  }
}

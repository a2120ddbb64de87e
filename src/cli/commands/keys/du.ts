// The command du: the stored bytes by prefix, of a cluster or a snapshot.

import { badArguments } from "../../../admin/failure.ts";
import { stringToBytes } from "../../../admin/text/byteStrings.ts";
import { quoted } from "../../../admin/text/goText.ts";
import { isError } from "../../../base/builtins.ts";
import {
  countUsage,
  decodeUsageReport,
  encodeUsage,
  toUsageResult,
  usageRequest,
} from "../../../client/kv/usage.ts";
import {
  type UsageReport,
  type UsageRequest,
  usageDefaults,
  usagePath,
} from "../../../protocol/usage/report.ts";
import { type Call, command } from "../../command.ts";
import type { FlagTable } from "../../flags/clientSyntax.ts";
import { prefixTable, usageLines } from "../../usage/usageText.ts";

const duFlags = {
  consistency: {
    kind: "text",
    fallback: "l",
    help: "l (linearizable), or s (serializable), which needs no quorum",
  },
  depth: {
    kind: "integer",
    fallback: `${usageDefaults.depth}`,
    help: "levels to list below the prefix",
  },
  "from-snapshot": { kind: "text", help: "read this snapshot file instead of a cluster" },
  limit: {
    kind: "integer",
    fallback: `${usageDefaults.limit}`,
    help: "most prefixes to list, and most keys in each list",
  },
  separator: {
    kind: "text",
    fallback: usageDefaults.separator,
    help: "separator between the levels of a key",
  },
} as const satisfies FlagTable;

type DuCall = Call<typeof duFlags>;

export const du = command(duFlags, async (call) => {
  const { io, line } = call;
  const request = parseRequest(call);
  const readUsage = line.given.has("from-snapshot") ? fromFile : fromCluster;
  const report = await readUsage(call, request);

  if (report.isPartial) io.writeError("Only the keys that this user may read were counted.");
  await call.print({
    simple: () => usageLines(report, io.isTerminal ? io.columns : undefined),
    table: () => prefixTable(report),
    json: () => JSON.parse(JSON.stringify(toUsageResult(report))),
  });
});

function parseRequest({ words, flags }: DuCall): UsageRequest {
  const { consistency, depth, limit, separator } = flags;
  if (words.length > 1) throw badArguments(`du takes at most one prefix, got ${words.length}`);
  if (consistency !== "l" && consistency !== "s") {
    throw badArguments(`--consistency must be l or s, got ${quoted(consistency)}`);
  }

  const options = {
    depth,
    limit,
    separator: stringToBytes(separator),
    serializable: consistency === "s",
  };
  try {
    return usageRequest(stringToBytes(words[0] ?? ""), options);
  } catch (error) {
    if (!isError(error)) throw error;
    // The message begins with the name of an option. All but the prefix are flags here.
    throw badArguments(error.message.replace(/^(?!prefix)/, "--"));
  }
}

async function fromCluster(call: DuCall, request: UsageRequest): Promise<UsageReport> {
  const cluster = await call.cluster();
  const report = await decodeUsageReport(cluster.download(usagePath, encodeUsage(request)));
  if (report !== undefined) return report;

  call.io.writeError(
    "This server cannot count for du, so du reads all values and shows no history.\nTo include the history, save a snapshot and use --from-snapshot.",
  );
  // The timeout applies to each page.
  const timeoutMs = call.globals()["command-timeout"];
  return await countUsage(await call.client(), request, { timeoutMs });
}

async function fromFile({ flags, io }: DuCall, request: UsageRequest): Promise<UsageReport> {
  const { withSnapshot } = await import("../../../admin/import/snapshot.ts");
  const { snapshotUsage } = await import("../../../admin/usage/snapshotUsage.ts");
  return await withSnapshot(flags["from-snapshot"], io.writeError, async (snapshot) =>
    snapshotUsage(snapshot, request),
  );
}

// The command backup run, which backs up a cluster continuously.
import { tmpdir } from "node:os";
import { badArguments } from "../../admin/failure.ts";
import { listenForMetrics } from "../../backup/metrics.ts";
import type { BackupSettings } from "../../backup/recording.ts";
import { type BackupOptions, BackupRunner } from "../../backup/runner.ts";
import { systemLog } from "../../base/system.ts";
import { parseDuration } from "../../base/time/duration.ts";
import type { Call } from "../command.ts";
import type { FlagTable } from "../flags/clientSyntax.ts";
import { backupCommand, keyFileFlag, openLocation, TransferProgress } from "./backupOptions.ts";

const hourMs = 3_600_000;
const keepForDefault = "7d";
const flushIntervalMsMin = 10;
/** The default idle interval is this many flush intervals, up to a limit. */
const idleFlushes = 12;
const idleIntervalMsDefaultMax = 60_000;

const runFlags = {
  to: { kind: "text", help: "directory or s3://BUCKET/PATH to write to (required)" },
  ...keyFileFlag,
  "include-cas": {
    kind: "bool",
    help: "also store the CAs and revocations of a cluster from init; requires --key-file (default: if the backup has them)",
  },
  "cas-from": {
    kind: "text",
    help: "get the CAs from autojoin at this HOST:PORT instead of from --data-dir",
  },
  "secret-file": { kind: "text", help: "file with the secret of autojoin, for --cas-from" },
  "listen-metrics-urls": {
    kind: "text",
    help: "serve /metrics at these URLs, such as http://127.0.0.1:2383",
  },
  "flush-interval": {
    kind: "duration",
    fallback: "5s",
    help: "how often new writes are stored",
  },
  "idle-interval": {
    kind: "duration",
    help: `how often the time is stored while nothing is written (default ${idleFlushes} flush intervals, at most 1m)`,
  },
  "snapshot-interval": { kind: "text", fallback: "6h", help: "how often a snapshot is taken" },
  "keep-for": {
    kind: "text",
    help: `keep every moment of this age recoverable; 0 keeps everything (default ${keepForDefault}, unless --keep-snapshots is set)`,
  },
  "keep-snapshots": {
    kind: "integer",
    help: "keep this many snapshots, and the writes after them",
  },
  "new-cluster-id": {
    kind: "text",
    help: "ID of a cluster that replaces the one in the backup",
  },
  "scratch-dir": {
    kind: "text",
    help: "directory with space for one snapshot (default: the temporary directory)",
  },
} as const satisfies FlagTable;

export const run = backupCommand(runFlags, async (call) => {
  const { io } = call;
  const settings = parseSettings(call);
  const metricsUrls = parseMetricsUrls(call.flags["listen-metrics-urls"]);
  const bundleSources = await openBundleSources(call);
  const cluster = await call.cluster();
  const destination = await openLocation(call, "to");

  const progress = new TransferProgress(io);
  const write = (line: string): void => {
    progress.end();
    io.writeError(line.trimEnd());
  };
  const runner = new BackupRunner({
    channel: cluster.channel,
    connectionErrors: () => cluster.connectionErrors,
    destination,
    settings,
    ...bundleSources,
    newClusterId: call.flags["new-cluster-id"].toLowerCase(),
    log: systemLog({ level: "info", caller: "backup", format: "text", write }),
    onTransfer: progress.onTransfer,
  });

  const closers: (() => void)[] = [];
  try {
    for (const url of metricsUrls) closers.push(await listenForMetrics(url, () => runner.status));
    await runner.run(io.interrupted());
  } finally {
    progress.end();
    for (const close of closers) close();
  }
});

async function openBundleSources({
  flags,
  line,
  memberDirectory,
}: Call<typeof runFlags>): Promise<Pick<BackupOptions, "bundleSource" | "fallbackBundleSource">> {
  const { "cas-from": address, "secret-file": secretFile, "include-cas": isRequested } = flags;
  if ((address === "") !== (secretFile === "")) {
    throw badArguments("--cas-from and --secret-file must be used together");
  }
  if (!isRequested && address !== "") throw badArguments("--cas-from requires --include-cas");
  if (!isRequested && line.given.has("include-cas")) return { fallbackBundleSource: "disabled" };
  if (!line.given.has("key-file")) {
    if (!isRequested) return {};
    throw badArguments("--include-cas requires --key-file, because the CAs grant full control");
  }

  const dataDir = address === "" ? await memberDirectory() : undefined;
  if (address === "" && dataDir === undefined) {
    if (!isRequested) return {};
    throw badArguments("--include-cas requires --data-dir, or --cas-from with --secret-file");
  }

  const { bundleSource } = await import("../../setup/authorityBundle.ts");
  const source = bundleSource(dataDir === undefined ? { address, secretFile } : { dataDir });
  return isRequested ? { bundleSource: source } : { fallbackBundleSource: source };
}

function parseMetricsUrls(list: string): URL[] {
  if (list === "") return [];
  return list.split(",").map((text) => {
    if (/^http:\/\/[^/@?#]+:\d+\/?$/.test(text) && URL.canParse(text)) return new URL(text);
    throw badArguments(
      `--listen-metrics-urls must have the form http://HOST:PORT, but has ${JSON.stringify(text)}`,
    );
  });
}

function parseSettings({ flags: given, line }: Call<typeof runFlags>): BackupSettings {
  const flushIntervalMs = given["flush-interval"];
  if (flushIntervalMs < flushIntervalMsMin || flushIntervalMs > hourMs) {
    throw badArguments(
      `--flush-interval must be between ${flushIntervalMsMin}ms and 1h, but is ${line.given.get("flush-interval")}`,
    );
  }

  const idleIntervalMs = line.given.has("idle-interval")
    ? given["idle-interval"]
    : Math.max(flushIntervalMs, Math.min(idleFlushes * flushIntervalMs, idleIntervalMsDefaultMax));
  if (idleIntervalMs < flushIntervalMs || idleIntervalMs > hourMs) {
    throw badArguments(
      `--idle-interval must be between the flush interval and 1h, but is ${line.given.get("idle-interval")}`,
    );
  }

  const snapshotIntervalMs = parseLongDuration("snapshot-interval", given["snapshot-interval"]);
  if (snapshotIntervalMs === 0) throw badArguments("--snapshot-interval must be greater than 0");

  const keepSnapshots = given["keep-snapshots"];
  if (line.given.has("keep-snapshots") && keepSnapshots < 1) {
    throw badArguments(`--keep-snapshots must be at least 1, but is ${keepSnapshots}`);
  }
  const keepFor = line.given.get("keep-for");
  const keepsEverything = keepFor !== undefined && parseLongDuration("keep-for", keepFor) === 0;

  return {
    flushIntervalMs,
    idleIntervalMs,
    snapshotIntervalMs,
    keepMs: parseLongDuration("keep-for", keepFor ?? (keepSnapshots > 0 ? "0" : keepForDefault)),
    keepSnapshots: keepsEverything ? 0 : keepSnapshots,
    scratchDirectory: given["scratch-dir"] || tmpdir(),
  };
}

/** Parses a duration that may start with days, and returns milliseconds. */
function parseLongDuration(flag: string, text: string): number {
  const [, days, rest = ""] = /^(?:(\d+)d)?(\d.*)?$/.exec(text) ?? [];
  const restMs = days !== undefined && rest === "" ? 0 : parseDuration(rest);
  if (restMs !== undefined) return Number(days ?? 0) * 24 * hourMs + restMs;
  throw badArguments(
    `--${flag} must be a duration such as 90m, 12h or 7d, but is ${JSON.stringify(text)}`,
  );
}

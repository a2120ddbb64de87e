// Reads the flags that the server and `quorlet dev` share, so that they mean the same in both.

import { ConfigError } from "../../base/configError.ts";
import { configuredBytesMin } from "../../base/memory/memoryBudget.ts";
import { type RequestLimits, requestBytesCeiling } from "../../base/requestLimits.ts";
import type { LogLevel } from "../../base/system.ts";
import { parseDuration } from "../../base/time/duration.ts";
import type { ClusterOptions } from "../../cluster/clusterOptions.ts";
import type { devFlags, fileFlags } from "../../commandLine/catalog/serverFlags.ts";
import { type AutoCompaction, newClusterRetentionMin } from "../../member/settings.ts";
import type { Settings } from "../settings/settings.ts";

type SharedSettings = Omit<Settings<typeof fileFlags | typeof devFlags>, "with" | "withLine">;
type AlwaysSet =
  "requests" | "watchProgressMs" | "leaseReads" | "storeEngine" | "memoryBudgetBytes";
type SharedOptions = Required<Pick<ClusterOptions, AlwaysSet | "logLevel">> &
  Pick<ClusterOptions, "walDir" | "autoCompaction">;

export function sharedOptions(settings: SharedSettings, isDebug = false): SharedOptions {
  const autoCompaction = readAutoCompaction(settings);
  return {
    ...(settings.isSet("wal-dir") && { walDir: settings.text("wal-dir") }),
    ...(autoCompaction && { autoCompaction }),
    requests: requestLimits(settings),
    watchProgressMs: watchProgress(settings),
    leaseReads: settings.bool("lease-reads"),
    storeEngine: settings.choice("store-engine"),
    memoryBudgetBytes: memoryBudget(settings),
    logLevel: isDebug ? "debug" : readLogLevel(settings),
  };
}

/** A user who has turned automatic compaction off keeps all history. */
export const initialRetentionMin = (settings: SharedSettings): string =>
  settings.isSet("auto-compaction-retention") && !readAutoCompaction(settings)
    ? ""
    : newClusterRetentionMin;

/** The web pages and host names that may reach a member over HTTP. */
export const readSites = (
  settings: SharedSettings,
): Pick<ClusterOptions, "cors" | "hostWhitelist"> => ({
  ...(settings.isChanged("cors") && { cors: settings.list("cors") }),
  ...(settings.isChanged("host-whitelist") && { hostWhitelist: settings.list("host-whitelist") }),
});

const hourMs = 3_600_000;
const nsPerMs = 1_000_000;

/** As in etcd, a duration in revision mode counts as its number of nanoseconds. */
function readAutoCompaction(settings: SharedSettings): AutoCompaction | undefined {
  const flag = "auto-compaction-retention";
  const mode = settings.text("auto-compaction-mode");
  const retention = settings.text(flag);
  if (mode !== "periodic" && mode !== "revision") {
    throw new ConfigError(
      `unknown auto-compaction-mode "${mode}": it must be periodic or revision`,
    );
  }

  const count = /^\+?\d+$/.test(retention) ? Number(retention) : undefined;
  const ms = count === undefined ? parseDuration(retention) : count * hourMs;
  if (ms === undefined || ms < 0 || !Number.isSafeInteger(count ?? 0)) {
    throw settings.invalid(flag, "a number of hours or revisions, or a duration such as 30m");
  }

  if (ms === 0) return undefined;
  return mode === "periodic"
    ? { mode, periodMs: ms }
    : { mode, revisions: count ?? Math.round(ms * nsPerMs) };
}

function requestLimits(settings: SharedSettings): RequestLimits {
  const wantedBytes = settings.integer("max-request-bytes");
  const requestBytesMax = Math.min(wantedBytes, requestBytesCeiling);
  if (requestBytesMax < wantedBytes) {
    const source = settings.sourceOf("max-request-bytes");
    settings.warnings.push(`${source}: requests above ${requestBytesMax} bytes are rejected`);
  }

  const txnOpsMax = Math.min(settings.integer("max-txn-ops"), Number.MAX_SAFE_INTEGER);
  return { txnOpsMax, requestBytesMax };
}

function memoryBudget(settings: SharedSettings): number {
  const bytes = settings.integer("memory-budget-bytes");
  if (bytes === 0 || bytes >= configuredBytesMin) return bytes;
  throw settings.invalid("memory-budget-bytes", `0, or at least ${configuredBytesMin} (128 MiB)`);
}

/** The shortest interval that etcd allows. */
const watchProgressMsMin = 100;

function watchProgress(settings: SharedSettings): number {
  const flag = "watch-progress-notify-interval";
  const ms = settings.durationMs(flag);
  if (ms >= watchProgressMsMin) return ms;

  const source = settings.sourceOf(flag);
  settings.warnings.push(`${source} is below ${watchProgressMsMin}ms, which is used instead`);
  return watchProgressMsMin;
}

function readLogLevel(settings: SharedSettings): LogLevel {
  const level = settings.text("log-level").toLowerCase();
  if (level === "warning") return "warn";
  return /^(d?panic|fatal)$/.test(level) ? "error" : settings.choice("log-level", level);
}

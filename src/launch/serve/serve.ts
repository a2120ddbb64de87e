// Converts etcd's flags to the settings of one member.

import { ConfigError } from "../../base/configError.ts";
import type { SoloOptions } from "../../cluster/solo.ts";
import { electionMsMax } from "../../commandLine/catalog/serverFlags.ts";
import {
  isWildcardUrl,
  parseServerUrl,
  type ServerUrl,
  urlTexts,
} from "../../commandLine/flags/urls.ts";
import type { MemberTiming } from "../../member/events.ts";
import type { DataCheckSettings, QuotaSettings } from "../../member/settings.ts";
import { isTunnelUrl } from "../../net/tunnelUrl.ts";
import { type AccessLogSettings, serverSettings } from "../../server/settings.ts";
import type { StoreEngine } from "../../storage/engineNames.ts";
import type { LogOutputs } from "../../telemetry/outputs.ts";
import type { ServeFlag, ServeSettings } from "../settings/settings.ts";
import { authSettings } from "./auth.ts";
import { type BootstrapFlags, bootstrapFlags } from "./bootstrapFlags.ts";
import { type ClientSettings, clientListeners } from "./clientListeners.ts";
import { featureGates } from "./featureGates.ts";
import { logOutputs } from "./logging.ts";
import { readPeerTls } from "./peerTls.ts";
import { initialRetentionMin, sharedOptions } from "./sharedOptions.ts";
import { readTracing } from "./tracing.ts";

/** Options that are passed to the member unchanged. */
type MemberOptions = Omit<SoloOptions, "seed" | "self" | "listenPeers" | "listenClient">;

export interface ServeConfig extends MemberOptions, BootstrapFlags {
  readonly name: string;
  readonly storeEngine: StoreEngine;
  readonly listenPeers: readonly ServerUrl[];
  readonly clients: ClientSettings;
  readonly advertisePeerUrls: readonly ServerUrl[];
  readonly advertiseClientUrls: readonly string[];
  readonly log: LogOutputs;
  /** The warnings to log, of one line each. */
  readonly warnings: readonly string[];
}

interface Surroundings {
  readonly environment: NodeJS.ProcessEnv;
  /** Whether the directory contains the data of a member. By default, none does. */
  readonly isInUse?: (dataDir: string) => boolean;
  /** Whether the directory of `init` or `join` has added its settings. */
  readonly isEnrolled?: boolean;
}

export const resolveDataDir = (settings: ServeSettings): string =>
  settings.optional("data-dir") ?? `${settings.text("name")}.etcd`;

/** @throws {ConfigError} with one line and etcd's exit code. */
export function serveConfig(settings: ServeSettings, surroundings: Surroundings): ServeConfig {
  const { environment, isEnrolled = false } = surroundings;
  checkPlacement(settings);

  const name = settings.text("name");
  const listenPeers = urls(settings, "listen-peer-urls");
  const clients = clientListeners(settings);
  const advertisePeerUrls = advertisedPeers(settings, isEnrolled);
  const dataDir = resolveDataDir(settings);
  const isInUse = surroundings.isInUse?.(dataDir) === true;
  const { walDir, storeEngine, ...shared } = sharedOptions(settings, settings.bool("debug"));
  const log = logOutputs(settings);

  return Object.freeze({
    name,
    dataDir,
    ...(walDir && { walDir }),
    storeEngine,
    listenPeers,
    clients,
    peerTls: readPeerTls(settings, listenPeers),
    advertisePeerUrls,
    advertiseClientUrls: advertisedClients(settings, clients.urls),
    ...bootstrapFlags(settings, { dataDir, advertised: advertisePeerUrls, isInUse }),
    forceAlone: settings.bool("force-new-cluster"),
    settings: serverSettings(shared, {
      electsEarly: settings.bool("initial-election-tick-advance"),
      changePolicy: {
        strict: settings.bool("strict-reconfig-check"),
        learnersMax: settings.integer("max-learners"),
        promoteLearners: settings.bool("promote-learners"),
      },
      slowMs: {
        apply: settings.durationMs("warning-apply-duration"),
        request: settings.durationMs("warning-unary-request-duration"),
      },
      placement: {
        leaderPriority: settings.integer("leader-priority"),
        readReplica: settings.bool("read-replica"),
        arbiter: settings.bool("arbiter"),
      },
      timing: readTiming(settings),
      compaction: {
        snapshotEntries: settings.integerOrDefault("snapshot-count"),
        catchUpEntries: settings.integerOrDefault("snapshot-catchup-entries"),
      },
      historyCheck: settings.choice("history-check"),
      dataChecks: readDataChecks(settings),
      quota: readQuota(settings),
      turnedOff: {
        quota: settings.isSet("quota-backend-bytes") && !Number.isFinite(readQuota(settings).bytes),
        autoCompaction: settings.isSet("auto-compaction-retention") && !shared.autoCompaction,
      },
      initialRetentionMin: isEnrolled ? initialRetentionMin(settings) : "",
      auth: authSettings(settings),
      accessLog: accessLog(settings),
      userLimitsFile: settings.optional("user-limits-file"),
      proxy: settings.proxy("http-proxy", environment),
      coldStore: settings.choice("cold-store"),
      tracing: readTracing(settings),
      metrics: settings.text("metrics") === "extensive" ? "extensive" : "basic",
      reportedVersion: settings.choice("reported-version"),
      logFormat: log.format,
    }),
    log,
    warnings: settings.warnings,
  });
}

function accessLog(settings: ServeSettings): AccessLogSettings | undefined {
  const to = settings.text("access-log");
  const hasReads = settings.bool("access-log-reads");
  if (to !== "") return { to, hasReads };
  if (hasReads) throw new ConfigError("--access-log-reads needs --access-log");
  return undefined;
}

function urls(settings: ServeSettings, flag: ServeFlag<{ kind: "list" }>): readonly ServerUrl[] {
  const found = settings.list(flag).map((text) => parseServerUrl(flag, text));
  if (found.length === 0) throw new ConfigError(`--${flag} must contain a URL`);
  return found;
}

function advertisedPeers(settings: ServeSettings, isEnrolled: boolean): readonly ServerUrl[] {
  const flag = "initial-advertise-peer-urls";
  const found = urls(settings, flag);

  // Only the directories of init and join guarantee mutual TLS on both ports.
  if (urlTexts(found).some(isTunnelUrl) && !isEnrolled) {
    throw new ConfigError(
      `--${flag}: only a member of init or join can have a tunnel: use their flag --tunnel`,
    );
  }

  warnOfWildcards(settings, flag, urlTexts(found));
  return found;
}

/**
 * The configured URLs, by default the listening ones. If a flag or variable sets the listening
 * URLs, it must also set these, as in etcd.
 */
function advertisedClients(settings: ServeSettings, listen: readonly string[]): readonly string[] {
  const flag = "advertise-client-urls";
  const isListeningSet = settings.isChanged("listen-client-urls") && !settings.isSet("config-file");
  if (!settings.isSet(flag) && isListeningSet) {
    throw new ConfigError(
      "--advertise-client-urls is required when --listen-client-urls is set explicitly",
    );
  }

  const found = settings.isSet(flag) ? urlTexts(urls(settings, flag)) : listen;
  warnOfWildcards(settings, flag, found);
  return found;
}

/**
 * Warns about addresses that other hosts cannot reach. They work for a single member and for
 * members on one host, so they are not an error.
 */
function warnOfWildcards(settings: ServeSettings, flag: ServeFlag, found: readonly string[]): void {
  for (const url of found.filter(isWildcardUrl)) {
    settings.warnings.push(`--${flag}: other hosts cannot connect to ${url}`);
  }
}

function readTiming(settings: ServeSettings): MemberTiming {
  const tickMs = settings.integer("heartbeat-interval");
  const electionMs = settings.integer("election-timeout");
  if (5 * tickMs > electionMs) {
    throw new ConfigError(
      `--election-timeout[${electionMs}ms] should be at least as 5 times as --heartbeat-interval[${tickMs}ms]`,
    );
  }
  if (electionMs > electionMsMax) {
    throw new ConfigError(
      `--election-timeout[${electionMs}ms] is too long, and should be set less than ${electionMsMax}ms`,
    );
  }

  return { tickMs, electionTicks: Math.floor(electionMs / tickMs), heartbeatTicks: 1 };
}

function readDataChecks(settings: ServeSettings): DataCheckSettings {
  const gates = featureGates(settings);
  const isOn = (flag: ServeFlag<{ kind: "bool" }>, gate: string): boolean =>
    settings.isSet(flag) ? settings.bool(flag) : gates.get(gate) === true;
  return {
    atStart: isOn("initial-corrupt-check", "InitialCorruptCheck"),
    everyMs: settings.durationMs("corrupt-check-time"),
    compactedEveryMs: isOn("compact-hash-check-enabled", "CompactHashCheck")
      ? settings.durationMs("compact-hash-check-time")
      : 0,
  };
}

/**
 * Unlike in etcd, the default is no quota. A store may exceed etcd's 2 GiB, and a default quota
 * would stop its writes. The free disk space and the memory budget limit it instead.
 */
function readQuota(settings: ServeSettings): QuotaSettings {
  const bytes = settings.integer("quota-backend-bytes");
  const alarm = settings.choice("quota-alarm");
  return { bytes: bytes > 0 ? bytes : Number.POSITIVE_INFINITY, isManual: alarm === "manual" };
}

function checkPlacement(settings: ServeSettings): void {
  if (!settings.bool("arbiter")) return;
  if (settings.integer("leader-priority") > 0) {
    throw settings.invalid("leader-priority", "0 on an arbiter, which avoids leadership");
  }
  if (settings.bool("read-replica")) {
    throw settings.invalid("read-replica", "false on an arbiter, which is a voter without clients");
  }
}

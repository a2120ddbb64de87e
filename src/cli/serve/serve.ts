// Converts etcd's flags to the settings of one member.
import { type RequestLimits, requestBytesCeiling } from "../../base/requestLimits.ts";
import type { LogLevel } from "../../base/system.ts";
import type { MemberTiming, SlowMs } from "../../member/events.ts";
import type { AutoCompaction } from "../../member/store/autoCompactor.ts";
import type { DataCheckSettings } from "../../member/store/dataChecks.ts";
import type { QuotaSettings } from "../../member/store/quota.ts";
import type { AuthSettings } from "../../server/host/authSettings.ts";
import type { AccessLogSettings, MeshEndpoint } from "../../server/host/control.ts";
import type { LogOutputs } from "../../server/logging/outputs.ts";
import { type StoreEngine, storeEngineOf, storeEngines } from "../../storage/engineNames.ts";
import { authSettings } from "./auth.ts";
import { autoCompactionOf, retentionWanted } from "./autoCompaction.ts";
import { type ClientSettings, clientListeners } from "./clientListeners.ts";
import { ConfigError } from "./configError.ts";
import { type Discovery, discoveryOf } from "./discovery.ts";
import { featureGates } from "./featureGates.ts";
import { type InitialMember, initialMembers } from "./initialMembers.ts";
import { logOutputs } from "./logging.ts";
import { peerTlsOf } from "./peerTls.ts";
import { gatherSettings, type SettingSources, type Settings } from "./settings.ts";
import { isWildcardUrl, parseServerUrl, type ServerUrl } from "./urls.ts";

export interface ServeConfig {
  readonly name: string;
  readonly dataDir: string;
  /** undefined: keep the log in the data directory. */
  readonly walDir: string | undefined;
  readonly listenPeers: readonly ServerUrl[];
  readonly clients: ClientSettings;
  /** "auto": created certificates. */
  readonly peerTls: MeshEndpoint["tls"];
  readonly advertisePeerUrls: readonly ServerUrl[];
  readonly advertiseClientUrls: readonly string[];
  /**
   * Includes this member; each name occurs once. It may be empty for a member with data, which
   * already knows the members. Invalid flags then only cause a warning.
   */
  readonly initialCluster: readonly InitialMember[];
  /**
   * Where to find the initial members instead; `initialCluster` is empty then. Never set for a
   * member with data.
   */
  readonly discovery: Discovery;
  readonly initialState: "new" | "existing";
  /** Not in etcd: the data of an etcd with which a new member begins. */
  readonly fromEtcd: string | undefined;
  readonly token: string;
  readonly strictReconfigCheck: boolean;
  readonly learnersMax: number;
  /** Not in etcd: promote learners automatically when they have caught up. */
  readonly promoteLearners: boolean;
  /** Not in etcd: leaders use their lease to answer reads. */
  readonly leaseReads: boolean;
  readonly warmUp: boolean;
  /** Not in etcd: the package that opens the store. */
  readonly storeEngine: StoreEngine;
  /** Continue without the other members, which are lost permanently. */
  readonly forceNewCluster: boolean;
  readonly timing: MemberTiming;
  /** Applied entries between two compactions of the log. */
  readonly snapshotEntries: number;
  /** Entries that a compaction keeps for members that lag a little. */
  readonly catchUpEntries: number;
  /** undefined: keep all history. */
  readonly autoCompaction: AutoCompaction | undefined;
  readonly dataChecks: DataCheckSettings;
  readonly slowMs: SlowMs;
  readonly quota: QuotaSettings;
  readonly requests: RequestLimits;
  readonly auth: AuthSettings;
  /** Not in etcd. */
  readonly accessLog: AccessLogSettings | undefined;
  readonly watchProgressMs: number;
  /** "extensive" also measures the duration of calls. */
  readonly metrics: "basic" | "extensive";
  readonly logLevel: LogLevel;
  readonly log: LogOutputs;
  /** One line each, for the log. */
  readonly warnings: readonly string[];
}

/** etcd's limits, in milliseconds. */
const electionMsMax = 50_000;
const watchProgressMsMin = 100;
/** More than the members that a cluster can have. */
const learnersMax = 64;
const entriesMax = 1_000_000_000;

/** @throws {ConfigError} with one line and etcd's exit code. */
export function serveConfig(sources: SettingSources): ServeConfig {
  const settings = gatherSettings(sources);
  const name = settings.text("name");
  const listenPeers = urls(settings, "listen-peer-urls");
  const clients = clientListeners(settings);
  const advertisePeerUrls = advertisedPeers(settings);
  const dataDir = settings.isSaid("data-dir") ? settings.text("data-dir") : `${name}.etcd`;
  const bootstrap = sources.isInUse?.(dataDir) === true ? laterStart : firstStart;
  return Object.freeze({
    name,
    dataDir,
    walDir: settings.text("wal-dir") || undefined,
    listenPeers,
    clients,
    peerTls: peerTlsOf(settings, listenPeers),
    advertisePeerUrls,
    advertiseClientUrls: advertisedClients(settings, clients.urls),
    ...bootstrap(settings, name, advertisePeerUrls),
    initialState: stateOf(settings),
    fromEtcd: fromEtcd(settings),
    token: settings.text("initial-cluster-token"),
    strictReconfigCheck: settings.bool("strict-reconfig-check"),
    learnersMax: settings.integer("max-learners", { min: 1, max: learnersMax }),
    promoteLearners: settings.bool("promote-learners"),
    leaseReads: settings.bool("lease-reads"),
    warmUp: settings.bool("warm-up"),
    storeEngine: engineOf(settings),
    forceNewCluster: settings.bool("force-new-cluster"),
    timing: timingOf(settings),
    snapshotEntries: settings.integerOrDefault("snapshot-count", entriesMax),
    catchUpEntries: settings.integerOrDefault("snapshot-catchup-entries", entriesMax),
    autoCompaction: autoCompaction(settings),
    dataChecks: dataChecksOf(settings),
    slowMs: {
      apply: settings.durationMs("warning-apply-duration"),
      request: settings.durationMs("warning-unary-request-duration"),
    },
    quota: quotaOf(settings),
    requests: requestLimits(settings),
    auth: authSettings(settings),
    accessLog: accessLog(settings),
    watchProgressMs: watchProgress(settings),
    metrics: settings.text("metrics") === "extensive" ? "extensive" : "basic",
    logLevel: logLevelOf(settings),
    log: logOutputs(settings),
    warnings: settings.warnings,
  });
}

function accessLog(settings: Settings): AccessLogSettings | undefined {
  const [to, hasReads] = [settings.text("access-log"), settings.bool("access-log-reads")];
  if (to !== "") return { to, hasReads };
  if (hasReads) throw new ConfigError("--access-log-reads needs --access-log");
  return undefined;
}

function urls(settings: Settings, flag: string): readonly ServerUrl[] {
  const found = settings.list(flag).map((text) => parseServerUrl(flag, text));
  if (found.length === 0) throw new ConfigError(`--${flag} names no URL`);
  return found;
}

function advertisedPeers(settings: Settings): readonly ServerUrl[] {
  const flag = "initial-advertise-peer-urls";
  const found = urls(settings, flag);
  warnOfWildcards(settings, flag, texts(found));
  return found;
}

/**
 * The configured URLs, by default the listening ones. If a flag or variable sets the listening
 * URLs, it must also set these, as in etcd.
 */
function advertisedClients(settings: Settings, listen: readonly string[]): readonly string[] {
  const flag = "advertise-client-urls";
  const isListeningSaid =
    settings.isChanged("listen-client-urls") && !settings.isSaid("config-file");
  if (!settings.isSaid(flag) && isListeningSaid) {
    throw new ConfigError(
      "--advertise-client-urls is required when --listen-client-urls is set explicitly",
    );
  }
  const found = settings.isSaid(flag) ? texts(urls(settings, flag)) : listen;
  warnOfWildcards(settings, flag, found);
  return found;
}

/**
 * Warns about addresses that other hosts cannot reach. They work for a single member and for
 * members on one host, so they are not an error.
 */
function warnOfWildcards(settings: Settings, flag: string, found: readonly string[]): void {
  for (const url of found.filter(isWildcardUrl)) {
    settings.warnings.push(`--${flag}: other hosts cannot connect to ${url}`);
  }
}

const texts = (found: readonly ServerUrl[]): readonly string[] => found.map(({ text }) => text);

type Bootstrap = Pick<ServeConfig, "initialCluster" | "discovery">;

function firstStart(settings: Settings, name: string, advertised: readonly ServerUrl[]): Bootstrap {
  const discovery = discoveryOf(settings);
  const isNamed = discovery.srv === undefined && discovery.registry === undefined;
  return {
    initialCluster: isNamed ? initialCluster(settings, name, advertised) : [],
    discovery,
  };
}

function laterStart(settings: Settings, name: string, advertised: readonly ServerUrl[]): Bootstrap {
  const nothing = { initialCluster: [], discovery: {} };
  if (!settings.isChanged("initial-cluster")) return nothing;
  try {
    return { ...nothing, initialCluster: initialCluster(settings, name, advertised) };
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    settings.warnings.push(`${error.message}: ignored, since the member has data`);
    return nothing;
  }
}

function initialCluster(
  settings: Settings,
  name: string,
  advertised: readonly ServerUrl[],
): readonly InitialMember[] {
  if (!settings.isChanged("initial-cluster")) return [{ name, peerUrls: advertised }];
  return initialMembers(settings.list("initial-cluster"), { name, advertised });
}

function stateOf(settings: Settings): "new" | "existing" {
  const state = settings.text("initial-cluster-state");
  if (state === "new" || state === "existing") return state;
  throw settings.refusal("initial-cluster-state", "new or existing");
}

function fromEtcd(settings: Settings): string | undefined {
  const source = settings.text("from-etcd");
  if (source === "") return undefined;
  if (stateOf(settings) === "new") return source;
  throw new ConfigError(
    "--from-etcd begins a new cluster: a member of an existing one gets its data from the others",
  );
}

function engineOf(settings: Settings): StoreEngine {
  const name = settings.text("store-engine");
  const engine = storeEngineOf(name);
  if (engine !== undefined) return engine;
  throw new ConfigError(
    `invalid value "${name}" for flag --store-engine: it must be one of ${storeEngines.join(", ")}`,
    { exitCode: 2 },
  );
}

function timingOf(settings: Settings): MemberTiming {
  const tickMs = settings.integer("heartbeat-interval", { min: 1, max: electionMsMax });
  const electionMs = settings.integer("election-timeout", { min: 1, max: Number.MAX_SAFE_INTEGER });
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

function autoCompaction(settings: Settings): AutoCompaction | undefined {
  const flag = "auto-compaction-retention";
  const texts = { mode: settings.text("auto-compaction-mode"), retention: settings.text(flag) };
  return autoCompactionOf(texts, () => settings.refusal(flag, retentionWanted));
}

function dataChecksOf(settings: Settings): DataCheckSettings {
  const gates = featureGates(settings);
  const isOn = (flag: string, gate: string): boolean =>
    settings.isSaid(flag) ? settings.bool(flag) : gates.get(gate) === true;
  return {
    atStart: isOn("initial-corrupt-check", "InitialCorruptCheck"),
    everyMs: settings.durationMs("corrupt-check-time"),
    compactedEveryMs: isOn("compact-hash-check-enabled", "CompactHashCheck")
      ? settings.durationMs("compact-hash-check-time")
      : 0,
  };
}

/** Unlike in etcd, the default is no quota, since earlier releases had none. */
function quotaOf(settings: Settings): QuotaSettings {
  const bytes = settings.integer("quota-backend-bytes", { min: -(2 ** 63), max: 2 ** 63 });
  const alarm = settings.text("quota-alarm");
  if (alarm !== "auto" && alarm !== "manual")
    throw settings.refusal("quota-alarm", "auto or manual");
  return { bytes: bytes > 0 ? bytes : Number.POSITIVE_INFINITY, isManual: alarm === "manual" };
}

function requestLimits(settings: Settings): RequestLimits {
  const range = { min: 0, max: 2 ** 64 };
  const wantedBytes = settings.integer("max-request-bytes", range);
  const requestBytesMax = Math.min(wantedBytes, requestBytesCeiling);
  if (requestBytesMax < wantedBytes) {
    const place = settings.placeOf("max-request-bytes");
    settings.warnings.push(`${place}: requests above ${requestBytesMax} bytes are refused`);
  }
  return { txnOpsMax: settings.integer("max-txn-ops", range), requestBytesMax };
}

function watchProgress(settings: Settings): number {
  const flag = "watch-progress-notify-interval";
  const ms = settings.durationMs(flag);
  if (ms >= watchProgressMsMin) return ms;
  const place = settings.placeOf(flag);
  settings.warnings.push(`${place} is below ${watchProgressMsMin}ms, which is used instead`);
  return watchProgressMsMin;
}

const logLevels: Readonly<Record<string, LogLevel>> = {
  debug: "debug",
  info: "info",
  warn: "warn",
  error: "error",
  dpanic: "error",
  panic: "error",
  fatal: "error",
  silent: "silent",
};

function logLevelOf(settings: Settings): LogLevel {
  if (settings.bool("debug")) return "debug";
  const level = logLevels[settings.text("log-level").toLowerCase()];
  if (level !== undefined) return level;
  throw settings.refusal("log-level", "debug, info, warn, error or silent");
}

// The options of `Cluster.start`, their validation, and the public view of a member.

import { configuredBytesMin } from "../base/memory/memoryBudget.ts";
import type { RequestLimits } from "../base/requestLimits.ts";
import { requestLimitsOf } from "../base/requestLimits.ts";
import type { LogFormat, LogLevel } from "../base/system.ts";
import { type Transport, transports } from "../base/transport.ts";
import { type UiMode, uiModes } from "../base/uiMode.ts";
import { limitsOf, type QuotaLimits, type SettingName } from "../client/config.ts";
import { describe } from "../client/numbers.ts";
import { type OptionsOf, warnUnknownOptions } from "../client/unknownOptions.ts";
import type { MemberTiming } from "../member/events.ts";
import type { AutoCompaction, ChangePolicy, QuotaSettings } from "../member/settings.ts";
import { normalizeSetting } from "../protocol/config/settings.ts";
import type { AuthSettings } from "../server/host/settings.ts";
import { type ServerSettings, serverSettings } from "../server/host/settings.ts";
import { type StoreEngine, storeEngineOf, storeEngines } from "../storage/engineNames.ts";
import type { ClusterTls } from "./clusterTls.ts";
import type { MemberState } from "./memberState.ts";

export interface ClusterOptions {
  /**
   * Number of Raft members, at least 1. It must match an existing data directory. Default: the
   * stored number, or 3.
   */
  readonly members?: number;
  /**
   * Makes the last of those members an arbiter: it votes and keeps all data, but leads only if no
   * other member can. Clients do not use it, and `endpoints` omits it. Default false.
   */
  readonly arbiter?: boolean;
  /**
   * Connects the members by MessagePorts ("port"), or by WebSockets on free ports of 127.0.0.1
   * ("ws"). Both have the same faults and use the same data. Default "port".
   */
  readonly transport?: Transport;
  /** Data directory, created if missing. Without it, everything stays in memory. */
  readonly dataDir?: string;
  /** Separate directory for the write-ahead logs, with a subdirectory for each member. */
  readonly walDir?: string;
  /** Client ports, one per member; 0 or missing: any free port. */
  readonly clientPorts?: readonly number[];
  /** Address to listen on. Default 127.0.0.1. */
  readonly host?: string;
  /** Most client connections of each member. Default 10,000, or fewer if memory is short. */
  readonly clientConnectionsMax?: number;
  /**
   * The memory that the members divide, at least 128 MiB. Set it to leave memory to the program.
   * Default: the limit of the container or the machine.
   */
  readonly memoryBudgetBytes?: number;
  /**
   * Origins whose web pages may connect, as in `["https://app.example"]`; "*": all. Default: the
   * members' own.
   */
  readonly cors?: readonly string[];
  /**
   * Host names that HTTP requests without TLS may use, as in `["localhost", "127.0.0.1"]`. Default:
   * all.
   */
  readonly hostWhitelist?: readonly string[];
  /**
   * TLS for clients, with a certificate that is created at the start (see `ca`) or one from files.
   * Default: no TLS.
   */
  readonly tls?: "self-signed" | ClusterTls;
  /** The dashboard under /ui/ of each member; "write" allows edits and faults. Default "off". */
  readonly ui?: UiMode;
  /**
   * The Raft tick interval, and the election timeout and heartbeat interval in ticks. Default:
   * `{ tickMs: 100, electionTicks: 10, heartbeatTicks: 1 }`.
   */
  readonly timing?: MemberTiming;
  /**
   * When to reject membership changes, and whether learners are promoted automatically. The
   * defaults are etcd's: `{ strict: true, learnersMax: 1, promoteLearners: false }`.
   */
  readonly changePolicy?: Partial<Omit<ChangePolicy, "addsLearnersWhileDegraded" | "requiresTls">>;
  /**
   * Lets the leader serve linearizable reads without a quorum round trip. This is safe only if the
   * clocks of all members run at nearly the same rate. Default false.
   */
  readonly leaseReads?: boolean;
  /**
   * Keeps the threads of in-memory members after `close`, so that later clusters with this option
   * start faster. Nothing of a member remains in them. Default false, but true in the test kit.
   */
  readonly reuseThreads?: boolean;
  /** @deprecated Ignored. */
  readonly warmUp?: boolean;
  /** The LMDB binding. Stores written by the other binding are converted. Default "auto". */
  readonly storeEngine?: StoreEngine;
  /**
   * Compacts history automatically: what is older than a time, or all but a number of revisions.
   * Default: off.
   */
  readonly autoCompaction?: AutoCompaction;
  /**
   * Size limit of each store in bytes; writes beyond it are rejected. With `isManual`, an operator
   * must clear the alarm. Default: none.
   */
  readonly quota?: QuotaSettings;
  /**
   * Settings of the cluster, as in `quorlet config set`: `{ retention: "72h" }`. They are set at
   * each start and stay in the data. The options `autoCompaction` and `quota` override them.
   */
  readonly config?: { readonly [Name in SettingName]?: string | number };
  /** Quotas by prefix, set in the same way: `{ "/team-a/": { bytes: "500MB", keys: 100_000 } }`. */
  readonly prefixQuotas?: Readonly<Record<string, QuotaLimits>>;
  /** Limits for requests. The defaults are etcd's: 128 operations per transaction, and 1.5 MiB. */
  readonly requests?: Partial<RequestLimits>;
  /** Password hashing and tokens. The defaults are etcd's: cost 10, and simple tokens for 300 s. */
  readonly auth?: AuthSettings;
  /** Interval of progress messages to an idle watcher. Default 10 minutes. */
  readonly watchProgressMs?: number;
  /**
   * Entries that a log may hold beyond `catchUpEntries` before it is compacted. Default 100,000.
   */
  readonly snapshotEntries?: number;
  /**
   * Entries that always stay in the log, for members that lag; a member that lags more gets a
   * snapshot. Default 10,000.
   */
  readonly catchUpEntries?: number;
  /** Minimum level of the log on stderr. Default "silent". */
  readonly logLevel?: LogLevel;
  /** Default "json"; "text" is easier to read for people. */
  readonly logFormat?: LogFormat;
  /** Receives the lines of the log instead of stderr. */
  readonly onLog?: (line: string) => void;
  /** Called when a member goes down, serves again, fails permanently or is removed. */
  readonly onMember?: (event: MemberNotice) => void;
  /** Called periodically with a progress message during a slow startup. */
  readonly onWaiting?: (awaited: string) => void;
  /** Abort it to cancel the start of the cluster. */
  readonly signal?: AbortSignal;
}

export interface MemberNotice {
  readonly name: string;
  readonly kind: "down" | "serving" | "failed" | "removed";
  /** The cause of the change: a message or a stack trace. Empty for "serving". */
  readonly reason: string;
  /** @deprecated Use `reason`. */
  readonly why: string;
}

/** A member of an embedded cluster. `state` and `role` are as of the creation of the handle. */
export interface MemberHandle {
  readonly name: string;
  readonly id: bigint;
  /** host:port for clients. */
  readonly endpoint: string;
  /** Where it accepts its peers with `transport: "ws"`, until its thread ends. */
  readonly peerUrl?: string | undefined;
  readonly state: MemberState;
  readonly role: "leader" | "follower";
  /** Crashes its thread, which writes nothing more. The member stays down until `restart`. */
  kill(): Promise<void>;
  /** Starts the member again; resolves when it serves. */
  restart(): Promise<void>;
}

/** @internal */
export const clusterOptions: OptionsOf<ClusterOptions> = {
  members: true,
  arbiter: true,
  transport: true,
  dataDir: true,
  walDir: true,
  clientPorts: true,
  host: true,
  clientConnectionsMax: true,
  memoryBudgetBytes: true,
  cors: true,
  hostWhitelist: true,
  ui: true,
  leaseReads: true,
  reuseThreads: true,
  warmUp: true,
  storeEngine: true,
  watchProgressMs: true,
  snapshotEntries: true,
  catchUpEntries: true,
  logLevel: true,
  logFormat: true,
  onLog: true,
  onMember: true,
  onWaiting: true,
  signal: true,
  config: true,
  prefixQuotas: true,
  tls: {
    certFile: true,
    keyFile: true,
    trustedCaFile: true,
    clientCertAuth: true,
  } satisfies OptionsOf<ClusterTls>,
  timing: {
    tickMs: true,
    electionTicks: true,
    heartbeatTicks: true,
  } satisfies OptionsOf<MemberTiming>,
  changePolicy: {
    strict: true,
    learnersMax: true,
    promoteLearners: true,
  } satisfies OptionsOf<NonNullable<ClusterOptions["changePolicy"]>>,
  quota: { bytes: true, isManual: true } satisfies OptionsOf<QuotaSettings>,
  requests: { txnOpsMax: true, requestBytesMax: true } satisfies OptionsOf<RequestLimits>,
  autoCompaction: { mode: true, periodMs: true, revisions: true },
  auth: {
    bcryptCost: true,
    tokenTtlSec: true,
    jwt: {
      method: true,
      privateKeyFile: true,
      publicKeyFile: true,
      ttlSec: true,
    } satisfies OptionsOf<AuthSettings["jwt"]>,
  } satisfies OptionsOf<AuthSettings>,
};

/** @throws {RangeError} for an invalid option value. */
export function checkOptions(options: ClusterOptions): void {
  warnUnknownOptions("Cluster.start", options, clusterOptions);
  const { members = 1, clientConnectionsMax = 1, storeEngine = "auto" } = options;
  for (const [name, value] of Object.entries({ members, clientConnectionsMax })) {
    if (Number.isInteger(value) && value >= 1) continue;
    throw new RangeError(`${name} must be an integer of at least 1; received ${describe(value)}`);
  }
  if (options.arbiter && options.members !== undefined && members < 3) {
    throw new RangeError(`arbiter requires at least 3 members; received ${members}`);
  }
  const { memoryBudgetBytes: bytes = 0 } = options;
  if (bytes !== 0 && !(Number.isInteger(bytes) && bytes >= configuredBytesMin)) {
    throw new RangeError(
      `memoryBudgetBytes must be an integer of at least ${configuredBytesMin}; received ${describe(bytes)}`,
    );
  }
  if (storeEngineOf(storeEngine) === undefined) {
    throw new RangeError(
      `storeEngine must be one of ${storeEngines.join(", ")}; received ${describe(storeEngine)}`,
    );
  }
  if (!transports.includes(options.transport ?? "port")) {
    throw new RangeError(
      `transport must be one of ${transports.join(", ")}; received ${describe(options.transport)}`,
    );
  }
  if (typeof (options.reuseThreads ?? false) !== "boolean") {
    throw new RangeError(
      `reuseThreads must be true or false; received ${describe(options.reuseThreads)}`,
    );
  }
  if (!uiModes.includes(options.ui ?? "off")) {
    throw new RangeError(
      `ui must be one of ${uiModes.join(", ")}; received ${describe(options.ui)}`,
    );
  }
  if (options.tls && options.tls !== "self-signed" && typeof options.tls !== "object") {
    throw new RangeError(
      `tls must be "self-signed" or an object with certFile and keyFile; received ${describe(options.tls)}`,
    );
  }
  for (const name of ["dataDir", "walDir"] as const) {
    if (options[name] === "") throw new RangeError(`${name} must be a directory path; received ""`);
  }
  for (const [name, value] of Object.entries(options.config ?? {})) {
    if (value !== undefined) normalizeSetting(name, `${value}`);
  }
  for (const limits of Object.values(options.prefixQuotas ?? {})) limitsOf(limits);
  if (options.walDir !== undefined && options.dataDir === undefined) {
    throw new RangeError("walDir requires dataDir");
  }
}

/**
 * An option sets the server setting of the same name.
 * @internal
 */
export function settingsOf(options: ClusterOptions, { arbiter = false } = {}): ServerSettings {
  const { snapshotEntries, catchUpEntries } = options;
  // An unknown option has no effect, even if a server setting has its name.
  const known = Object.keys(clusterOptions).map((name) => [name, Reflect.get(options, name)]);
  return serverSettings({
    ...Object.fromEntries(known),
    watchProgressMs: options.watchProgressMs || undefined,
    autoCompaction: options.autoCompaction || undefined,
    requests: requestLimitsOf(options.requests ?? {}),
    compaction: { snapshotEntries, catchUpEntries },
    placement: { arbiter },
  });
}

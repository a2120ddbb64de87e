// The settings of a server and their defaults. They are resolved once, from flags or from the
// options of `Cluster.start`, and reach the member's thread unchanged.

import type { JwtMethod } from "../../base/jwtMethods.ts";
import type { LogFormat, LogLevel } from "../../base/system.ts";
import { type Overrides, withDefaults } from "../../base/withDefaults.ts";
import { defaultMemberSettings, type MemberSettings } from "../../member/settings.ts";
import type { ProxyRules } from "../../protocol/net/proxyRules.ts";
import type { ColdStoreMode } from "../../storage/engine.ts";
import type { TracingSettings } from "../tracing/traceRecord.ts";

export interface ServerSettings extends MemberSettings {
  readonly auth: AuthSettings;
  readonly accessLog: AccessLogSettings | undefined;
  readonly userLimitsFile: string | undefined;
  /** May contain a password. */
  readonly proxy: ProxyRules | undefined;
  /** The memory of the whole process; 0: the limit of its control group or machine. */
  readonly memoryBudgetBytes: number;
  readonly coldStore: ColdStoreMode;
  readonly tracing: TracingSettings | undefined;
  /** "extensive" also measures the duration of requests. */
  readonly metrics: "basic" | "extensive";
  readonly logLevel: LogLevel;
  readonly logFormat: LogFormat;
}

/** Log entries kept in memory for peers that lag slightly. */
export const recentLogBytesMax = 4 << 20;
export const segmentBytesMax = 16 << 20;

const defaults: ServerSettings = {
  ...defaultMemberSettings,
  auth: {},
  accessLog: undefined,
  userLimitsFile: undefined,
  proxy: undefined,
  memoryBudgetBytes: 0,
  coldStore: "auto",
  tracing: undefined,
  metrics: "basic",
  logLevel: "silent",
  logFormat: "json",
};

/** Applies the overrides to the defaults, in order. */
export const serverSettings = (
  ...overrides: readonly Overrides<ServerSettings>[]
): ServerSettings =>
  overrides.reduce<ServerSettings>((settings, next) => withDefaults(settings, next), defaults);

/** Settings of the log that records the client and method of each request. */
export interface AccessLogSettings {
  /** A path, or "stdout". */
  readonly to: string;
  /** Whether reads are logged as well as changes. */
  readonly hasReads: boolean;
}

/** Defaults are etcd's. */
export interface AuthSettings {
  readonly bcryptCost?: number;
  /** Lifetime of simple tokens. */
  readonly tokenTtlSec?: number;
  /** Use signed tokens instead of simple ones. */
  readonly jwt?: JwtSettings;
}

export interface JwtSettings {
  readonly method: JwtMethod;
  /** Without it, this member verifies tokens but issues none. */
  readonly privateKeyFile?: string;
  readonly publicKeyFile?: string;
  readonly ttlSec: number;
}

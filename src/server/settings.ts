// The settings of a server and their defaults. They are resolved once, from flags or from the
// options of `Cluster.start`, and reach the member's thread unchanged.

import { defaultEtcdVersion, type EtcdVersion } from "../base/etcdVersion.ts";
import type { JwtMethod } from "../base/jwtMethods.ts";
import type { LogFormat, LogLevel } from "../base/system.ts";
import { type Overrides, withDefaults } from "../base/withDefaults.ts";
import { defaultMemberSettings, type MemberSettings } from "../member/settings.ts";
import type { ProxyRules } from "../net/proxyRules.ts";
import type { ColdStoreMode } from "../storage/engine.ts";

export interface ServerSettings extends MemberSettings {
  readonly auth: AuthSettings;
  readonly accessLog: AccessLogSettings | undefined;
  readonly userLimitsFile: string | undefined;
  /** The rules for outgoing proxies, which may contain a password. */
  readonly proxy: ProxyRules | undefined;
  /** The memory of the whole process, or 0 for the limit of its control group or machine. */
  readonly memoryBudgetBytes: number;
  readonly coldStore: ColdStoreMode;
  readonly tracing: TracingSettings | undefined;
  /** "extensive" also measures the duration of requests. */
  readonly metrics: "basic" | "extensive";
  readonly reportedVersion: EtcdVersion;
  readonly logLevel: LogLevel;
  readonly logFormat: LogFormat;
}

/** Log entries kept in memory for peers that lag slightly. */
export const recentLogBytesMax = 4 << 20;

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
  reportedVersion: defaultEtcdVersion,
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

/** The settings for passwords and authentication tokens. The defaults are etcd's. */
export interface AuthSettings {
  /**
   * The bcrypt cost of new password hashes, from 4 to 31. Each step doubles the work. Default: 10.
   */
  readonly bcryptCost?: number;
  /**
   * How long a simple token stays valid after its last use, in seconds. It has no effect with
   * `jwt`. Default: 300.
   */
  readonly tokenTtlSec?: number;
  /** Uses signed JSON Web Tokens. Default: simple tokens. */
  readonly jwt?: JwtSettings;
}

/** The settings for JSON Web Tokens. At least one key file is required. */
export interface JwtSettings {
  /** The signature algorithm, such as "RS256", "ES256", "HS256" or "EdDSA". Required. */
  readonly method: JwtMethod;
  /**
   * The path of the private key in PEM format, or of the secret that the HS methods require.
   * Default: none, so members verify tokens but cannot issue them.
   */
  readonly privateKeyFile?: string;
  /**
   * The path of the public key in PEM format. The HS methods do not use it. Default: the key is
   * derived from the private key.
   */
  readonly publicKeyFile?: string;
  /** How long a token is valid after it is issued, in seconds. Required. */
  readonly ttlSec: number;
}

export interface TracingSettings {
  /** `http://host:port` or `https://host:port` of an OTLP/gRPC receiver. */
  readonly url: string;
  readonly serviceName: string;
  /** The instance ID, or "" to use the member's name. */
  readonly instanceId: string;
  /** The sampling rate for requests that carry no `traceparent`. */
  readonly samplesPerMillion: number;
}

// All flags of `etcd`, in the order of its help, and how they are supported here. Our own flags are
// at the end.
import { editsBetween } from "../../base/editDistance.ts";

/**
 * Type of a flag's value. A bool needs no value. Durations are written as in Go ("1m30s") or, in
 * YAML, in nanoseconds.
 */
export type FlagKind = "text" | "bool" | "int" | "duration";

/**
 * served: works as in etcd. moot: has no meaning here, and causes a warning with the reason
 * (flagGroups.ts). missing: users rely on it, but it is not supported. Any value except the default
 * is then refused, since the server could not do what the user expects.
 */
export type FlagUse = "served" | "moot" | "missing";

export interface EtcdFlag {
  readonly name: string;
  readonly kind: FlagKind;
  /** The default as a user would write it; "" for none. */
  readonly fallback: string;
  readonly use: FlagUse;
  /** Whether its name starts with `experimental-` up to release 3.5. Both forms are accepted. */
  readonly experimental: boolean;
}

type Row = readonly [name: string, kind: FlagKind, fallback: string, use: FlagUse];

const rows: readonly Row[] = [
  ["config-file", "text", "", "served"],
  // Member
  ["name", "text", "default", "served"],
  ["data-dir", "text", "", "served"],
  ["wal-dir", "text", "", "served"],
  ["snapshot-count", "int", "100000", "served"],
  ["heartbeat-interval", "int", "100", "served"],
  ["election-timeout", "int", "1000", "served"],
  ["initial-election-tick-advance", "bool", "true", "moot"],
  ["listen-peer-urls", "text", "http://localhost:2380", "served"],
  ["listen-client-urls", "text", "http://localhost:2379", "served"],
  ["listen-client-http-urls", "text", "", "served"],
  ["max-snapshots", "int", "5", "moot"],
  ["max-wals", "int", "5", "moot"],
  ["quota-backend-bytes", "int", "0", "served"],
  ["backend-bbolt-freelist-type", "text", "map", "moot"],
  ["backend-batch-interval", "duration", "0s", "moot"],
  ["backend-batch-limit", "int", "0", "moot"],
  ["max-txn-ops", "int", "128", "served"],
  ["max-request-bytes", "int", "1572864", "served"],
  ["max-concurrent-streams", "int", "4294967295", "served"],
  ["grpc-keepalive-min-time", "duration", "5s", "moot"],
  ["grpc-keepalive-interval", "duration", "2h", "served"],
  ["grpc-keepalive-timeout", "duration", "20s", "served"],
  ["socket-reuse-port", "bool", "false", "served"],
  ["socket-reuse-address", "bool", "false", "served"],
  ["enable-grpc-gateway", "bool", "true", "served"],
  ["raft-read-timeout", "duration", "5s", "moot"],
  ["raft-write-timeout", "duration", "5s", "moot"],
  ["feature-gates", "text", "", "served"],
  // Clustering
  ["initial-advertise-peer-urls", "text", "http://localhost:2380", "served"],
  ["initial-cluster", "text", "default=http://localhost:2380", "served"],
  ["initial-cluster-state", "text", "new", "served"],
  ["initial-cluster-token", "text", "etcd-cluster", "served"],
  ["advertise-client-urls", "text", "http://localhost:2379", "served"],
  ["discovery", "text", "", "missing"],
  ["discovery-fallback", "text", "proxy", "moot"],
  ["discovery-proxy", "text", "", "missing"],
  ["discovery-srv", "text", "", "served"],
  ["discovery-srv-name", "text", "", "served"],
  ["discovery-token", "text", "", "served"],
  ["discovery-endpoints", "text", "", "served"],
  ["discovery-dial-timeout", "duration", "2s", "moot"],
  ["discovery-request-timeout", "duration", "5s", "moot"],
  ["discovery-keepalive-time", "duration", "2s", "moot"],
  ["discovery-keepalive-timeout", "duration", "6s", "moot"],
  ["discovery-insecure-transport", "bool", "true", "served"],
  ["discovery-insecure-skip-tls-verify", "bool", "false", "served"],
  ["discovery-cert", "text", "", "served"],
  ["discovery-key", "text", "", "served"],
  ["discovery-cacert", "text", "", "served"],
  ["discovery-user", "text", "", "served"],
  ["discovery-password", "text", "", "served"],
  ["strict-reconfig-check", "bool", "true", "served"],
  ["pre-vote", "bool", "true", "moot"],
  ["auto-compaction-retention", "text", "0", "served"],
  ["auto-compaction-mode", "text", "periodic", "served"],
  ["enable-v2", "bool", "false", "moot"],
  ["v2-deprecation", "text", "not-yet", "moot"],
  // Security
  ["cert-file", "text", "", "served"],
  ["key-file", "text", "", "served"],
  ["client-cert-auth", "bool", "false", "served"],
  ["client-cert-file", "text", "", "moot"],
  ["client-key-file", "text", "", "moot"],
  ["client-crl-file", "text", "", "served"],
  ["client-cert-allowed-hostname", "text", "", "served"],
  ["trusted-ca-file", "text", "", "served"],
  ["auto-tls", "bool", "false", "served"],
  ["peer-cert-file", "text", "", "served"],
  ["peer-key-file", "text", "", "served"],
  ["peer-client-cert-auth", "bool", "false", "served"],
  ["peer-client-cert-file", "text", "", "served"],
  ["peer-client-key-file", "text", "", "served"],
  ["peer-trusted-ca-file", "text", "", "served"],
  ["peer-cert-allowed-cn", "text", "", "served"],
  ["peer-cert-allowed-hostname", "text", "", "served"],
  ["peer-auto-tls", "bool", "false", "served"],
  ["peer-crl-file", "text", "", "served"],
  ["self-signed-cert-validity", "int", "1", "served"],
  ["cipher-suites", "text", "", "served"],
  ["tls-min-version", "text", "TLS1.2", "served"],
  ["tls-max-version", "text", "", "served"],
  ["cors", "text", "*", "served"],
  ["host-whitelist", "text", "*", "served"],
  // Auth
  ["auth-token", "text", "simple", "served"],
  ["bcrypt-cost", "int", "10", "served"],
  ["auth-token-ttl", "int", "300", "served"],
  // Profiling, metrics, logging
  ["enable-pprof", "bool", "false", "moot"],
  ["metrics", "text", "basic", "served"],
  ["listen-metrics-urls", "text", "", "served"],
  ["logger", "text", "zap", "moot"],
  ["log-outputs", "text", "default", "served"],
  ["log-level", "text", "info", "served"],
  ["log-format", "text", "json", "served"],
  ["enable-log-rotation", "bool", "false", "served"],
  [
    "log-rotation-config-json",
    "text",
    '{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}',
    "served",
  ],
  // Up to release 3.4
  ["debug", "bool", "false", "served"],
  ["log-package-levels", "text", "", "moot"],
  // The proxy of etcd's version 2, which release 3.5 still contains
  ["proxy", "text", "off", "missing"],
  ["proxy-failure-wait", "int", "5000", "moot"],
  ["proxy-refresh-interval", "int", "30000", "moot"],
  ["proxy-dial-timeout", "int", "1000", "moot"],
  ["proxy-write-timeout", "int", "5000", "moot"],
  ["proxy-read-timeout", "int", "0", "moot"],
  // Unsafe
  ["force-new-cluster", "bool", "false", "served"],
  ["unsafe-no-fsync", "bool", "false", "moot"],
];

const experimentalRows: readonly Row[] = [
  ["enable-v2v3", "text", "", "missing"],
  ["memory-mlock", "bool", "false", "moot"],
  ["warning-unary-request-duration", "duration", "300ms", "served"],
  ["warning-apply-duration", "duration", "100ms", "served"],
  ["enable-distributed-tracing", "bool", "false", "moot"],
  ["distributed-tracing-address", "text", "localhost:4317", "moot"],
  ["distributed-tracing-service-name", "text", "etcd", "moot"],
  ["distributed-tracing-instance-id", "text", "", "moot"],
  ["distributed-tracing-sampling-rate", "int", "0", "moot"],
  ["corrupt-check-time", "duration", "0s", "served"],
  ["compact-hash-check-time", "duration", "1m", "served"],
  ["compaction-batch-limit", "int", "1000", "moot"],
  ["compaction-sleep-interval", "duration", "10ms", "moot"],
  ["watch-progress-notify-interval", "duration", "10m", "served"],
  ["bootstrap-defrag-threshold-megabytes", "int", "0", "moot"],
  ["max-learners", "int", "1", "served"],
  ["downgrade-check-time", "duration", "5s", "moot"],
  ["snapshot-catchup-entries", "int", "5000", "served"],
  ["initial-corrupt-check", "bool", "false", "served"],
  ["compact-hash-check-enabled", "bool", "false", "served"],
  ["enable-lease-checkpoint", "bool", "false", "moot"],
  ["enable-lease-checkpoint-persist", "bool", "false", "moot"],
  ["stop-grpc-service-on-defrag", "bool", "false", "moot"],
  ["txn-mode-write-with-shared-buffer", "bool", "true", "moot"],
  ["peer-skip-client-san-verification", "bool", "false", "served"],
];

/** Our own flags, which etcd does not have. */
const ownRows: readonly Row[] = [
  ["from-etcd", "text", "", "served"],
  ["promote-learners", "bool", "false", "served"],
  ["warm-up", "bool", "true", "served"],
  ["lease-reads", "bool", "false", "served"],
  ["access-log", "text", "", "served"],
  ["access-log-reads", "bool", "false", "served"],
  ["quota-alarm", "text", "auto", "served"],
  ["ui", "text", "off", "served"],
  ["store-engine", "text", "auto", "served"],
];

const flagOf =
  (experimental: boolean) =>
  ([name, kind, fallback, use]: Row): EtcdFlag => ({ name, kind, fallback, use, experimental });

export const etcdFlags: readonly EtcdFlag[] = [
  ...rows.map(flagOf(false)),
  ...experimentalRows.map(flagOf(true)),
  ...ownRows.map(flagOf(false)),
];

const byName = new Map(
  etcdFlags.flatMap((flag) => [
    [flag.name, flag] as const,
    ...(flag.experimental ? [[`experimental-${flag.name}`, flag] as const] : []),
  ]),
);

/** @param name without dashes; both forms of experimental flags are accepted. */
export function flagNamed(name: string): EtcdFlag | undefined {
  return byName.get(name);
}

/** @returns the known name with the fewest edits, for a hint; undefined if no name is similar. */
export function nearestFlag(name: string): string | undefined {
  let best: string | undefined;
  let bestEdits = Math.min(4, Math.ceil(name.length / 3) + 1);
  for (const known of byName.keys()) {
    const edits = editsBetween(name, known, bestEdits);
    if (edits < bestEdits) {
      best = known;
      bestEdits = edits;
    }
  }
  return best;
}

// Every flag of the server and of `quorlet dev`, grouped as in the help.

import { formatNames } from "../../admin/import/formatNames.ts";
import { etcdVersions } from "../../base/etcdVersion.ts";
import { isExecutable } from "../../base/executable.ts";
import { defaultRequestLimits } from "../../base/requestLimits.ts";
import { transports } from "../../base/transport.ts";
import { uiModes } from "../../base/uiMode.ts";
import { coldStoreModes } from "../../storage/engine.ts";
import { storeEngines } from "../../storage/engineNames.ts";
import {
  allowList,
  choice,
  flag,
  list,
  type Merged,
  marked,
  path,
  repeatableList,
  type ServerFlag,
  type ServerFlagTable,
} from "../flags/serverFlag.ts";

const experimental = { experimental: true } as const;
const uint64 = [0, 2 ** 64] as const;
const { txnOpsMax, requestBytesMax } = defaultRequestLimits;
const clientUrl = "http://localhost:2379";
const peerUrl = "http://localhost:2380";
/** The longest election timeout that etcd accepts. */
export const electionMsMax = 50_000;

const shared = <Row extends ServerFlag>(row: Row): Row => ({ ...row, isShared: true });
const notInSetup = <Row extends ServerFlag>(row: Row): Row => ({ ...row, inSetup: "refused" });
const transient = <Row extends ServerFlag>(row: Row): Row => ({ ...row, inSetup: "transient" });

const member = {
  "config-file": notInSetup(
    path("YAML configuration file; replaces all other flags and variables"),
  ),
  name: flag("default", "name of this member, as used in --initial-cluster"),
  "data-dir": transient(path("data directory (default: NAME.etcd)")),
  // The data directory itself records the location of the log.
  "wal-dir": transient(path("separate directory for the write-ahead log")),
  "listen-peer-urls": list(peerUrl, "URLs to listen on for peer traffic"),
  "listen-client-urls": list(clientUrl, "URLs to listen on for client traffic"),
  "listen-client-http-urls": list("", "HTTP-only URLs; makes --listen-client-urls gRPC-only"),
  "advertise-client-urls": list(clientUrl, "URLs at which clients reach this member"),
  "socket-reuse-port": flag(false, "let several processes listen on one port (SO_REUSEPORT)"),
  "socket-reuse-address": flag(false, "allow binding to an address in the TIME_WAIT state"),
  "feature-gates": shared(list("", "features to enable or disable, as NAME=true,NAME=false")),
};

const clustering = {
  "initial-advertise-peer-urls": list(peerUrl, "URLs at which peers reach this member"),
  "initial-cluster": notInSetup(
    list(`default=${peerUrl}`, "initial members, as NAME=URL,NAME=URL"),
  ),
  "initial-cluster-state": notInSetup(
    choice(["new", "existing"], "create a cluster or join an existing one"),
  ),
  "initial-cluster-token": notInSetup(
    flag("etcd-cluster", "distinguishes clusters that use the same URLs"),
  ),
  "heartbeat-interval": shared(
    flag(100, "milliseconds between leader heartbeats", [1, electionMsMax]),
  ),
  "election-timeout": shared(
    flag(1000, "milliseconds without a leader before an election", [1, 2 ** 53]),
  ),
  "initial-election-tick-advance": flag(
    true,
    "at a start, elect a leader as soon as all voters are connected",
  ),
  "strict-reconfig-check": shared(
    flag(true, "reject membership changes that could cause quorum loss"),
  ),
  "force-new-cluster": transient(
    flag(false, "remove all other members; only for disaster recovery"),
  ),
  "max-learners": shared({ ...flag(1, "maximum number of learners", [0, 64]), ...experimental }),
};

const discovery = marked(
  { inSetup: "refused" },
  {
    "discovery-srv": flag("", "DNS domain whose SRV records list the initial members"),
    "discovery-srv-name": flag("", "suffix of the service name in the SRV records"),
    "discovery-endpoints": list("", "endpoints of the cluster that acts as the discovery service"),
    "discovery-token": flag("", "name of the new cluster in the discovery service"),
    "discovery-insecure-transport": flag(true, "connect to the discovery service without TLS"),
    "discovery-insecure-skip-tls-verify": flag(false, "do not verify the service's certificate"),
    "discovery-cert": path("client certificate file for the discovery service"),
    "discovery-key": path("private key file for --discovery-cert"),
    "discovery-cacert": path("CA file for verifying the discovery service"),
    "discovery-user": flag("", "NAME or NAME:PASSWORD for the discovery service"),
    "discovery-password": flag("", "password for --discovery-user"),
  },
);

const requests = {
  "max-txn-ops": shared(flag(txnOpsMax, "maximum number of operations in a transaction", uint64)),
  "max-request-bytes": shared(flag(requestBytesMax, "maximum request size in bytes", uint64)),
  "max-concurrent-streams": flag(2 ** 32 - 1, "maximum streams per connection", [0, 2 ** 32 - 1]),
  "enable-grpc-gateway": flag(true, "serve the JSON API at /v3/"),
  "grpc-keepalive-interval": flag("2h", "interval between pings to a client; 0 disables them"),
  "grpc-keepalive-timeout": flag("20s", "how long to wait for the response to a ping"),
  "watch-progress-notify-interval": {
    ...flag("10m", "interval between progress notifications on idle watches"),
    ...experimental,
  },
};

const storage = {
  "quota-backend-bytes": shared(
    flag(0, "data size that raises the NOSPACE alarm; 0 means no limit"),
  ),
  "auto-compaction-mode": shared(
    choice(["periodic", "revision"], "retain history by age or by count"),
  ),
  "auto-compaction-retention": shared(
    flag(
      "0",
      "history to keep: hours or a duration such as 30m (periodic mode), or a number of revisions; 0 keeps all",
    ),
  ),
  "snapshot-count": flag(100_000, "applied entries between Raft log compactions", [0, 1e9]),
  ...marked(experimental, {
    "snapshot-catchup-entries": flag(5000, "Raft log entries kept for slow followers", [0, 1e9]),
    "initial-corrupt-check": shared(
      flag(false, "compare data hashes with peers before serving clients"),
    ),
    "corrupt-check-time": shared(flag("0s", "interval between corruption checks; 0 disables them")),
    "compact-hash-check-enabled": shared(flag(false, "compare compaction hashes with peers")),
    "compact-hash-check-time": shared(flag("1m", "interval between compaction hash checks")),
  }),
};

const tlsVersions = ["TLS1.2", "TLS1.3"] as const;
const tls = {
  "cert-file": notInSetup(path("server certificate file for client connections")),
  "key-file": notInSetup(path("private key file for --cert-file")),
  "trusted-ca-file": notInSetup(path("CA file for verifying client certificates")),
  "client-cert-auth": notInSetup(flag(false, "require a valid certificate from clients")),
  "client-crl-file": shared(path("revocation list file for client certificates")),
  "client-cert-allowed-hostname": shared(allowList("host names accepted in client certificates")),
  "auto-tls": notInSetup(flag(false, "use a self-signed certificate for client connections")),

  "peer-cert-file": notInSetup(path("certificate file for peer connections")),
  "peer-key-file": notInSetup(path("private key file for --peer-cert-file")),
  "peer-client-cert-file": notInSetup(
    path("separate certificate file for outgoing peer connections"),
  ),
  "peer-client-key-file": notInSetup(path("private key file for --peer-client-cert-file")),
  "peer-trusted-ca-file": notInSetup(path("CA file for verifying peer certificates")),
  "peer-client-cert-auth": notInSetup(flag(false, "require a valid certificate from peers")),
  "peer-crl-file": shared(path("revocation list file for peer certificates")),
  "peer-cert-allowed-cn": shared(allowList("common names accepted in peer certificates")),
  "peer-cert-allowed-hostname": shared(allowList("host names accepted in peer certificates")),
  ...marked(experimental, {
    "peer-skip-client-san-verification": flag(false, "ignore the SANs of connecting peers"),
  }),
  "peer-auto-tls": notInSetup(flag(false, "use self-signed certificates for peer connections")),
  "self-signed-cert-validity": flag(1, "validity of self-signed certificates in years", [1, 1000]),

  "cipher-suites": shared(list("", "allowed TLS 1.2 cipher suites, by their IANA names")),
  "tls-min-version": shared(choice(tlsVersions, "minimum TLS version")),
  "tls-max-version": shared({ ...choice(tlsVersions, "maximum TLS version"), fallback: "" }),
};

const access = {
  cors: shared(
    list(
      "",
      "other origins whose web pages may connect; * opens the JSON API to all, but not the typed client",
    ),
  ),
  "host-whitelist": list("*", "Host headers accepted on HTTP without TLS, or * for all"),
  "auth-token": shared(
    flag("simple", "token type: simple, or jwt,sign-method=METHOD,priv-key=FILE"),
  ),
  "auth-token-ttl": shared(flag(300, "seconds until an unused simple token expires", [0, 2 ** 31])),
  "bcrypt-cost": shared(flag(10, "bcrypt cost factor for password hashes", [0, 2 ** 31])),
};

const monitoring = {
  metrics: choice(["basic", "extensive"], "extensive adds request latency histograms"),
  "listen-metrics-urls": list("", "additional URLs that serve /metrics and /health"),
  "log-outputs": list("default", "stdout, stderr or file paths; SIGUSR1 reopens the files"),
  "log-level": choice(["info", "debug", "warn", "error", "silent"], "minimum level to log"),
  debug: flag(false, "same as --log-level=debug"),
  "log-format": choice(["json", "console"], "format of log lines"),
  "enable-log-rotation": flag(false, "rotate the log file when it reaches its maximum size"),
  "log-rotation-config-json": flag(
    '{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}',
    "log rotation settings; maxsize is in megabytes and maxage in days",
  ),
  ...marked(experimental, {
    "warning-apply-duration": flag("100ms", "log requests that take longer than this to apply"),
    "warning-unary-request-duration": flag("300ms", "log unary requests slower than this"),
    "enable-distributed-tracing": flag(false, "export traces of requests with OpenTelemetry"),
    "distributed-tracing-address": flag(
      "localhost:4317",
      "OTLP/gRPC collector, as HOST:PORT, or https://HOST:PORT for TLS",
    ),
    "distributed-tracing-service-name": flag("etcd", "service name in traces"),
    "distributed-tracing-instance-id": flag(
      "",
      "instance ID in traces (default: the member's name)",
    ),
    "distributed-tracing-sampling-rate": flag(
      0,
      "traces per million requests that have no traceparent header",
    ),
  }),
};

const extensions = {
  "from-etcd": notInSetup(
    path(
      "import an etcd snapshot or data directory; with the data directory itself, convert it in place",
    ),
  ),
  ui: shared(choice(uiModes, "serve the dashboard at /ui/; write allows changes")),
  "http-proxy": flag("", "URL of a proxy for outgoing connections, or env to use HTTPS_PROXY"),
  "access-log": flag("", "log every change and its user to this file, or to stdout"),
  "access-log-reads": flag(false, "include reads in the access log"),
  "user-limits-file": path("JSON file with limits per user; it is read again when it changes"),
  "max-client-connections": flag(
    0,
    "maximum client connections per member; 0 means 10000, or fewer with less than 1.3 GiB of memory",
    [0, 2 ** 31 - 1],
  ),
  "memory-budget-bytes": flag(
    0,
    "memory of the process; 0 means the limit of its container or machine",
  ),
  "promote-learners": shared(
    flag(false, "promote learners automatically once they have caught up"),
  ),
  "leader-priority": flag(0, "the healthy voter with the highest priority leads", [0, 1000]),
  "read-replica": flag(false, "as a learner, serve all requests and skip automatic promotion"),
  arbiter: flag(
    false,
    "vote and keep all data, but lead only if no other member can, and publish no client URL",
  ),
  "lease-reads": shared(
    flag(false, "serve reads without a quorum round; needs bounded clock drift"),
  ),
  "quota-alarm": shared(
    choice(
      ["auto", "manual"],
      "how the NOSPACE alarm is cleared: below 90% of the quota, or only by alarm disarm",
    ),
  ),
  "history-check": shared(
    choice(
      ["enforce", "report"],
      "whether a member whose history differs is excluded, or only reported",
    ),
  ),
  "reported-version": choice(etcdVersions, "version of etcd that the member reports to clients"),
  "store-engine": choice(storeEngines, "LMDB binding; existing data is converted if necessary"),
  "cold-store": choice(
    coldStoreModes,
    "when other threads read values from the disk; auto: after reads have waited for it",
  ),
};

const noV2 = "the v2 API is not implemented";
const fixedTimeouts = "discovery uses built-in timeouts";
const ignored = marked(
  { status: "ignored" },
  {
    "pre-vote": flag(true, "pre-vote is always enabled"),
    "max-snapshots": flag(5, "members keep no snapshot files"),
    "max-wals": flag(5, "log segments are deleted once they are no longer needed"),
    "unsafe-no-fsync": flag(false, "writes are always synced before they are acknowledged"),
    "backend-bbolt-freelist-type": flag("map", "the store uses LMDB, not bbolt"),
    "backend-batch-interval": flag("0s", "batching adapts to the load"),
    "backend-batch-limit": flag(0, "batching adapts to the load"),
    "grpc-keepalive-min-time": flag("5s", "clients may ping at any interval"),
    "raft-read-timeout": flag("5s", "pings detect failed peer connections"),
    "raft-write-timeout": flag("5s", "pings detect failed peer connections"),
    "discovery-dial-timeout": notInSetup(flag("2s", fixedTimeouts)),
    "discovery-request-timeout": notInSetup(flag("5s", fixedTimeouts)),
    "discovery-keepalive-time": notInSetup(flag("2s", fixedTimeouts)),
    "discovery-keepalive-timeout": notInSetup(flag("6s", fixedTimeouts)),
    "client-cert-file": path("a member never connects to itself"),
    "client-key-file": path("a member never connects to itself"),
    "enable-pprof": flag(
      false,
      isExecutable() ? "use quorlet bench --explain instead" : "use node --cpu-prof instead",
    ),
    logger: flag("zap", "there is only one logger"),
    "log-package-levels": flag("", "--log-level applies to all modules"),
    "enable-v2": flag(false, noV2),
    "v2-deprecation": flag("not-yet", noV2),
    "discovery-fallback": notInSetup(flag("proxy", noV2)),
    "proxy-failure-wait": flag(5000, noV2),
    "proxy-refresh-interval": flag(30_000, noV2),
    "proxy-dial-timeout": flag(1000, noV2),
    "proxy-write-timeout": flag(5000, noV2),
    "proxy-read-timeout": flag(0, noV2),
    ...marked(experimental, {
      "memory-mlock": flag(false, "Node.js cannot lock memory"),
      "compaction-batch-limit": flag(1000, "compaction runs incrementally between requests"),
      "compaction-sleep-interval": flag("10ms", "compaction runs incrementally between requests"),
      "bootstrap-defrag-threshold-megabytes": flag(0, "use the defrag command instead"),
      "stop-grpc-service-on-defrag": flag(false, "members keep serving during defragmentation"),
      "txn-mode-write-with-shared-buffer": flag(true, "transactions do not copy buffers"),
      "enable-lease-checkpoint": flag(false, "remaining lease time is always preserved"),
      "enable-lease-checkpoint-persist": flag(false, "remaining lease time is always preserved"),
      "downgrade-check-time": flag("5s", "a downgrade does not change stored data"),
    }),
  },
);

const unsupported = marked(
  { status: "unsupported" },
  {
    discovery: notInSetup(
      flag("", "use --discovery-token and --discovery-endpoints instead of v2 discovery"),
    ),
    "discovery-proxy": notInSetup(flag("", noV2)),
    proxy: list("off", noV2),
    "enable-v2v3": { ...flag("", noV2), ...experimental },
  },
);

export const serverFlagGroups = {
  Member: member,
  Clustering: clustering,
  Discovery: discovery,
  "Client requests": requests,
  Storage: storage,
  TLS: tls,
  "Access control": access,
  "Monitoring and logging": monitoring,
  "Quorlet extensions": extensions,
  "Ignored with a warning": ignored,
  "Unsupported (only the default is accepted)": unsupported,
} satisfies Record<string, ServerFlagTable>;

type ServerFlags = Merged<(typeof serverFlagGroups)[keyof typeof serverFlagGroups]>;
export const serverFlags: ServerFlags = Object.assign({}, ...Object.values(serverFlagGroups));

/** Settings that only the configuration file has, as in etcd. */
export const fileOnlySettings = {
  "client-cert-allowed-cn": allowList("common names accepted in client certificates"),
} satisfies ServerFlagTable;

/** All settings that a configuration file can have. */
export const fileFlags = { ...serverFlags, ...fileOnlySettings };

export const devFlags = {
  members: flag(3, "number of members in a new cluster", [1, 9]),
  "data-dir": flag(".quorlet", "data directory"),
  memory: flag(false, "keep all data in memory; it is lost when the process exits"),
  host: flag("127.0.0.1", "address to listen on"),
  "client-ports": list("", "one port per member; 0 picks a free port (default: 2379,22379,...)"),
  gateway: flag(
    "",
    "port of a gateway that leads to a working member; 0 picks a free port. With 2379, the first member uses 12379",
  ),
  transport: choice(
    transports,
    "connect the members by MessagePorts (port), or by WebSockets on free loopback ports (ws)",
  ),
  ui: {
    ...choice(
      uiModes,
      "dashboard mode; write allows edits and fault injection (default: write on a loopback address, otherwise off)",
    ),
    fallback: "",
  },
  seed: {
    ...flag(
      "",
      "keys to create at startup: a snapshot, or a file for quorlet import; if repeated, later files take precedence",
    ),
    // A path may contain a comma.
    separator: "\0",
  },
  format: {
    ...choice(formatNames, "format of the --seed files, as in quorlet import"),
    fallback: "",
  },
  rtt: flag("0ms", "simulate three regions with this round-trip time between them"),
  proxy: repeatableList(
    "open proxies for faults between a client and the cluster; each is NAME or NAME:FIRST_PORT",
  ),
  chaos: flag("", "inject a reproducible schedule of faults, selected by this integer"),
  cors: {
    ...access.cors,
    help: "other origins whose web pages may connect, or * for all",
  },
  "host-whitelist": access["host-whitelist"],
  "log-level": { ...monitoring["log-level"], fallback: "warn" },
  "wal-dir": member["wal-dir"],
  "store-engine": extensions["store-engine"],
  "auto-compaction-mode": storage["auto-compaction-mode"],
  "auto-compaction-retention": storage["auto-compaction-retention"],
  "max-txn-ops": requests["max-txn-ops"],
  "max-request-bytes": requests["max-request-bytes"],
  "watch-progress-notify-interval": requests["watch-progress-notify-interval"],
  "max-client-connections": extensions["max-client-connections"],
  "memory-budget-bytes": extensions["memory-budget-bytes"],
  "lease-reads": extensions["lease-reads"],
} satisfies ServerFlagTable;

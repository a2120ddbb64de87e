// The help text of each server flag, one sentence each, in the groups and order of etcd's help. For
// flags that are ignored (etcdFlags.ts: moot), it is the reason.

export interface FlagGroup {
  readonly title: string;
  /** Help texts by flag name. */
  readonly flags: Readonly<Record<string, string>>;
}

/** The help text of a flag. */
export function flagText(name: string): string {
  return flagGroups.find(({ flags }) => Object.hasOwn(flags, name))?.flags[name] ?? "";
}

export const flagGroups: readonly FlagGroup[] = [
  {
    title: "Member",
    flags: {
      "config-file": "YAML file with all settings.",
      name: "Name of this member, as used in --initial-cluster.",
      "data-dir": "Directory of the data; NAME.etcd by default.",
      "wal-dir": "Directory of the log, for a separate disk.",
      "store-engine": "Package that opens the data: auto, lmdb or node-lmdb. Not in etcd.",
      "snapshot-count": "Applied entries after which old ones are removed from the log.",
      "snapshot-catchup-entries": "Entries that stay in the log for members that lag.",
      "heartbeat-interval": "Milliseconds between two heartbeats of the leader.",
      "election-timeout": "Milliseconds without a leader after which a member wants to lead.",
      "initial-election-tick-advance": "Members that start wait for the usual election timeout.",
      "listen-peer-urls": "Addresses where other members are served.",
      "listen-client-urls": "Addresses where clients are served.",
      "listen-client-http-urls":
        "Addresses for HTTP alone; those of --listen-client-urls serve gRPC then.",
      "max-snapshots": "There are no snapshot files to keep.",
      "max-wals": "Parts of the log go as soon as nobody needs them.",
      "quota-backend-bytes": "Size of the data after which writes are refused; 0 for none.",
      "quota-alarm":
        "Who ends that: auto when there is room again, or manual, the operator. Not in etcd.",
      "backend-bbolt-freelist-type": "The store is LMDB, not bbolt.",
      "backend-batch-interval": "The store chooses its batches by the load.",
      "backend-batch-limit": "The store chooses its batches by the load.",
      "max-txn-ops": "Most operations that a transaction may have.",
      "max-request-bytes": "Largest request that a client may send.",
      "max-concurrent-streams": "Most streams that a client may open at a time.",
      "enable-grpc-gateway": "Serve JSON.",
      "grpc-keepalive-min-time": "Clients may ping as often as they like.",
      "grpc-keepalive-interval": "Time between two pings to a client; 0 for none.",
      "grpc-keepalive-timeout": "Time that a client has to answer a ping.",
      "socket-reuse-port": "Let several processes listen on one port.",
      "socket-reuse-address": "Listen also on an address that was left a moment ago.",
      "raft-read-timeout": "Members notice silent connections by pings of their own.",
      "raft-write-timeout": "Members notice stuck connections by pings of their own.",
      "memory-mlock": "Node cannot keep memory out of the swap space.",
      "feature-gates": "Features to turn on or off, as NAME=true,NAME=false.",
    },
  },
  {
    title: "Clustering",
    flags: {
      "initial-advertise-peer-urls": "Where the other members find this one.",
      "initial-cluster": "All initial members of the cluster, as NAME=URL,NAME=URL.",
      "initial-cluster-state": "new, or existing for a member that was added to a running cluster.",
      "from-etcd": "Begin with this snapshot or data directory of an etcd. Not in etcd.",
      "initial-cluster-token": "Text that distinguishes clusters with the same initial URLs.",
      "advertise-client-urls": "Where clients find this member.",
      discovery: "URL of a discovery service that knows the members.",
      "discovery-fallback": "There is no proxy to fall back to.",
      "discovery-proxy": "HTTP proxy on the way to the discovery service.",
      "discovery-srv": "DNS domain whose SRV records name the members.",
      "discovery-srv-name": "Suffix of the service's name in these records.",
      "discovery-token": "Name of this cluster in a discovery service that is an etcd.",
      "discovery-endpoints": "Members of that etcd.",
      "discovery-dial-timeout": "Belongs to --discovery-endpoints.",
      "discovery-request-timeout": "Belongs to --discovery-endpoints.",
      "discovery-keepalive-time": "Belongs to --discovery-endpoints.",
      "discovery-keepalive-timeout": "Belongs to --discovery-endpoints.",
      "discovery-insecure-transport": "Call the discovery service without TLS.",
      "discovery-insecure-skip-tls-verify": "Accept any certificate of the discovery service.",
      "discovery-cert": "File with a certificate for the discovery service.",
      "discovery-key": "File with the key of that certificate.",
      "discovery-cacert": "File with the authorities of the discovery service.",
      "discovery-user": "User name for the discovery service.",
      "discovery-password": "Password for the discovery service.",
      "strict-reconfig-check": "Refuse changes of members that could cost the majority.",
      "max-learners": "Most learners at a time.",
      "promote-learners": "Make voters of learners that have caught up. Not in etcd.",
      "pre-vote": "Members always ask the others before they begin an election.",
      "warm-up":
        "Compile the code of puts and gets while no client calls yet; takes some seconds of CPU. Not in etcd.",
      "lease-reads":
        "Let leaders answer reads without asking others; needs clocks that run at the same speed. Not in etcd.",
      "auto-compaction-retention": "History to keep: a time, or a number of revisions; 0 for all.",
      "auto-compaction-mode": "What the retention counts: periodic (time) or revision.",
      "enable-v2": "There is no version 2 of the API.",
      "v2-deprecation": "There are no data of version 2.",
    },
  },
  {
    title: "Security",
    flags: {
      "cert-file": "File with the certificate for clients.",
      "key-file": "File with its key.",
      "client-cert-auth": "Let in only clients that show a certificate.",
      "client-cert-file": "A member makes no calls to itself.",
      "client-key-file": "A member makes no calls to itself.",
      "client-crl-file": "File with certificates of clients that are revoked.",
      "client-cert-allowed-hostname": "Host names, one of which a client's certificate must have.",
      "trusted-ca-file": "File with the authorities of clients' certificates.",
      "auto-tls": "Serve clients over TLS with a certificate that this member creates.",
      "peer-cert-file": "File with the certificate for other members.",
      "peer-key-file": "File with its key.",
      "peer-client-cert-auth": "Let in only members that show a certificate.",
      "peer-client-cert-file":
        "File with the certificate for calls to members, if it is a different one.",
      "peer-client-key-file": "File with its key.",
      "peer-trusted-ca-file": "File with the authorities of members' certificates.",
      "peer-cert-allowed-cn": "Common names, one of which a member's certificate must have.",
      "peer-cert-allowed-hostname": "Host names, one of which a member's certificate must have.",
      "peer-auto-tls": "Use TLS between members, with certificates that they create.",
      "peer-crl-file": "File with certificates of members that are revoked.",
      "peer-skip-client-san-verification": "Pass over the addresses in members' certificates.",
      "self-signed-cert-validity": "Years for which certificates are made.",
      "cipher-suites":
        "Cipher suites for TLS 1.2, by Go's names; the usual ones when nothing is said.",
      "tls-min-version": "Oldest version of TLS: TLS1.2 or TLS1.3.",
      "tls-max-version": "Newest version of TLS; no limit by default.",
      ui: "The live page under /ui/: off, read or write. Not in etcd.",
      cors: "Origins whose web pages may call this member; * for all.",
      "host-whitelist": "Host names by which HTTP without TLS may call this member; * for all.",
    },
  },
  {
    title: "Auth",
    flags: {
      "auth-token": "Kind of the tokens for users: simple or jwt, with its options.",
      "bcrypt-cost": "Cost of hashing a password, from 4 to 31.",
      "auth-token-ttl": "Seconds for which a simple token is valid.",
    },
  },
  {
    title: "Profiling and monitoring",
    flags: {
      "enable-pprof": "Node has profiles of its own: node --cpu-prof.",
      metrics: "basic, or extensive to time every kind of call too.",
      "listen-metrics-urls": "More addresses for /metrics and /health.",
      "watch-progress-notify-interval": "Time between two messages of progress to idle watches.",
      "warning-apply-duration": "Time after which a slow request is logged.",
      "warning-unary-request-duration": "Time after which a slow call is logged.",
      "enable-distributed-tracing": "Members send no spans.",
      "distributed-tracing-address": "Members send no spans.",
      "distributed-tracing-service-name": "Members send no spans.",
      "distributed-tracing-instance-id": "Members send no spans.",
      "distributed-tracing-sampling-rate": "Members send no spans.",
    },
  },
  {
    title: "Logging",
    flags: {
      logger: "There is one kind of log.",
      "log-outputs": "Where the log goes: stdout, stderr and files.",
      "log-level": "What is logged: debug, info, warn, error or silent.",
      debug: "The same as --log-level=debug.",
      "log-package-levels": "One level counts for the whole log.",
      "log-format": "Form of the log: json or console.",
      "access-log": "File, or stdout, for a line about each change and who made it. Not in etcd.",
      "access-log-reads": "Tell reads there as well. Not in etcd.",
      "enable-log-rotation": "Replace a log file when it has grown.",
      "log-rotation-config-json":
        "When a log file is replaced, and how many are kept: megabytes, days, files.",
    },
  },
  {
    title: "Proxy for version 2",
    flags: {
      proxy: "Be a proxy instead of a member: off, readonly or on.",
      "proxy-failure-wait": "There is no proxy for version 2 of the API.",
      "proxy-refresh-interval": "There is no proxy for version 2 of the API.",
      "proxy-dial-timeout": "There is no proxy for version 2 of the API.",
      "proxy-write-timeout": "There is no proxy for version 2 of the API.",
      "proxy-read-timeout": "There is no proxy for version 2 of the API.",
      "enable-v2v3": "Prefix of keys under which version 2 keeps its data in version 3.",
    },
  },
  {
    title: "Checks and upkeep of the store",
    flags: {
      "initial-corrupt-check": "Compare data with other members before serving.",
      "corrupt-check-time": "Time between two comparisons of data; 0 for none.",
      "compact-hash-check-enabled": "Compare hashes of compacted data with other members.",
      "compact-hash-check-time": "Time between two of these comparisons.",
      "compaction-batch-limit": "Compactions go in small steps between requests.",
      "compaction-sleep-interval": "Compactions go in small steps between requests.",
      "bootstrap-defrag-threshold-megabytes":
        "Free pages are used again; etcdctl defrag gives them back to the disk.",
      "stop-grpc-service-on-defrag": "Members serve during a defragmentation.",
      "txn-mode-write-with-shared-buffer": "Transactions copy no buffers.",
      "enable-lease-checkpoint": "The time that leases have left is always kept.",
      "enable-lease-checkpoint-persist": "The time that leases have left is always kept.",
      "downgrade-check-time": "A downgrade changes no data: there is nothing to look at.",
    },
  },
  {
    title: "Unsafe",
    flags: {
      "force-new-cluster": "Go on alone: remove all other members, which are lost.",
      "unsafe-no-fsync": "Nothing is acknowledged before it is on disk.",
    },
  },
];

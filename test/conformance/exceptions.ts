// Every test that is omitted, adapted, or expected to fail or to skip itself. All others must pass.
import type { Exception } from "./rules.ts";
import type { SuiteName } from "./suites.ts";

const etcdCommon: readonly Exception[] = [
  {
    kind: "fails",
    tests: ["TestVerifyHashKVAfterCompactAndDefrag/*"],
    reason:
      "It expects the hash that etcd remembers from before a compaction. Quorlet hashes the " +
      "history that remains.",
    output: /hashkv_test\.go:188\s+Error:\s+Not equal/,
  },
  {
    kind: "skips",
    tests: ["TestDowngradeWith*Auth", "TestMoveLeaderWith*Auth", "TestSnapshotWith*Auth"],
    reason: "etcd has not written them yet, so they skip themselves with any server.",
  },
  {
    kind: "skips",
    tests: [
      "TestVerifyHashKVAfterCompact/*/*/NoTLS",
      "TestVerifyHashKVAfterCompactOnLastTombstone/*/NoTLS",
      "TestVerifyHashKVAfterTwoCompactsOnTombstone/NoTLS",
    ],
    reason: "They compare the members with each other, and this cluster has only one.",
  },
  {
    kind: "skips",
    tests: [
      "TestKVGetStream/*/*ordered_by*",
      "TestKVGetStream/*/*sorted_by*",
      "TestKVGetStream/*/all_KVs_descending*",
    ],
    reason: "etcd's RangeStream lacks these options, so they skip themselves with any server.",
  },
  {
    kind: "omitted",
    tests: [
      "TestMemberAdd/*/StrictReconfigCheck/NoWaitForQuorum/Peer*",
      "TestMemberRemove/StrictReconfigCheck/NoWaitForQuorum/Peer*",
    ],
    reason:
      "They expect a change of members to be refused until the peers have been connected for " +
      "five seconds. Quorlet accepts it right after a start.",
  },
  {
    kind: "adapted",
    tests: ["TestAlarm"],
    reason: "It runs with --quota-alarm=manual. By default, NOSPACE ends before it is disarmed.",
    edits: [
      {
        file: "alarm_test.go",
        find: /func TestAlarm\(.*/,
        replace: '$& t.Setenv("ETCD_QUOTA_ALARM", "manual")',
      },
    ],
  },
  {
    kind: "adapted",
    tests: ["TestAuthAlarm"],
    reason:
      "Its last check expects NOSPACE to stay disarmed while the store is too large. Quorlet " +
      "raises it again at once, and etcd at the next write.",
    edits: [{ file: "auth_test.go", find: /\t.*no alarm after disarm.*/, replace: "" }],
  },
  {
    kind: "adapted",
    tests: ["TestAuthority"],
    reason:
      "Its last check reads the debug log of Go's HTTP/2 server. Three of its 100 puts through " +
      "each form of address remain.",
    edits: [
      { file: "grpc_test.go", find: /(\w+)\.AssertAuthority\(t.*/, replace: "_ = $1" },
      { file: "grpc_test.go", find: /< 100;/, replace: "< 3;" },
    ],
  },
];

const etcdEndToEnd: readonly Exception[] = [
  {
    kind: "fails",
    tests: ["TestNoErrorLogsDuringNormalOperations/*", "TestServerJsonLogging"],
    reason:
      "They parse all output on a terminal as JSON, but Quorlet also prints plain text there.",
    output: /log line as json/,
  },
  {
    kind: "fails",
    tests: ["TestEtcdListenMetricsURLsWithMissingClientTLSInfo"],
    reason: "Quorlet refuses to start, as it should, but with another message.",
    output: /quorlet: .*--cert-file/,
  },
  {
    kind: "fails",
    tests: ["TestCtlV3SnapshotVersion"],
    reason: "It expects the storage version 3.7.0, but Quorlet's snapshots have the format of 3.5.",
    output: /expected "3\.7\.0", got ""/,
  },
  {
    kind: "omitted",
    tests: ["TestV2Deprecation*"],
    reason: "Quorlet does not have the store of version 2.",
  },
  {
    kind: "omitted",
    tests: ["TestGrpcProxy*", "TestGrpcproxy*"],
    reason: "Quorlet does not have the subcommand grpc-proxy.",
  },
  {
    kind: "omitted",
    tests: [
      "TestClusterUpgradeAfterPromotingMembers",
      "TestDowngradeCancellation*",
      "TestDowngradeUpgrade*",
      "TestMixVersions*",
      "TestReleaseUpgrade*",
    ],
    reason: "They need an earlier release of etcd in the same cluster.",
  },
  {
    kind: "omitted",
    tests: ["TestCtlV3CompletionBash", "TestCtlV3Version", "TestUtlV3CompletionBash"],
    reason: "They test only etcd's own etcdctl and etcdutl.",
  },
  {
    kind: "omitted",
    tests: ["TestEtcdExampleConfig"],
    reason: "Its configuration file is not part of the Go module.",
  },
  {
    kind: "omitted",
    tests: ["TestEtcdPeerLocalAddr"],
    reason: "It needs a route to the internet, but the tests have only loopback.",
  },
  {
    kind: "omitted",
    tests: [
      "TestDefragNoSpace",
      "TestFailoverOnDefrag",
      "TestIssue20271",
      "TestLeaseRevoke_*",
      "TestLeaseRevokeDuringRenew",
      "TestRecoverSnapshotBackend",
      "TestReproduce17780",
      "TestReproduce19406",
      "TestResumeCompactionOnTombstone",
      "TestSnapDB*",
      "TestHTTP*Handler/*_slow_apply",
      "TestHTTP*Handler/*_deadlock",
      "TestHTTP*Handler/slow_buffer_*",
    ],
    reason: "They need failpoints that are compiled into etcd.",
  },
  {
    kind: "omitted",
    tests: [
      "TestBreakConsistentIndexNewerThanSnapshot",
      "TestCompactHashCheckDetectCorruption",
      "TestCompactHashCheckDetectCorruptionWithFeatureGate",
      "TestCtlV3DefragOffline",
      "TestEtcdCorruptHash",
      "TestEtctlutlMigrate",
      "TestForceNewCluster_BackendConsistentIndexAheadOfWAL",
      "TestPeriodicCheckDetectsCorruption",
      "TestHTTPLivezReadyzHandler/corrupt",
    ],
    reason: "They open the bbolt file of a member, which Quorlet does not have.",
  },
  {
    kind: "omitted",
    tests: [
      "TestBootstrapDefragFlag",
      "TestCompactHashCheckDetectCorruptionInterrupt*",
      "TestEtcdDeprecatedFlags",
      "TestSnapshotCatchupEntriesFlag",
    ],
    reason: "They wait for log messages of etcd that Quorlet does not write.",
  },
  {
    kind: "omitted",
    tests: ["TestConnectionRejectMessage", "TestEtcdPeerCNAuth", "TestEtcdPeerMultiCNAuth"],
    reason: "Quorlet rejects the connection, but logs it in other words, so they hang or crash.",
  },
  {
    kind: "omitted",
    tests: ["TestHTTP*Handler/network_partitioned"],
    reason:
      "Their proxy blocks only the connections that others opened. A member of Quorlet also " +
      "receives on its own connections, so the result varies. One also expects etcd's error text.",
  },
  {
    kind: "omitted",
    tests: ["TestWarningApplyDuration"],
    reason:
      "It expects a warning for a request that takes a microsecond. Quorlet measures that time " +
      "in heartbeat intervals, so the result varies.",
  },
  {
    kind: "adapted",
    // This check is not about the server, so no test counts as adapted.
    tests: [],
    reason:
      "The program does not look for leaked goroutines. Some tests stop a server without waiting " +
      "for its exit, and their own goroutines then remain.",
    edits: [{ file: "main_test.go", find: /v == 0 &&/, replace: "false &&" }],
  },
  {
    kind: "adapted",
    tests: ["TestCtlV3MemberAddAsLearnerWithOneMemberDown"],
    reason: "A learner that never starts gets an address on loopback instead of another host's.",
    edits: [
      { file: "ctl_v3_member_test.go", find: /\b10(\.\d+){3}:\d+/g, replace: "127.0.0.1:20099" },
    ],
  },
  {
    kind: "adapted",
    tests: ["TestNoMetricsMissing"],
    reason:
      "It does not look for the metrics of Go's memory and scheduler, the gRPC proxy and the " +
      "store of version 2. All others must exist.",
    edits: [
      {
        file: "metrics_test.go",
        find: /"(etcd_debugging_store_|etcd_grpc_proxy_|go_(memstats_|gc_go|sched_))\w+",/g,
        replace: "",
      },
    ],
  },
  {
    kind: "adapted",
    tests: ["TestConnectionMultiplexing"],
    reason: "It does not fetch /debug/vars, the page of Go's package expvar.",
    edits: [{ file: "cmux_test.go", find: /\t.*fetchDebugVars\(.*/, replace: "" }],
  },
  {
    kind: "adapted",
    tests: ["TestForceNewCluster_MemberCount"],
    reason: "Its last check reads the bbolt file. The checks of the running cluster remain.",
    edits: [
      {
        file: "force_new_cluster_test.go",
        find: /\t.*mustReadMembersFromBoltDB.*\n.*/,
        replace: "\n",
      },
    ],
  },
];

const kubernetesStore: readonly Exception[] = [
  {
    kind: "adapted",
    // Only the name of a type changes, so no test counts as adapted.
    tests: [],
    reason: "In both of Kubernetes' suites, server.go takes the place of the embedded etcd.",
    edits: [
      { file: "store_test.go", find: /".*\/embed"/, replace: "" },
      { file: "store_test.go", find: /embed\.Config/g, replace: "testserver.Config" },
    ],
  },
];

const kubernetesCache: readonly Exception[] = [
  {
    kind: "skips",
    tests: ["TestLists/*/List/*_limit_at_resource_version_0*"],
    reason: "Kubernetes runs these subtests only without the cache, as in kubernetes-store.",
  },
  {
    kind: "omitted",
    tests: [
      "cache_watcher_test.go",
      "cacher_whitebox_test.go",
      "caching_object_test.go",
      "delegator_test.go",
      "ready_test.go",
      "time_budget_test.go",
      "util_test.go",
      "watch_cache*_test.go",
    ],
    except: [
      "TestConsistencyCheckerDigestMatches",
      "TestEmptyWatchEventCache",
      "TestListIndexer",
      "TestListMetrics",
    ],
    reason: "They test the cache alone or with a mock store, and at most ask a server its version.",
  },
];

export const exceptions: Readonly<Record<SuiteName, readonly Exception[]>> = {
  "etcd-common": etcdCommon,
  "etcd-e2e": etcdEndToEnd,
  "kubernetes-store": kubernetesStore,
  "kubernetes-cache": kubernetesCache,
};

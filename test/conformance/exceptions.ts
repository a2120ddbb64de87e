// Every test that is omitted, adapted, or expected to fail or to skip itself. All others must pass.
import type { Exception } from "./rules.ts";
import type { SuiteName } from "./suites.ts";

const etcd: readonly Exception[] = [
  {
    kind: "fails",
    tests: ["TestV3Curl_MaxStreams_ReachLimit_*"],
    reason:
      "They expect other clients' JSON watches to block a request. Quorlet answers it, because " +
      "--max-concurrent-streams applies to each connection.",
    output: /"revision":.*MaxStream get failed/,
  },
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
    tests: ["TestV3CurlMaintenanceHash"],
    reason: "It expects a new cluster to be in term 2, but Quorlet's first term is 1.",
    output: /"raft_term":"1"\},"hash":/,
  },
  {
    kind: "fails",
    tests: ["TestV3CurlProclaimMissiongLeaderKeyNoTLS", "TestV3CurlResignMissiongLeaderKeyNoTLS"],
    reason: "They compare JSON as text, and Quorlet's error has the same fields in another order.",
    output: /must be provided","code":2\}/,
  },
  {
    kind: "fails",
    tests: ["TestV3CurlTxn"],
    reason: "Built with Debian's libraries, it sends a malformed request, which etcd also rejects.",
    output: /etcdserver: key not found/,
  },
  {
    kind: "skips",
    tests: ["TestVerifyHashKVAfterCompact/*last-version*"],
    reason: "These subtests need an earlier release of etcd in the same cluster.",
  },
  {
    kind: "omitted",
    tests: [
      "TestCtlV2*",
      "TestUtlCtlV2Backup",
      "TestV2*",
      "TestConnectionMultiplexing/*/*/clientv2",
      "TestConnectionMultiplexing/*/*/etcdctl/v2",
      "TestConnectionMultiplexing/SeparateHTTP/*/*/clientv2",
      "TestConnectionMultiplexing/SeparateHTTP/*/*/etcdctl/v2",
    ],
    reason: "Quorlet does not have version 2 of the API, or its store.",
  },
  {
    kind: "omitted",
    tests: ["TestGrpcProxy*", "TestGrpcproxy*"],
    reason: "Quorlet does not have the subcommand grpc-proxy.",
  },
  {
    kind: "omitted",
    tests: [
      "TestDowngradeUpgrade*",
      "TestIssue20967_*",
      "TestMixVersionsSnapshotByMockingPartition",
      "TestReleaseUpgrade*",
      "TestVerifyHashKV*_MixVersions",
    ],
    reason: "They need an earlier release of etcd in the same cluster.",
  },
  {
    kind: "omitted",
    tests: [
      "TestDefragNoSpace",
      "TestFailoverOnDefrag",
      "TestIssue20271",
      "TestLeaseRevoke_*",
      "TestLeaseRevokeDuringRenew",
      "TestReproduce17780",
      "TestResumeCompactionOnTombstone",
      "TestHTTP*Handler/*_slow_apply",
      "TestHTTP*Handler/*_deadlock",
      "TestHTTP*Handler/slow_buffer_*",
    ],
    reason: "They need failpoints that are compiled into etcd.",
  },
  {
    kind: "omitted",
    tests: [
      "TestCompactHashCheckDetectCorruption",
      "TestCtlV3DefragOffline*",
      "TestEtcdCorruptHash",
      "TestPeriodicCheckDetectsCorruption",
      "TestCtlV3PromotingLearner/*_is_not_saved_*",
      "TestHTTPLivezReadyzHandler/corrupt",
    ],
    reason: "They edit the bbolt file of a member, which Quorlet does not have.",
  },
  {
    kind: "omitted",
    tests: [
      "TestBootstrapDefragFlag",
      "TestCompactHashCheckDetectCorruptionInterrupt",
      "TestEtcdDeprecatedFlags",
      "TestMixVersionsSnapshotByAddingMember",
    ],
    reason: "They wait forever for log messages of etcd that Quorlet does not write.",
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
    kind: "adapted",
    // These edits restore what etcd wrote, so they make no test count as adapted.
    tests: [],
    reason: "Debian's patches disable most of the tests, and turn one failure into a skip.",
    edits: [
      { file: "ctl_v3_grpc_test.go", find: /t\.Skip\("Debian.*/g, replace: "" },
      { file: "ctl_v3_test.go", find: /t\.Skip\("Debian.*/g, replace: "" },
      { file: "v3_cipher_suite_test.go", find: /t\.Skip\("Debian.*/g, replace: "" },
      { file: "v3_curl_test.go", find: /t\.Skip\("Debian.*/g, replace: "" },
      { file: "etcd_config_test.go", find: /t\.Skip\("Debian.*/g, replace: "t.FailNow()" },
    ],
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
    tests: ["TestCtlV3Alarm"],
    reason: "It runs with --quota-alarm=manual. By default, NOSPACE ends before it is disarmed.",
    edits: [
      {
        file: "ctl_v3_alarm_test.go",
        find: /testCtl\(/,
        replace: 't.Setenv("ETCD_QUOTA_ALARM", "manual"); $&',
      },
    ],
  },
  {
    kind: "adapted",
    tests: ["TestAuthority"],
    reason:
      "Its last check reads the debug log of Go's HTTP/2 server. Three of its 100 puts through " +
      "each form of address remain.",
    edits: [
      { file: "ctl_v3_grpc_test.go", find: /\tassertAuthority\(.*/, replace: "" },
      { file: "ctl_v3_grpc_test.go", find: /< 100;/, replace: "< 3;" },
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
    tests: ["TestCtlV3PromotingLearner", "TestForceNewCluster_MemberCount"],
    reason: "Their last check reads the bbolt file. The checks of the running cluster remain.",
    edits: [
      { file: "ctl_v3_member_test.go", find: /\tensureAllMembersFromV3Store.*/, replace: "" },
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
    tests: ["TestGet"],
    reason: "The packaged test is marked as flaky, and skips itself with any server.",
  },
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
    except: ["TestConsistencyCheckerDigestMatches", "TestEmptyWatchEventCache", "TestListIndexer"],
    reason: "They test the cache alone or with a mock store, and at most ask a server its version.",
  },
];

export const exceptions: Readonly<Record<SuiteName, readonly Exception[]>> = {
  etcd,
  "kubernetes-store": kubernetesStore,
  "kubernetes-cache": kubernetesCache,
};

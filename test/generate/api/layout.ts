// The order of the API reference, and what its generator cannot learn from the declarations.

export interface Chapter {
  readonly title: string;
  /**
   * Exported names, and methods of `Client`. A class is followed by those of its methods that no
   * chapter lists. A name that two entry points export follows its entry point and a colon.
   */
  readonly names: readonly string[];
}

export interface Page {
  readonly file: string;
  readonly introduction: string;
  readonly chapters: readonly Chapter[];
}

const chapter = (title: string, names: string): Chapter => ({ title, names: names.split(/\s+/) });

export const clientPage: Page = {
  file: "client-api.md",
  introduction: `# Client API

This page is generated from the declarations of \`quorlet/client\`. \`quorlet\` exports the same
names, and \`quorlet/browser\` most of them. [The client](client.md) has complete examples, and
explains the rules that several methods share. The methods for
[history and administration](admin-api.md) have their own page.

Keys and values are [\`Bytes\`](#type-bytes), which are strings or bytes. A
[\`KeyRange\`](#type-keyrange) is one key, \`{ prefix }\`, \`{ from, to }\` or \`{ all: true }\`. A
call that fails rejects with a [\`CallError\`](#class-callerror), or with a \`TypeError\` or
\`RangeError\` if an argument is invalid. An option may be omitted unless it is marked as
required. Without a stated default, it is then false or has no effect.
`,
  chapters: [
    chapter(
      "Connecting",
      `connect connectFromEnv connectFromDirectory quorlet/browser:connect ConnectOptions Client
      Client.namespace Client.on ConnectionEvent Client.close`,
    ),
    chapter("Timeouts and retries", "CallOptions WaitOptions Duration"),
    chapter(
      "Reading",
      "Client.get Client.getAll Client.scan Client.pages KeyValue Header Bytes KeyRange",
    ),
    chapter("Writing", "Client.put Client.create Client.update Client.increment Client.delete"),
    chapter(
      "Transactions",
      `Client.transaction Transaction Client.modify Client.txn Txn TxnOpResult compare Comparison
      Condition op Operation`,
    ),
    chapter("Watches", "Client.watch Watch WatchEvent Client.follow"),
    chapter(
      "Leases",
      `Client.lease Lease Client.keepLease Client.renewLease Client.revokeLease Client.timeToLive
      Client.leases`,
    ),
    chapter(
      "Locks and elections",
      `Client.lock Client.tryLock Client.withLock Lock Client.election Election Leadership LeaderTerm
      LeaderLoop`,
    ),
    chapter(
      "Queues and semaphores",
      "Client.queue Queue Job JobState JobCounts JobInfo Client.semaphore Semaphore",
    ),
    chapter(
      "Registrations and views",
      "Client.register Registration Client.view LiveView ViewEvents ViewChange",
    ),
    chapter("Codecs", "json Codec StandardSchema"),
    chapter("Errors", "CallError FailureReason CompactedError EtcdError StatusCode"),
    chapter("Tracing", "ObservedCall Tracer Span"),
  ],
};

export const adminPage: Page = {
  file: "admin-api.md",
  introduction: `# History and administration API

This page is generated from the declarations. It continues the [client API](client-api.md), whose
introduction also applies here.
`,
  chapters: [
    chapter(
      "History",
      `Client.history Client.revisionAt PointInTime Instant Client.revert RevertChange
      Client.compact Client.historyId`,
    ),
    chapter("Status", "Client.status Client.memberList ClusterMember"),
    chapter("Usage", "Client.usage UsageTotal UsageEntry KeyUsageEntry"),
    chapter("Members and stores", "Maintenance"),
    chapter("Settings and quotas", "Config SettingName Quotas Quota"),
  ],
};

export const clusterPage: Page = {
  file: "cluster-api.md",
  introduction: `# Cluster and test kit API

This page is generated from the declarations. \`quorlet\` exports \`Cluster\` and the
[client](client-api.md), and \`quorlet/testing\` exports the test kit.
[Embedded clusters](cluster.md) explains the rules that several methods share, and
[local development](../guide/local-development.md) has complete examples.

An option may be omitted unless it is marked as required. Without a stated default, it is then
false or has no effect. A nested option is required only if you pass its parent.
`,
  chapters: [
    chapter(
      "Clusters",
      "Cluster MemberHandle ClusterOptions ClusterTls MemberTiming MemberNotice StartError DataDirError",
    ),
    chapter("Faults and time", "Faults PartitionDirection ClusterClock ClientProxy"),
    chapter(
      "Test kit",
      `testCluster TestCluster FaultName Fault keySpace KeySpace TestContext withContext inKeySpace
      fixtures startTestCluster TestClusterHandle`,
    ),
    chapter(
      "Global setup",
      "globalSetup globalTeardown quorlet/testing/setup:default quorlet/testing/teardown:default",
    ),
  ],
};

/** The variable that stands for an instance, if it is not the type's name in lower case. */
export const instanceNames: Readonly<Record<string, string>> = {
  KeyValue: "pair",
  Transaction: "tx",
  Comparison: "compare(range)",
  LeaderLoop: "loop",
  LiveView: "view",
  MemberHandle: "member",
  ClusterClock: "clock",
  ClientProxy: "proxy",
  KeySpace: "space",
  TestCluster: "run",
};

/** Methods refer to the sections of these types, instead of repeating their options. */
export const sharedOptionTypes: readonly string[] = [
  "CallOptions",
  "WaitOptions",
  "ConnectOptions",
  "ClusterOptions",
];

const ofReads = ["repeatable"];
const ofCallsThatAlwaysRetry = ["retryForMs", "repeatable"];

/** The options that the type of a method accepts, although they are of no use there. */
export const optionsWithoutEffect: Readonly<Record<string, readonly string[]>> = {
  "client.get": ["limit", "sortBy", "order", "countOnly", ...ofReads],
  "client.getAll": ofReads,
  "client.pages": ofCallsThatAlwaysRetry,
  "client.create": ["previous", "ignoreValue", "ignoreLease"],
  "client.revisionAt": ofReads,
  "client.historyId": ofReads,
  "client.keepLease": ofReads,
  "client.revokeLease": ofCallsThatAlwaysRetry,
  "client.timeToLive": ofReads,
  "client.leases": ofReads,
  "client.status": ofReads,
  "client.memberList": ofReads,
  "lease.revoke": ofCallsThatAlwaysRetry,
  "lease.timeToLive": ofReads,
  "election.leader": ofReads,
  "leadership.proclaim": ofCallsThatAlwaysRetry,
  "config.list": ofReads,
  "config.get": ofReads,
  "quotas.list": ofReads,
};

/** The fields of a result that a method never fills. */
export const fieldsWithoutValue: Readonly<Record<string, readonly string[]>> = {
  "client.create": ["previous"],
  "client.history": ["previous"],
};

/** The section that lists the fields of a result, for the descriptions that only name its type. */
export const resultSections: Readonly<Record<string, string>> = {
  RangeResult: "client.getAll",
  PutResult: "client.put",
  DeleteResult: "client.delete",
  TxnResult: "txn.commit",
};

/** Plain forms of the signatures whose types exist to guide the compiler's inference. */
export const plainSignatures: Readonly<Record<string, readonly string[]>> = {
  "client.increment": ["(key: Bytes, by?: number, options?): Promise<number | undefined>"],
  "client.modify": [
    "(key: Bytes, change: (value: T | undefined) => T | undefined | Promise<T | undefined>, options?): Promise<T | undefined>",
  ],
  "client.queue": ["(name: Bytes, codec?: Codec<T>): Queue<T>"],
  "job.done": ["(...operations: Operation[]): Promise<void>"],
  "client.view": ["(prefix: Bytes, options?): Promise<LiveView<T>>"],
  connectFromEnv: ["(options?, env?: NodeJS.ProcessEnv): Client"],
  "pair.as": ["(codec: Codec<T>): T"],
  "txn.then": ["(...operations: Operation[]): Txn"],
  "txn.else": ["(...operations: Operation[]): Txn"],
  "view.on": [
    '(event: "change", listener: (changes: ViewChange<T>[]) => void): () => void',
    '(event: "connection", listener: (isConnected: boolean) => void): () => void',
  ],
  "view.forEach": ["(visit: (value: T, key: string) => void): void"],
  "fixtures.client": ["(context, use): Promise<void>"],
  "view.keys": ["(): IterableIterator<string>"],
  "view.values": ["(): IterableIterator<T>"],
  "view.entries": ["(): IterableIterator<[string, T]>"],
  json: ["(schema?: StandardSchema<T>, inverse?: (value: T) => unknown): Codec<T>"],
};

/** The items of a result that is iterable, although its signature does not show them. */
export const itemTypes: Readonly<Record<string, string>> = { "client.watch": "WatchEvent" };

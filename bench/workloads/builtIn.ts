// The built-in workloads, in the format of a workload file. `bench workloads NAME` prints one.

const ycsb = (description: string, operations: readonly string[], distribution = "zipfian") =>
  `description: ${description}
keys:
  records: { count: 10000, valueSize: 1000, distribution: ${distribution} }
operations:
  ${operations.join("\n  ")}
`;
const read = (weight: number): string => `read: { type: get, weight: ${weight} }`;
const update = (weight: number): string => `update: { type: put, weight: ${weight} }`;
const insert = "insert: { type: insert, weight: 5 }";

export const builtInWorkloads: ReadonlyMap<string, string> = new Map(
  Object.entries({
    "ycsb-a": ycsb("50% reads, 50% updates", [read(50), update(50)]),
    "ycsb-b": ycsb("95% reads, 5% updates", [read(95), update(5)]),
    "ycsb-c": ycsb("reads only", [read(100)]),
    "ycsb-d": ycsb("95% reads of recent keys, 5% inserts", [read(95), insert], "latest"),
    "ycsb-e": ycsb("95% scans of up to 100 keys, 5% inserts", [
      "scan: { type: scan, limit: 100, weight: 95 }",
      insert,
    ]),
    "ycsb-f": ycsb("50% reads, 50% read-modify-writes", [
      read(50),
      "modify: { type: read-modify-write, weight: 50 }",
    ]),
    "write-heavy": ycsb("10% reads, 90% updates", [read(10), update(90)]),
    kubernetes: `description: a Kubernetes control plane during rolling updates
# The weights are the etcd requests per minute of kube-apiserver 1.34.3 with
# 100 nodes. The list is an addition for reads that bypass its watch cache.
keys:
  objects: { count: 1000, valueSize: [1000, 10000], watchers: 1, prevKv: true }
  nodes: { count: 1000, valueSize: [300, 600], watchers: 1, prevKv: true }
  events: { count: 100, valueSize: [540, 660] }
operations:
  update: { type: compare-and-swap, keys: objects, weight: 731 }
  heartbeat: { type: compare-and-swap, keys: nodes, weight: 663 }
  event: { type: create, keys: events, ttl: 1h, weight: 286 }
  get: { type: get, keys: objects, weight: 174 }
  delete: { type: delete, keys: objects, weight: 41 }
  create: { type: create, keys: objects, weight: 36 }
  list: { type: list, keys: objects, limit: 500, weight: 1 }
compactEvery: 10000
`,
    discovery: `description: service discovery with leases, lookups and 20 watchers
keys:
  instances: { count: 1000, valueSize: 200, distribution: zipfian, watchers: 20 }
operations:
  keep-alive: { type: keep-alive, weight: 60 }
  lookup: { type: scan, limit: 10, weight: 35 }
  register: { type: register, weight: 5 }
`,
    locks: `description: acquire one of 100 locks, write a key, release the lock
keys:
  resources: { count: 100, valueSize: 64 }
operations:
  lock: { type: lock }
`,
    queue: `description: push a job, and wait until one of 4 workers has done it
keys:
  jobs: { count: 1, valueSize: 256 }
operations:
  job: { type: job, workers: 4 }
`,
    put: `description: overwrite one of 10,000 keys
keys:
  values: { count: 10000, valueSize: 256 }
operations:
  put: { type: put }
`,
    increment: `description: add 1 to a counter that all clients share
keys:
  counter: { count: 1, valueSize: 4 }
operations:
  increment: { type: increment }
`,
  }),
);

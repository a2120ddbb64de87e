// scale-restart --maintenance: the duration of each operation on a large store, and the latency of
// another client's puts meanwhile.
import { readdirSync, renameSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { emptyBytes } from "../../src/base/bytes.ts";
import { type Fields, Message } from "../../src/protocol/proto/message.ts";
import { type Experiment, periodicPuts } from "../experiment/experiment.ts";
import { retry } from "../experiment/waiting.ts";
import { initialClusterFlag } from "../harness/memberProcess.ts";
import type { ProcessCluster } from "../harness/processCluster.ts";
import type { Program } from "../harness/programs.ts";
import type { StreamEvents } from "../load/caller.ts";
import { GrpcConnection } from "../load/grpcConnection.ts";
import { callMethod } from "../load/requests.ts";
import { anonMiB } from "../measure/usage.ts";
import { leaderFirst, startTarget } from "../targets/started.ts";
import { fill, type StoreOptions, untilServing } from "./largeStore.ts";

const putEveryMs = 20;
/** etcd rejects a change of membership until its peers have been connected for five seconds. */
const changeRetries = { everyMs: 500, timeoutMs: 30_000 };
const sha256Bytes = 32;

export async function measureMaintenance(
  experiment: Experiment,
  program: Program,
  options: StoreOptions & { readonly settle: number },
): Promise<void> {
  const { keys, settle } = options;
  await using target = await startTarget(program, { members: 3, transport: "ws" });
  const { cluster } = target;

  /** Reports the size and memory of the member at `endpoint`, which also receives the puts. */
  const step = async (row: string, endpoint: string, work: () => Promise<unknown>) => {
    const { run, outcome } = await experiment.during(
      { ...target, pids: cluster.pids },
      periodicPuts(endpoint, putEveryMs),
      (time) => time(work),
    );

    const at = cluster.endpoints.indexOf(endpoint);
    const costs = {
      "duration, s": outcome.seconds,
      "p99 of puts, ms": run.latencyMs.p99,
      "disk space, MiB": diskMiB(cluster.dataDir(at)),
      "anonymous memory, MiB": anonMiB(cluster.pid(at)),
    };
    experiment.report(row, run, {}, costs);
    await delay(settle);
  };

  await step("write the keys", target.endpoints[0] ?? "", () => fill(target, options));
  const [leader = "", follower = ""] = await leaderFirst(target.endpoints, {});
  const at = cluster.endpoints.indexOf(follower);

  await step("restart a follower", leader, async () => {
    await cluster.kill9(at);
    cluster.spawn(at);
    await untilServing(follower, keys);
  });

  await fill(target, { ...options, keys: Math.ceil(keys / 4) });
  const revision = (await call(leader, "Maintenance/Status")).part("header")?.number("revision");
  await step("compact", leader, () => call(leader, "KV/Compact", { revision, physical: true }));
  await step("defragment", follower, () => call(follower, "Maintenance/Defragment"));
  await step("save a snapshot", leader, () => readSnapshot(leader));

  await step("replace a member", leader, async () => {
    await replace(cluster, at, leader);
    await untilServing(follower, keys);
  });
}

async function replace(cluster: ProcessCluster, at: number, leader: string): Promise<void> {
  const member = cluster.member(at);
  const ID = (await call(member.endpoint, "Maintenance/Status")).part("header")?.id("member_id");
  await cluster.kill9(at);
  // Deleting the data here would add the work of the disk to the measured time.
  renameSync(member.dataDir, `${member.dataDir}.replaced`);
  await retry(() => call(leader, "Cluster/MemberRemove", { ID }), changeRetries);

  const peerURLs = [member.peerUrl];
  await retry(() => call(leader, "Cluster/MemberAdd", { peerURLs }), changeRetries);
  member.flags = [initialClusterFlag(cluster.members), "--initial-cluster-state=existing"];
  cluster.spawn(at);
}

async function call(endpoint: string, method: string, fields: Fields = {}): Promise<Message> {
  using connection = await GrpcConnection.open(endpoint);
  return await callMethod(connection, `/etcdserverpb.${method}`, fields);
}

/** Reads the stream up to its last message, the checksum, and discards it. */
async function readSnapshot(endpoint: string): Promise<void> {
  using connection = await GrpcConnection.open(endpoint);
  await new Promise<void>((resolve, reject) => {
    const events: StreamEvents = {
      onMessage: (message) => {
        if (message.length > 1_024) return;
        const blob = Message.decode("etcdserverpb.SnapshotResponse", message).bytes("blob");
        if (blob.length === sha256Bytes) resolve();
      },
      onEnd: (reason) => reject(new Error(`the snapshot ended early: ${reason}`)),
    };

    const path = "/etcdserverpb.Maintenance/Snapshot";
    connection.stream(path, events, { hasOneRequest: true }).send(emptyBytes);
    connection.flush();
  });
}

/** Counts the allocated blocks, since the files may be sparse. */
function diskMiB(directory: string): number {
  const names = readdirSync(directory, { recursive: true, encoding: "utf8" });
  const countBlocks = (name: string): number =>
    statSync(join(directory, name), { throwIfNoEntry: false })?.blocks ?? 0;
  return (512 * names.reduce((sum, name) => sum + countBlocks(name), 0)) / 2 ** 20;
}

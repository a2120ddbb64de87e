// scale-restart --maintenance: the duration of each operation on a large store, and the latency of
// another client's puts meanwhile.
import { readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { unreachable } from "../../src/base/assert.ts";
import { emptyBytes } from "../../src/base/bytes.ts";
import { encode, type Fields, Message } from "../../src/cli/message.ts";
import { findMethod } from "../../src/protocol/proto/descriptors.ts";
import type { ProcessCluster } from "../harness/processCluster.ts";
import { SteadyPuts } from "../interference/steadyPuts.ts";
import type { StreamEvents } from "../load/caller.ts";
import { GrpcConnection } from "../load/grpcConnection.ts";
import { anonMiB } from "../measure/usage.ts";
import { digits, integerText, textTable } from "../report/table.ts";
import { pause } from "./callers.ts";

const putEveryMs = 20;
/** etcd rejects a change of membership until its peers have been connected for five seconds. */
const changeAttemptsMax = 60;
const changeRetryMs = 500;
const sha256Bytes = 32;

interface Plan {
  readonly title: string;
  readonly keys: number;
  readonly settleMs: number;
  readonly onStep: (name: string, costs: Record<string, number>, hasFailed: boolean) => void;
  /** Writes the first `count` keys. */
  readonly write: (count: number) => Promise<void>;
  /** Resolves when a member serves a linearizable read of the last key. */
  readonly untilServing: (member: number) => Promise<unknown>;
}

export async function measureMaintenance(
  members: ProcessCluster,
  { title, keys, settleMs, onStep, write, untilServing }: Plan,
): Promise<readonly string[]> {
  const rows: string[][] = [];
  /** Reports the size and memory of the member `at`, which also receives the puts. */
  const step = async (name: string, at: number, work: () => Promise<unknown>): Promise<void> => {
    const connection = await GrpcConnection.open(members.member(at).endpoint);
    const message = encode("etcdserverpb.PutRequest", { key: "probe", value: "x" });
    const puts = new SteadyPuts(connection, { message, everyMs: putEveryMs });
    const startMs = performance.now();
    const [outcome] = await Promise.allSettled([work()]);
    const seconds = (performance.now() - startMs) / 1_000;
    const { p99Ms, failed } = await puts.end();
    connection.close();
    if (outcome.status === "rejected") throw outcome.reason;
    const [disk, memory] = [diskMiB(members.dataDir(at)), anonMiB(members.pid(at))];
    onStep(
      name,
      { duration: seconds, "p99 of puts": p99Ms, "disk space": disk, memory },
      failed > 0,
    );
    const sizes = [disk, memory].map(integerText);
    rows.push([name, digits(seconds), digits(p99Ms), `${failed}`, ...sizes]);
    await pause(settleMs);
  };
  await step("write the keys", await leaderOf(members), () => write(keys));
  const leader = await leaderOf(members);
  const follower = (leader + 1) % members.all.length;
  const [leaderAt, followerAt] = [
    members.member(leader).endpoint,
    members.member(follower).endpoint,
  ];
  await step("restart a follower", leader, async () => {
    await members.kill9(follower);
    members.spawn(follower);
    await untilServing(follower);
  });
  await write(Math.ceil(keys / 4));
  const revision = (await call(leaderAt, "Maintenance/Status")).part("header")?.number("revision");
  await step("compact", leader, () =>
    call(leaderAt, "KV/Compact", { revision: revision ?? 0, physical: true }),
  );
  await step("defragment", follower, () => call(followerAt, "Maintenance/Defragment"));
  await step("save a snapshot", leader, () => readSnapshot(leaderAt));
  await step("replace a member", leader, async () => {
    await replace(members, follower, leaderAt);
    await untilServing(follower);
  });
  return textTable({
    title,
    head: ["step", "seconds", "put p99 ms", "failed puts", "disk MiB", "memory MiB"],
    rows,
    note: "A quarter of the keys is rewritten before the compaction. Disk and anonymous memory are those of the leader after the step, or of the defragmented follower.",
  });
}

async function replace(members: ProcessCluster, at: number, leader: string): Promise<void> {
  const member = members.member(at);
  const ID = (await call(member.endpoint, "Maintenance/Status")).part("header")?.id("member_id");
  await members.kill9(at);
  rmSync(members.dataDir(at), { recursive: true });
  await change(() => call(leader, "Cluster/MemberRemove", { ID: ID ?? 0n }));
  await change(() => call(leader, "Cluster/MemberAdd", { peerURLs: [member.peerUrl] }));
  member.isJoining = true;
  members.spawn(at);
}

async function change(request: () => Promise<unknown>): Promise<unknown> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await request();
    } catch (error) {
      if (attempt === changeAttemptsMax) throw error;
      await pause(changeRetryMs);
    }
  }
}

async function leaderOf({ endpoints }: ProcessCluster): Promise<number> {
  const statuses = await Promise.all(endpoints.map((at) => call(at, "Maintenance/Status")));
  const at = statuses.findIndex((one) => one.id("leader") === one.part("header")?.id("member_id"));
  if (at < 0) throw new Error("the cluster has no leader");
  return at;
}

async function call(endpoint: string, method: string, fields: Fields = {}): Promise<Message> {
  const path = `/etcdserverpb.${method}`;
  const { request, response } = findMethod(path) ?? unreachable(`no method ${path}`);
  const connection = await GrpcConnection.open(endpoint);
  return await new Promise<Message>((resolve, reject) => {
    connection.call(path, encode(request.name, fields), (reply, reason) => {
      if (reply === undefined) reject(new Error(`${path}: ${reason}`));
      else resolve(Message.decode(response.name, Buffer.from(reply)));
    });
    connection.flush();
  }).finally(() => connection.close());
}

/** Reads the stream up to its last message, the checksum, and discards it. */
async function readSnapshot(endpoint: string): Promise<void> {
  const connection = await GrpcConnection.open(endpoint);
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
  }).finally(() => connection.close());
}

/** Allocated blocks, since the files may be sparse. */
function diskMiB(directory: string): number {
  const names = readdirSync(directory, { recursive: true, encoding: "utf8" });
  const blocksOf = (name: string): number =>
    statSync(join(directory, name), { throwIfNoEntry: false })?.blocks ?? 0;
  return (512 * names.reduce((sum, name) => sum + blocksOf(name), 0)) / 2 ** 20;
}

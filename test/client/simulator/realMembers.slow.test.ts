// Each fault of the model looks to a client like that fault of a real member.
import assert from "node:assert/strict";
import { cpSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { ProcessCluster } from "../../../bench/harness/processCluster.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { emptyBytes } from "../../../src/base/bytes.ts";
import { type EtcdError, StatusCode } from "../../../src/base/errors.ts";
import { Prng } from "../../../src/base/prng.ts";
import { BatchChannel } from "../../../src/client/connection/batchChannel.ts";
import { dialGrpc } from "../../../src/client/connection/grpcTransport.ts";
import type { MemberConnection } from "../../../src/client/connection/memberConnection.ts";
import { dialNode } from "../../../src/client/connection/nodeSocket.ts";
import type { ProbeRequest } from "../../../src/client/connection/probes.ts";
import { checkHealth, memberListPath } from "../../../src/client/connection/serviceTest.ts";
import { Cluster } from "../../../src/cluster/cluster.ts";
import { fenceCodec, fencePath } from "../../../src/protocol/ordering/fence.ts";
import { encode } from "../../../src/protocol/proto/message.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { retryTransient } from "../../support/turns.ts";
import { ClientSide, type Platform } from "./clientSide.ts";
import { type Condition, ModelCluster, type ModelMember, stopMs } from "./cluster.ts";
import { MemberSide } from "./memberSide.ts";
import { createConnection, Link } from "./network.ts";
import { VirtualTime } from "./virtualTime.ts";

/** A stop is too short to be observed in this way, and has its own test. */
type Fault =
  Exclude<Condition, "stopping"> | "alarm" | "quorumLost" | "allDisksFull" | "slowCommits";

const key = Buffer.from("key");
const value = Buffer.from("1");
const fence = { member: 0n, session: "session", cancelCount: 1 };
const marker = "this entry will be damaged";

const requests: Readonly<Record<string, ProbeRequest>> = {
  hello: { path: "/quorlet.Inspect/Hello", message: Buffer.from("{}") },
  read: { path: "/etcdserverpb.KV/Range", message: encode("etcdserverpb.RangeRequest", { key }) },
  put: { path: "/etcdserverpb.KV/Put", message: encode("etcdserverpb.PutRequest", { key, value }) },
  txn: {
    path: "/etcdserverpb.KV/Txn",
    message: encode("etcdserverpb.TxnRequest", { success: [{ request_range: { key } }] }),
  },
  fence: { path: fencePath, message: Uint8Array.from(fenceCodec.encode(new Writer(), fence)) },
  emptyFence: { path: fencePath },
  revoke: { path: "/etcdserverpb.Lease/LeaseRevoke" },
  localList: { path: "/etcdserverpb.Cluster/MemberList" },
  quorumList: { path: "/etcdserverpb.Cluster/MemberList", message: Uint8Array.of(0x08, 1) },
  watch: {
    path: "/etcdserverpb.Watch/Watch",
    message: encode("etcdserverpb.WatchRequest", { create_request: { key } }),
    isStream: true,
  },
};

/** Sends every request on one new connection. */
async function observe(
  fault: Fault,
  dial: (connection: MemberConnection) => void,
): Promise<object> {
  const channel = new BatchChannel();
  const { probes } = await new Promise<MemberConnection>((resolve) => {
    channel.attach("member", (connection) => {
      dial(connection);
      resolve(connection);
    });
  });

  const describe = ({ code, message }: EtcdError): string =>
    code === StatusCode.deadlineExceeded ? "no response" : message;
  const outcomes = Object.entries(requests).map(async ([name, request]) => [
    name,
    await probes
      .request({ ...request, timeoutMs: fault === "slow" ? 6_000 : 2_000 })
      .then(() => "success", describe),
  ]);
  const health = checkHealth(probes).then(({ cause }) => ["health", cause]);
  const list = checkHealth(probes, memberListPath).then(({ cause }) => ["member list", cause]);

  return Object.fromEntries(
    await Promise.all([...outcomes, health, list]).finally(() => channel.close()),
  );
}

function createModel(time: VirtualTime): ModelCluster {
  const ids = { clusterId: 1n, historyId: "1", lineage: [], firstMemberId: 1n };
  return new ModelCluster(time, new Prng(1), { ...ids, release: "current", needsLogin: false });
}

function dialModel(member: ModelMember, platform: Platform, connection: MemberConnection): void {
  const { time } = member.cluster;
  const socket = createConnection(time, new Link());
  if (member.acceptsConnections) new MemberSide(member, socket.peer);
  else socket.peer.resetAndDestroy();
  new ClientSide(socket, connection, { time, owner: "", platform, timeoutMs: 5_000 });
}

async function observeModel(fault: Fault): Promise<object> {
  const time = new VirtualTime();
  const restoreTime = time.install(new Prng(1));

  try {
    const cluster = createModel(time);
    const member = cluster.memberAt(1);
    const others = cluster.members.filter((one) => one !== member);
    if (fault === "alarm") cluster.hasAlarm = true;
    else if (fault === "slowCommits") cluster.commitMs = 3_000;
    else if (fault === "allDisksFull") cluster.setConditions(cluster.members, "diskFull");
    else if (fault === "quorumLost") cluster.setConditions(others, "killed");
    else cluster.setConditions([member], fault);
    await time.pass(5_000);

    const observation = observe(fault, (connection) => dialModel(member, "grpc", connection));
    await time.pass(5_000);
    return await observation;
  } finally {
    restoreTime();
  }
}

interface Site {
  readonly cluster: Cluster;
  readonly dataDir: string;
  /** A follower. */
  readonly victim: Cluster["members"][number];
  readonly others: readonly string[];
}

function partition({ cluster, victim, others }: Site, direction: "both" | "oneWay"): void {
  for (const other of others) cluster.faults.partition(victim.name, other, direction);
}

/** A put that the member forwarded before it had noticed the disk would leave it behind. */
async function fillDisks(cluster: Cluster, members: Cluster["members"]): Promise<void> {
  const awaitHealth = (expected: RegExp): Promise<void> =>
    retryTransient(async () => {
      for (const { endpoint } of members) {
        const page = await fetch(`http://${endpoint}/health`);
        assert.match(await page.text(), expected);
      }
    }, `the health pages match ${expected}`);

  await awaitHealth(/"true"/);
  for (const { name } of members) cluster.faults.fillDisk(name);
  await awaitHealth(/DISK FULL/);
}

const injections: Readonly<Record<Fault, (site: Site) => unknown>> = {
  healthy: () => {},
  killed: ({ victim }) => victim.kill(),
  frozen: ({ cluster, victim }) => cluster.faults.pause(victim.name, 60_000),
  cutOff: (site) => partition(site, "both"),
  slow: ({ cluster, victim, others }) => {
    for (const other of others) cluster.faults.slowLink(victim.name, other, { latencyMs: 150 });
  },
  behind: (site) => partition(site, "oneWay"),
  quorumLost: ({ cluster, others }) => Promise.all(others.map((name) => cluster.faults.kill(name))),
  slowCommits: ({ cluster }) => {
    for (const { name } of cluster.members) cluster.faults.slowDisk(name, 2_500);
  },
  allDisksFull: ({ cluster }) => fillDisks(cluster, cluster.members),
  diskFull: ({ cluster, victim }) => fillDisks(cluster, [victim]),
  diskFullAndBehind: async ({ cluster, victim }) => {
    await fillDisks(cluster, [victim]);
    const client = cluster.client();
    await retryTransient(() => client.put("later", "value"), "a put through the leader");
  },
  alarm: ({ cluster, victim }) => {
    const request = encode("etcdserverpb.AlarmRequest", {
      action: 1,
      memberID: victim.id,
      alarm: 1,
    });
    return cluster.connect().unary("/etcdserverpb.Maintenance/Alarm", request);
  },
  repairing: async (site) => {
    const { cluster, victim, dataDir } = site;
    const name = readdirSync(dataDir).find((name) => name.endsWith(victim.id.toString(16)));
    const folder = join(dataDir, name ?? assert.fail("no folder"));
    const log = join(folder, "log", "0000000001.wal");
    const store = join(folder, "store");
    const copy = tempDir();

    // The member serves clients during a repair only if its store has entries, but not the lost ones.
    await retryTransient(async () => {
      const page = await fetch(`http://${victim.endpoint}/metrics`);
      assert.match(await page.text(), /^etcd_disk_backend_commit_duration_seconds_count [1-9]/m);
    }, "a commit of the store");
    await victim.kill();
    cpSync(store, copy, { recursive: true });
    await victim.restart();

    for (const text of [marker, "x".repeat(20_000), "last"]) {
      await cluster.client().put("k", text, { retryForMs: 30_000, repeatable: true });
    }
    await retryTransient(() => assert.ok(readFileSync(log).includes("last")), "the entries");

    await victim.kill();
    cpSync(copy, store, { recursive: true });
    const bytes = readFileSync(log);
    bytes.write("XXXX", bytes.indexOf(marker));
    writeFileSync(log, bytes);

    // Without its peers, the repair does not end.
    partition(site, "both");
    void victim.restart().catch(() => {});
  },
};

for (const fault of Object.keys(injections) as Fault[]) {
  test(`the model of the condition "${fault}" responds like a real member`, async () => {
    const expected = await observeModel(fault);

    const dataDir = tempDir();
    await using cluster = await Cluster.start(fault === "repairing" ? { dataDir } : {});
    await cluster.client().put("k", "first");
    const leader = await cluster.leader();
    const victim = cluster.members.find(({ id }) => id !== leader.id) ?? assert.fail();
    const others = cluster.members.filter(({ id }) => id !== victim.id).map(({ name }) => name);
    const url = `http://${victim.endpoint}`;

    const site = { cluster, dataDir, victim, others };
    await injections[fault](site);

    await retryTransient(
      async () => {
        const observed = await observe(fault, (connection) => dialGrpc(url, connection));

        // The members log entries of their own after a start, which leave a full member behind.
        const mayBeBehind = fault === "diskFull" || fault === "allDisksFull";
        if (mayBeBehind && !isDeepStrictEqual(observed, expected)) {
          cluster.faults.heal();
          await injections[fault](site);
        }
        assert.deepEqual(observed, expected);
      },
      "the member responds like the model",
      30_000,
    );
    cluster.faults.heal();
  });
}

/** Opens a watch, and lists what its client sees from the stop until the connection ends. */
function observeStop(
  dial: (connection: MemberConnection) => void,
  stop: () => unknown,
): Promise<readonly string[]> {
  const { path, message = emptyBytes } = requests.watch ?? assert.fail();
  const events: string[] = [];

  return new Promise((resolve) => {
    const channel = new BatchChannel({
      onGoAway: () => events.push("the member announces its stop"),
      onLost: () => {
        resolve([...events]);
        channel.close();
      },
    });
    channel.attach("member", dial);

    const onEnd = (error?: EtcdError): unknown => events.push(`the watch ends: ${error?.message}`);
    channel.stream(path, { onMessage: stop, onEnd }).send(message);
  });
}

async function observeModelStop(platform: Platform): Promise<readonly string[]> {
  const time = new VirtualTime();
  const restoreTime = time.install(new Prng(1));

  try {
    const cluster = createModel(time);
    const member = cluster.memberAt(1);
    const stop = (): void => {
      cluster.setConditions([member], "stopping");
      time.after(stopMs, () => cluster.setConditions([member], "killed"));
    };

    const observation = observeStop((connection) => dialModel(member, platform, connection), stop);
    await time.pass(5_000);
    return await observation;
  } finally {
    restoreTime();
  }
}

for (const platform of ["node", "grpc"] as const) {
  test(`the model of a graceful stop looks real to a client of the kind "${platform}"`, async () => {
    const expected = await observeModelStop(platform);

    await using cluster = await ProcessCluster.start({ members: 1 });
    const url = `http://${cluster.endpoint}`;
    const dial = platform === "grpc" ? dialGrpc : dialNode(undefined);
    const events = await observeStop(
      (connection) => dial(url, connection),
      () => cluster.stop(0),
    );

    assert.deepEqual(events, expected);
  });
}

// What a conversion reads from the directories of single etcd members, and when it must reject
// them.
import assert from "node:assert/strict";
import fs from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { convertEtcd } from "../../src/restore/convertEtcd.ts";
import { snapshotsIn } from "../../src/restore/etcdMembers.ts";
import { importEtcd } from "../../src/restore/fromEtcd.ts";
import { inspectDataDir } from "../../src/storage/directory/dataDir.ts";
import { findDebianEtcd, findEtcdRelease, noDebianEtcdReason } from "../support/servers/etcd.ts";
import { type Host, MixedCluster } from "./mixedCluster.ts";
import { UserSession } from "./movedCluster.ts";

const release = findEtcdRelease("3.5");
const etcd = release.binary?.path ?? "";
const debianEtcd = findDebianEtcd()?.path ?? "";
const options = { skip: release.skip };

async function single(program: string, ...flags: string[]): Promise<[MixedCluster, Host]> {
  const cluster = await MixedCluster.start({ etcd: program, voters: 1, flags: () => flags });
  assert.ok(cluster.hosts[0]);
  return [cluster, cluster.hosts[0]];
}

/** @returns the warnings of an import into another directory. */
async function importWarnings({ dataDir: source }: Host, quotaBytes?: number): Promise<string> {
  const lines: string[] = [];
  const onWarning = (line: string): void => void lines.push(line);
  const members = [{ name: "m", peerUrls: ["http://127.0.0.1:1"] }];
  const dataDir = fs.mkdtempSync(source);
  await importEtcd({ source, dataDir, name: "m", members, token: "t", quotaBytes, onWarning });
  return lines.join("\n");
}

test("an updated peer URL is read from a snapshot, or from the log if the snapshots are damaged", {
  skip: debianEtcd === "" && noDebianEtcdReason,
}, async () => {
  const [cluster, host] = await single(debianEtcd, "--snapshot-count=3");
  await using _ = cluster;
  await cluster.move(host);
  for (const key of "abcdefgh") await host.call("KV/Put", { key: Buffer.from(key) });
  await host.child.stop();

  const convertCopy = async (damagedCount: number, { hasLog = true } = {}): Promise<unknown> => {
    const dataDir = fs.mkdtempSync(host.dataDir);
    for (const folder of ["member/snap", "member/wal"]) {
      fs.mkdirSync(join(dataDir, folder), { recursive: true });
      for (const name of fs.readdirSync(join(host.dataDir, folder))) {
        const kept = hasLog ? name : name.replace(/0{16}\.wal$/, `${"9".padStart(16, "0")}.wal`);
        fs.linkSync(join(host.dataDir, folder, name), join(dataDir, folder, kept));
      }
    }

    const snapshots = snapshotsIn(join(dataDir, "member/snap")).toReversed();
    assert.ok(snapshots.length > 1);
    for (const { file } of snapshots.slice(0, damagedCount)) {
      fs.rmSync(file);
      fs.writeFileSync(file, "damaged");
    }

    await convertEtcd({ dataDir, name: host.name });
    const state = await inspectDataDir(dataDir);
    return state.kind === "ours" && state.marker.peers?.[0]?.peerUrls;
  };

  for (const count of [0, 1, Infinity]) assert.deepEqual(await convertCopy(count), [host.peerUrl]);
  await assert.rejects(
    convertCopy(Infinity, { hasLog: false }),
    /\.snap is damaged, so remove this member/,
  );
});

test("a conversion whose data outgrow the quota names the quota it needs", options, async () => {
  const [cluster, host] = await single(etcd);
  await using _ = cluster;
  for (let batch = 0; batch < 4; batch++) {
    const success = Array.from({ length: 100 }, (_, i) => ({
      request_put: { key: Buffer.from(`${batch}/${i}`), value: Buffer.alloc(4_200) },
    }));
    await host.call("KV/Txn", { success });
  }
  await host.call("Maintenance/Defragment");
  const quotaBytes = Number((await host.call("Maintenance/Status")).dbSize) + 100_000;
  await host.child.stop();

  host.start("quorlet", [`--from-etcd=${host.dataDir}`, `--quota-backend-bytes=${quotaBytes}`]);
  const advice = /set --quota-backend-bytes to (\d+) or more/;
  assert.notEqual(await host.child.ended({ timeoutMs: 120_000 }), "ended with 0");
  const [, needed] = advice.exec(host.child.output) ?? [];
  assert.ok(needed, host.child.output);
  assert.match(await importWarnings(host, quotaBytes), advice);

  host.start("etcd");
  await host.call("KV/Put", { key: Buffer.from("etcd") });
  await host.child.stop();

  // With this quota, etcd would be full too.
  const copy = { name: host.name, dataDir: `${host.dataDir}.copy`, quotaBytes: 100_000 };
  fs.cpSync(host.dataDir, copy.dataDir, { recursive: true });
  await convertEtcd(copy);

  host.start("quorlet", [`--from-etcd=${host.dataDir}`, `--quota-backend-bytes=${needed}`]);
  await host.call("KV/Put", { key: Buffer.from("quorlet") });
});

for (const [place, snapshotCount] of [
  ["log", 100_000],
  ["Raft snapshot", 3],
] as const) {
  test(`keys of the v2 API in etcd's ${place} cause a warning`, options, async () => {
    const [cluster, host] = await single(etcd, "--enable-v2", `--snapshot-count=${snapshotCount}`);
    await using _ = cluster;
    const putAndStop = async (): Promise<void> => {
      for (const key of "abcdefgh") await host.call("KV/Put", { key: Buffer.from(key) });
      await host.child.stop();
    };

    await putAndStop();
    assert.equal(await importWarnings(host), "");

    host.start("etcd");
    await host.call("KV/Range", { key: Buffer.of(1) });
    const response = await fetch(`http://${host.endpoint}/v2/keys/old?value=1`, { method: "PUT" });
    assert.equal(response.status, 201, await response.text());
    await putAndStop();

    assert.match(await importWarnings(host), /keys of the v2 API/);
    const warnings: string[] = [];
    const { dataDir, name } = host;
    await convertEtcd({ dataDir, name, onWarning: (message) => warnings.push(message) });
    assert.match(warnings.join(), /keys of the v2 API/);
  });
}

const grant = (root: UserSession, end: string, permType: number): Promise<unknown> => {
  const perm = { permType, key: Buffer.from("a"), range_end: Buffer.from(end) };
  return root.call("Auth/RoleGrantPermission", { name: "r", perm });
};

const replays: Readonly<Record<string, (root: UserSession) => Promise<unknown>>> = {
  "a nested put during a NOSPACE alarm": async (root) => {
    await root.call("Maintenance/Alarm", { action: 1, memberID: 1, alarm: 1 });
    const nested = { success: [{ request_put: { key: Buffer.from("a") } }] };
    // Whether it succeeds depends on the release.
    await root.call("KV/Txn", { success: [{ request_txn: nested }] }).catch((error) => {
      assert.match(`${error}`, /space exceeded/);
    });
  },
  "a permission that was granted again": async (root) => {
    await grant(root, "c", 0);
    await grant(root, "c", 1);
  },
};

for (const [request, send] of Object.entries(replays)) {
  test(`${request} is left to etcd`, options, async () => {
    const [cluster, host] = await single(etcd, "--backend-batch-interval=10m");
    await using _ = cluster;
    const database = join(host.dataDir, "member/snap/db");
    const early = fs.readFileSync(database);
    const killEarly = async (): Promise<void> => {
      await host.child.kill9();
      fs.writeFileSync(database, early);
    };

    using before = new UserSession(host.endpoint);
    await before.call("Auth/RoleAdd", { name: "r" });
    for (const type of [0, 2]) await grant(before, "b", type);
    await killEarly();
    assert.doesNotMatch(await importWarnings(host), /differently/);

    host.start("etcd");
    await host.call("KV/Range", { key: Buffer.of(1) });
    using root = new UserSession(host.endpoint);
    await send(root);
    await killEarly();

    await assert.rejects(convertEtcd(host), new RegExp(`outcome of ${request}: start etcd`));
    assert.match(await importWarnings(host), new RegExp(`the log has ${request}`));

    host.start("etcd");
    await host.call("KV/DeleteRange", { key: Buffer.from("any") });
    await host.child.stop();
    await convertEtcd(host);
  });
}

// A member started on the directory of a killed etcd has every write that etcd acknowledged.
import assert from "node:assert/strict";
import { copyFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { importEtcd } from "../../src/restore/fromEtcd.ts";
import { inspectDataDir } from "../../src/storage/directory/dataDir.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import { Etcd, findCurrentEtcds, findEtcdRelease } from "../support/servers/etcd.ts";
import { contentOf, moveFrom, UserSession } from "./movedCluster.ts";

const releases = [findEtcdRelease("3.4"), ...findCurrentEtcds()];
const flags = [
  "--backend-batch-interval=10m",
  "--bcrypt-cost=4",
  "--heartbeat-interval=10",
  "--election-timeout=100",
];
const members = [{ name: "m", peerUrls: ["http://127.0.0.1:1"] }];

for (const { name, binary, skip } of releases) {
  test(`the snapshot and data directory of a killed etcd ${name} are imported`, {
    skip,
  }, async () => {
    assert.ok(binary);
    await using etcd = await Etcd.start({ binary, flags });
    const [endpoint = ""] = etcd.endpoints;
    const source = etcd.dataDir(0);
    const clusterIdFrom = async (from: string, suffix: string): Promise<bigint> => {
      const dataDir = `${source}.${suffix}`;
      await importEtcd({ source: from, dataDir, name: "m", members, token: "t" });
      assert.ok(!readdirSync(dataDir).includes(".replaying"));
      const state = await inspectDataDir(dataDir);
      assert.ok(state.kind === "ours");
      return state.marker.clusterId;
    };
    const save = async (file: string, ...more: string[]): Promise<void> => {
      const args = [`--endpoints=${endpoint}`, "snapshot", "save", file, ...more];
      const { code, stderr } = await ownCtl({ args });
      assert.equal(code, 0, stderr);
    };

    using root = new UserSession(endpoint);
    await root.put("early");
    await save(`${source}.early.db`);
    await changeEverything(root, endpoint);
    const wanted = await contentOf(endpoint);
    await save(`${source}.late.db`, "--user=root:root");

    await assert.rejects(
      clusterIdFrom(source, "running"),
      /is in use by a running etcd: stop it first/,
    );
    await etcd.kill9();

    // etcd writes its database for some requests at once; an older one leaves them all to the log.
    const ofSnapshot = await clusterIdFrom(`${source}.late.db`, "snapshot");
    assert.equal(await clusterIdFrom(source, "directory"), ofSnapshot);
    copyFileSync(`${source}.early.db`, join(source, "member/snap/db"));
    assert.equal(await clusterIdFrom(source, "replayed"), ofSnapshot);

    await using moved = await moveFrom([source]);
    const [ours = ""] = moved.endpoints;
    assert.match(moved.output, /replaying entries \d+ to \d+/);
    assert.match(moved.output, /warn.*skipped for lack of permission: 3\./i);
    assert.deepEqual(await contentOf(ours), wanted);

    using ann = new UserSession(ours);
    await assert.rejects(ann.logIn("ann"), /authentication failed/);
    await ann.logIn("ann", "changed");
  });

  test(`the last acknowledged write of etcd ${name} is kept`, {
    skip,
  }, async () => {
    assert.ok(binary);
    await using etcd = await Etcd.start({ binary, flags });
    using client = new UserSession(etcd.endpoints[0] ?? "");
    for (const key of ["a", "b", "c"]) await client.put(key);
    await etcd.kill9();

    const source = etcd.dataDir(0);
    const begin = (dataDir: string): Promise<number> =>
      importEtcd({ source, dataDir, name: "m", members, token: "t" });

    // Members that start at the same time may read the same directory.
    assert.deepEqual(await Promise.all([begin(`${source}.1`), begin(`${source}.2`)]), [4, 4]);

    await assert.rejects(begin(source), /holds etcd data/);
    assert.deepEqual(readdirSync(source), ["member"]);
  });
}

/** Every kind of request that changes something, and some that are refused from the log. */
async function changeEverything(root: UserSession, endpoint: string): Promise<void> {
  for (const ID of [7, 8]) {
    await root.call("Lease/LeaseGrant", { ID, TTL: 9000 });
    await root.put(`leased${ID}`, { lease: ID });
  }
  await assert.rejects(root.put("orphan", { lease: 9 }), /lease not found/);

  await root.enableUsers();
  await root.call("Auth/AuthDisable");
  using nobody = new UserSession(endpoint);
  await nobody.put("open");
  await nobody.call("Auth/AuthEnable");
  await root.logIn("root");

  using ann = new UserSession(endpoint);
  await ann.logIn("ann");
  await ann.put("a");
  await assert.rejects(ann.put("b"), /permission denied/);
  await assert.rejects(ann.call("Lease/LeaseRevoke", { ID: 7 }), /permission denied/);
  await assert.rejects(ann.call("Auth/RoleAdd", { name: "own" }), /permission denied/);

  await root.call("KV/DeleteRange", { key: Buffer.from("early") });
  await root.call("KV/Compact", { revision: 7, physical: true });
  await root.call("Lease/LeaseRevoke", { ID: 8 });

  await root.call("Maintenance/Alarm", { action: 1, memberID: 1, alarm: 1 });
  await assert.rejects(root.put("full"), /space exceeded/);
  await root.call("Maintenance/Alarm", { action: 2, memberID: 1, alarm: 1 });

  await root.call("Auth/UserChangePassword", { name: "ann", password: "changed" });
  for (const name of ["kept", "gone"]) {
    const key = Buffer.from(name);
    await root.call("Auth/UserAdd", { name, options: { no_password: true } });
    await root.call("Auth/RoleAdd", { name });
    await root.call("Auth/UserGrantRole", { user: name, role: name });
    await root.call("Auth/RoleGrantPermission", { name, perm: { key } });
    await root.call("Auth/RoleRevokePermission", { role: name, key });
    await root.call("Auth/UserRevokeRole", { name, role: name });
  }
  await root.call("Auth/UserDelete", { name: "gone" });
  await root.call("Auth/RoleDelete", { role: "gone" });
  await root.call("KV/Txn", { success: [{ request_put: { key: Buffer.from("a") } }] });
}

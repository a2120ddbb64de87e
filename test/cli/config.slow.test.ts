// quorlet config and quorlet quota, with the typed client, doctor, du, snapshots and the test kit.
import assert from "node:assert/strict";
import { join } from "node:path";
import { after, test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { StatusCode } from "../../src/base/errors.ts";
import { isPermanent } from "../../src/client/helpers/backgroundTask.ts";
import { Cluster, op } from "../../src/quorlet.ts";
import { keySpace, testCluster } from "../../src/testing.ts";
import { Etcd, findEtcd, noEtcdReason } from "../support/servers/etcd.ts";
import { retryTransient } from "../support/turns.ts";
import { ownCtl } from "./testEnvironment.ts";

const overQuota = {
  code: StatusCode.resourceExhausted,
  message: /quota exceeded for prefix/,
  maybeApplied: false,
};

// The tests share this cluster and depend on their order. The first needs a cluster without
// settings, and the snapshot contains the storage quota and the quota of /k/ that earlier tests set.
const cluster = await Cluster.start({
  members: 1,
  autoCompaction: { mode: "revision", revisions: 1e6 },
});
const client = cluster.client();
after(() => cluster.close());

const runAt = (endpoints: readonly string[], line: string) =>
  ownCtl({
    tool: "quorlet",
    args: [...line.split(" "), `--endpoints=${endpoints}`, "--command-timeout=60s"],
  });
const run = (line: string) => runAt(cluster.endpoints, line);

async function succeeds(line: string): Promise<string> {
  const { code, stdout, stderr } = await run(line);
  assert.equal(code, 0, stderr);
  return stderr + stdout;
}

async function fails(line: string, message: RegExp): Promise<void> {
  const { code, stderr } = await run(line);
  assert.notEqual(code, 0);
  assert.match(stderr, message);
}

const metrics = async (): Promise<string> =>
  (await fetch(`http://${cluster.endpoints[0]}/metrics`)).text();

const currentRevision = async (): Promise<number> => (await client.getAll("x")).header.revision;

test("requests that change nothing keep the way back to an earlier release open", async () => {
  assert.equal(await succeeds("config get retention"), "off\n");
  await succeeds("config unset retention");
  await fails("config set retension 1h", /Did you mean retention/);
  await fails("quota set a/ --bytes 5XB", /--bytes must be a size/);
  await fails("quota set a/ --bytes off", /has no quota/);
  await fails("quota remove a/", /has no quota/);
  await assert.rejects(client.config.set("retention", 72), /Did you mean 72h/);
  await assert.rejects(client.quotas.set("", { keys: 1 }), /1 to 256 bytes/);
  assert.match(await metrics(), /^quorlet_feature_level 0$/m);
});

test("a setting is not a key, and list and doctor show the flag that overrides it", async () => {
  const before = await client.maintenance.hash();

  assert.match(
    await succeeds("config set retention 3d"),
    /overrides this setting on m1: 1000000 revisions.*\nretention is 72h/,
  );
  await succeeds("config set storage-quota 2GiB");

  const listed = await succeeds("config list");
  assert.match(listed, /^retention +72h +m1: 1000000 revisions \(--auto-compaction-retention\)$/m);
  assert.match(listed, /^storage-quota +2GiB$/m);
  assert.match((await run("doctor")).stdout, /The setting retention is 72h, but a flag/);
  assert.match(await metrics(), /^etcd_server_quota_backend_bytes 2.147483648e\+09$/m);

  await client.config.unset("retention");
  assert.equal(await client.config.get("retention"), "off");
  assert.deepEqual(await client.maintenance.hash(), before);
  assert.equal((await client.getAll({ all: true })).header.revision, 1);
});

test("a full prefix rejects writes without an effect, until its history is compacted", async () => {
  const value = "x".repeat(1_000);
  await client.put("/a/old", value);
  await succeeds("quota set /a/ --bytes 10kB");
  await fails("quota set /a/b --keys 1", /overlaps the quota of "\/a\/"/);
  await fails("quota set / --keys 1", /overlaps/);

  const lease = await client.lease({ ttl: 600 });
  const held = await client.lock("/a/held");
  const fill = async (text: string): Promise<void> => {
    for (;;) await client.put("/a/hot", text, { lease: lease.id });
  };
  await assert.rejects(fill(value), /prefix "\/a\/": its limit is 10kB.*compact/);
  await assert.rejects(fill(""), (error) => !isPermanent(error));

  const revision = await currentRevision();
  await assert.rejects(client.put("/a/hot", "", { ignoreValue: true }), overQuota);
  await assert.rejects(
    client.txn().then(op.put("/b", value), op.put("/a/new", value)).commit(),
    overQuota,
  );
  await assert.rejects(client.lock("/a/lock"), overQuota);
  for (const method of ["lock/lock", "election/campaign"]) {
    const body = JSON.stringify({ name: btoa("/a/service"), lease: `${lease.id}` });
    const url = `http://${cluster.endpoints[0]}/v3/${method}`;
    const response = await fetch(url, { method: "POST", body });
    assert.match(await response.text(), /quota exceeded for prefix.*"code":8/);
  }

  assert.equal(await currentRevision(), revision);
  assert.deepEqual(await client.maintenance.alarms(), []);

  assert.match(await succeeds("du /a/"), /QUOTA\n +9\d% .* of 10kB +3 +\/a\//);
  assert.match((await run("doctor")).stdout, /The prefix \/a\/ uses 9\d% of its quota of bytes/);
  assert.match(await metrics(), /^quorlet_prefix_quota_limit_bytes\{prefix="\/a\/"\} 10000$/m);

  await held.unlock();
  await lease.revoke();
  await client.compact(await currentRevision());
  await retryTransient(() => client.put("/a/new", value), "the prefix has space");

  const [quota] = await client.quotas.list();
  const { total } = await client.usage("/a/");
  assert.deepEqual(
    { keys: quota?.keys, dataBytes: quota?.dataBytes },
    { keys: 2, dataBytes: total.liveBytes + (total.historyBytes ?? 0) },
  );

  await succeeds("quota remove /a/");
});

test("a limit of keys allows overwrites and moves, and counts large deletions", async () => {
  const team = client.namespace("/k/");
  await Promise.all(Array.from({ length: 600 }, (_, i) => team.put(`${i}`, "")));
  assert.match(
    (await team.quotas.set("", { bytes: "3GiB" })).warnings.join(),
    /add up to 3.2 GB, which is too much for the storage quota.* a sum of 1GB, or storage-quota 6500MB/,
  );

  await team.quotas.set("", { keys: 600 });
  await assert.rejects(team.put("new", ""), /its limit is 600 keys/);
  await team.put("0", "again");
  await team.txn().then(op.delete("0"), op.put("moved", "")).commit();

  // Deleting a key twice makes room for only one.
  const twice = [op.delete("1"), op.delete("1"), op.put("x", ""), op.put("y", "")];
  await assert.rejects(
    team
      .txn()
      .then(...twice)
      .commit(),
    overQuota,
  );

  await team.delete({ all: true });
  const { total, quotas: [quota] = [] } = await team.usage();
  assert.deepEqual(
    { keys: quota?.keys, dataBytes: quota?.dataBytes, bytesMax: quota?.bytesMax },
    { keys: 0, dataBytes: total.historyBytes, bytesMax: 3 * 2 ** 30 },
  );
});

test("lease revoke --empty-ttl spares leases with keys or a shorter TTL", async () => {
  const grant = async (ttl: number): Promise<string> =>
    /lease (\w+) granted/.exec(await succeeds(`lease grant ${ttl}`))?.[1] ?? "";
  const used = await grant(3_600);
  const short = await grant(3_599);
  await grant(3_600);
  await succeeds(`put leased value --lease ${used}`);

  await fails(`lease revoke ${used} --empty-ttl 1`, /takes no lease ID/);
  await fails("lease revoke --empty-ttl=-3600", /at least 1/);

  assert.equal(await succeeds("lease revoke --empty-ttl 3600"), "1 leases revoked\n");
  assert.equal(await succeeds("lease list"), `found 2 leases\n${short}\n${used}\n`);
});

const file = join(tempDir(), "snapshot.db");

test("a snapshot restores the settings and quotas", async () => {
  await client.put("/k/restored", "value");
  await succeeds(`snapshot save ${file}`);

  const dataDir = join(tempDir(), "restored");
  const restore = await ownCtl({
    tool: "quorlet",
    args: ["snapshot", "restore", file, "--data-dir", dataDir],
  });

  assert.equal(restore.code, 0, restore.stderr);
  assert.match(
    restore.stderr,
    /again: storage-quota 2GiB, quota "\/k\/" --bytes 3GiB --keys 600\./,
  );

  await using restored = await Cluster.start({ dataDir });
  assert.deepEqual(await restored.client().config.list(), await client.config.list());
  await retryTransient(async () => {
    const [quota] = await restored.client().quotas.list();
    assert.equal(quota?.prefix, "/k/");
    assert.equal(quota?.keysMax, 600);
    assert.equal(quota?.keys, 1);
    assert.equal(quota?.dataBytes, 16);
  }, "the quota is counted");
});

const binary = findEtcd();

test("etcd starts from such a snapshot, and the commands say that it lacks them", {
  skip: !binary && noEtcdReason,
}, async () => {
  assert.ok(binary);
  await using etcd = await Etcd.start({ binary, snapshot: file });
  assert.equal((await runAt(etcd.endpoints, "get /k/restored")).stdout, "/k/restored\nvalue\n");
  assert.match(
    (await runAt(etcd.endpoints, "config list")).stderr,
    /require Quorlet, but this server lacks them/,
  );
});

test("only root manages settings and quotas, and a user's limit applies at once", async (t) => {
  const kit = await testCluster(t, {
    auth: { bcryptCost: 4 },
    users: { ann: { password: "secret", write: ["ann/"], read: ["ann/"] } },
    config: { "storage-quota": "1GB" },
    prefixQuotas: { "ann/": { keys: 5 }, "bob/": { keys: 5 } },
  });
  const root = kit.client();
  const ann = kit.client({ user: "ann", password: "secret" });
  assert.equal(await root.config.get("storage-quota"), "1GB");

  const denied = { code: StatusCode.permissionDenied };
  await assert.rejects(ann.config.list(), denied);
  await assert.rejects(ann.config.set("retention", "1h"), denied);
  await assert.rejects(ann.quotas.set("ann/", { keys: 9 }), denied);
  await assert.rejects(ann.quotas.remove("ann/"), denied);
  assert.deepEqual(
    (await ann.quotas.list()).map(({ prefix }) => prefix),
    ["ann/"],
  );

  const fault = await kit.fillQuota("ann/");
  await assert.rejects(ann.put("ann/k", ""), overQuota);
  await fault.heal();
  await ann.put("ann/k", "");
  assert.equal((await ann.quotas.list())[0]?.keysMax, 5);

  const space = await keySpace(undefined, { cluster: kit });
  await space.fillQuota();
  await assert.rejects(space.client.put("k", ""), overQuota);
  await space.close();
  assert.equal((await root.quotas.list()).length, 2);

  assert.match((await root.config.set("user.anne.watchers", 1)).warnings.join(), /does not exist/);
  await root.config.set("user.ann.bytes-per-second", 1);
  const burst = () =>
    Promise.all(Array.from({ length: 10 }, () => ann.put("ann/k", "x".repeat(1_000))));
  await assert.rejects(burst(), /too many requests/);
  await root.config.unset("user.ann.bytes-per-second");
  await burst();
});

test("doctor reports a retention that the storage quota does not allow", async (t) => {
  const kit = await testCluster(t, {
    config: { retention: "1h", "retention-min": "2 revisions", "storage-quota": "200kB" },
  });

  await retryTransient(async () => {
    await kit.client().put("k", "x".repeat(40_000));
    assert.match(
      (await runAt(kit.cluster.endpoints, "doctor")).stdout,
      /The retention of 1h is not met/,
    );
  }, "history is compacted early");
});

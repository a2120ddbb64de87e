// What a conversion in place does if its steps are interrupted, reversed, or mixed with other
// changes.
import assert from "node:assert/strict";
import fs from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { convertEtcd } from "../../src/restore/convertEtcd.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import { findEtcdRelease } from "../support/servers/etcd.ts";
import { type Host, MixedCluster, waitMsMax } from "./mixedCluster.ts";
import { contentOf, UserSession } from "./movedCluster.ts";

const { binary, skip } = findEtcdRelease("3.5");
const etcd = binary?.path ?? "";
const options = { skip };
const flags = (): string[] => ["--bcrypt-cost=4", "--strict-reconfig-check=false"];
const layout = { etcd, voters: 3, flags };
const ready = /^ready ETCDCTL_ENDPOINTS/;

function threeOf({ hosts: [a, b, c] }: MixedCluster): readonly [Host, Host, Host] {
  assert.ok(a && b && c);
  return [a, b, c];
}

const put = (host: Host, key: string): Promise<unknown> =>
  host.call("KV/Put", { key: Buffer.from(key), value: Buffer.from(key) });

async function keysAt(host: Host): Promise<string> {
  const { kvs = [] } = await host.call("KV/Range", { key: Buffer.of(0), range_end: Buffer.of(0) });
  return Array.isArray(kvs) ? kvs.map(({ key }) => key).join(" ") : "";
}

async function convert(...hosts: readonly Host[]): Promise<void> {
  await Promise.all(hosts.map(({ child }) => child.kill9()));
  for (const host of hosts) host.start("quorlet");
  for (const host of hosts) await host.says(/converted the etcd data/);
}

/** Gives up all that the member has received since its conversion. */
async function revert(host: Host): Promise<void> {
  await host.child.kill9();
  fs.rmSync(join(host.dataDir, "member"), { recursive: true });
  fs.renameSync(join(host.dataDir, "member.etcd"), join(host.dataDir, "member"));
  host.start("etcd");
}

async function assertFails(host: Host, pattern: RegExp): Promise<void> {
  assert.notEqual(await host.child.ended({ timeoutMs: waitMsMax }), "ended with 0");
  assert.match(host.child.output, pattern);
}

async function assertExplainsWait(waiting: Host, other: Host): Promise<void> {
  const reason =
    /until 2 of the 3 voters are converted from etcd and running; waiting for m\d, m\d/;
  for (const path of ["livez", "metrics", "health", "readyz"]) {
    const response = await fetch(`http://${waiting.endpoint}/${path}`);
    const text = await response.text();
    assert.equal(response.status, /livez|metrics/.test(path) ? 200 : 503, path);
    if (!response.ok) assert.match(text, reason);
  }

  for (const { endpoint } of [waiting, other]) {
    const args = ["doctor", `--endpoints=${endpoint}`, "--command-timeout=60s"];
    const { stdout, code } = await ownCtl({ tool: "quorlet", args });
    assert.match(stdout.replace(/\s+/g, " "), reason);
    assert.doesNotMatch(stdout, /replace|unreachable/);
    assert.equal(code, 1);
  }
}

test("a converted minority serves nothing, and can return to etcd", options, async () => {
  await using cluster = await MixedCluster.start(layout);
  const [a, b] = threeOf(cluster);
  await put(a, "before");

  await convert(a);
  await a.says(/"waiting-for":"m[23], m[23]".*serving no clients until 2 of the 3 voters/);
  await a.says(/the peer still runs etcd/);
  await assertExplainsWait(a, b);

  using early = new UserSession(a.endpoint);
  const read = early.call("KV/Range", { key: Buffer.from("after"), serializable: true });
  const body = JSON.stringify({ key: btoa("after"), serializable: true });
  const json = fetch(`http://${a.endpoint}/v3/kv/range`, { method: "POST", body });
  await put(b, "after");
  await convert(b);

  assert.match(await (await json).text(), /"count":"1"/);
  assert.equal(`${(await read).count}`, "1", "the read has waited until the member caught up");

  await using other = await MixedCluster.start(layout);
  const [first, second] = threeOf(other);
  await convert(first);
  await put(second, "meanwhile");

  await first.child.stop();
  first.start("etcd");
  await assertFails(first, /member\/snap/);

  await revert(first);
  assert.equal(await keysAt(first), "meanwhile");
});

test("a write that only a deposed leader has is replaced", options, async () => {
  await using cluster = await MixedCluster.start(layout);
  const { leader } = await threeOf(cluster)[0].call("Maintenance/Status");
  const ids = await Promise.all(cluster.hosts.map((host) => host.id()));
  const deposed = cluster.hosts[ids.findIndex((id) => `${id}` === `${leader}`)];
  const [b, c] = cluster.hosts.filter((host) => host !== deposed);
  assert.ok(deposed && b && c);

  using session = new UserSession(deposed.endpoint);
  await session.put("before");
  await Promise.all([b.child.kill9(), c.child.kill9()]);
  // More entries than the others will have.
  const lost = Array.from({ length: 20 }, (_, i) => session.put(`lost${i}`).catch(() => {}));
  await deposed.says(/stepped down to follower/);

  await convert(deposed);
  await Promise.all(lost);

  for (const host of [b, c]) host.start("etcd");
  await put(b, "kept");
  await convert(b);

  assert.equal(await keysAt(deposed), "before kept");
});

test("members that etcd has replaced meanwhile are followed", options, async () => {
  await using cluster = await MixedCluster.start({ ...layout, voters: 5 });
  const [removed, behind, ...rest] = cluster.hosts;
  const [via] = rest;
  assert.ok(removed && behind && via);
  const ID = await removed.id();

  await convert(removed, behind);
  await via.call("Cluster/MemberRemove", { ID });
  removed.isRemoved = true;
  const added = await cluster.add(layout, { isLearner: true });
  await put(via, "after");

  for (const host of [...rest, added]) {
    await host.call("KV/Range", { key: Buffer.of(1), revision: 2, serializable: true });
  }
  await convert(added, ...rest);

  assert.equal(await keysAt(behind), "after");
  await assertFails(removed, /it was removed.*snapshot save.*and replace it/);

  await via.call("Cluster/MemberPromote", { ID: await added.id() });
  assert.equal(await keysAt(added), "after");

  // The flag stays in the configuration of a new host.
  assert.equal(await keysAt(await cluster.add(layout, { isLearner: false })), "after");
});

test("histories that continued with both programs are never merged", options, async () => {
  await using cluster = await MixedCluster.start(layout);
  const [a, b, c] = threeOf(cluster);

  await convert(a, b);
  await put(a, "quorlet");

  await a.child.kill9();
  fs.renameSync(join(a.dataDir, "member"), join(a.dataDir, "converted"));
  fs.renameSync(join(a.dataDir, "member.etcd"), join(a.dataDir, "member"));
  a.start("etcd");
  await put(c, "etcd");

  await c.child.stop();
  await a.child.kill9();
  fs.rmSync(join(a.dataDir, "member"), { recursive: true });
  fs.renameSync(join(a.dataDir, "converted"), join(a.dataDir, "member"));
  a.start("quorlet");

  await convert(c);
  await assertFails(c, /etcd has run on it after the others were converted/);
  assert.equal(await keysAt(b), "quorlet");
});

test("a conversion that cannot proceed changes nothing", options, async (t) => {
  await using cluster = await MixedCluster.start({ ...layout, voters: 1 });
  const [host] = cluster.hosts;
  assert.ok(host);
  const { dataDir } = host;
  const visible = (): string[] =>
    fs.readdirSync(dataDir).filter((name) => name !== ".quorlet.lock");
  await put(host, "kept");

  await assert.rejects(convertEtcd(host), /in use by a running etcd: stop it first/);
  await host.child.stop();

  host.start("quorlet", []);
  await assertFails(host, new RegExp(`add --from-etcd=${dataDir}`));

  const statfs = t.mock.method(fs, "statfsSync", () => ({ blocks: 100, bavail: 1, bsize: 4_096 }));
  await assert.rejects(convertEtcd(host), /less than 32 MiB/);
  statfs.mock.restore();
  assert.deepEqual(visible(), ["member"]);

  host.start("etcd");
  assert.equal(await keysAt(host), "kept");
  await host.child.stop();

  // A crash between the two renames. The newest original has the name without a number.
  fs.mkdirSync(join(dataDir, "member.etcd/earlier"), { recursive: true });
  await convertEtcd(host);
  assert.deepEqual(fs.readdirSync(join(dataDir, "member.etcd.2")), ["earlier"]);

  fs.mkdirSync(join(dataDir, ".importing"));
  fs.renameSync(join(dataDir, "member"), join(dataDir, ".importing/member"));
  host.start("quorlet");
  assert.equal(await keysAt(host), "kept");
  assert.deepEqual(visible(), ["member", "member.etcd", "member.etcd.2"]);

  await host.child.kill9();
  fs.rmSync(dataDir, { recursive: true });
  fs.mkdirSync(dataDir);
  host.start("quorlet");

  await assertFails(host, /contains no data of etcd or Quorlet/);
  assert.deepEqual(fs.readdirSync(dataDir), []);
});

test("users, leases and a separate log directory are converted", options, async () => {
  const walDirOf = ({ dataDir }: Host): string => `${dataDir}.wal`;
  await using cluster = await MixedCluster.start({
    ...layout,
    flags: (host) => [...flags(), `--wal-dir=${walDirOf(host)}`, "--backend-batch-interval=10m"],
  });
  const [a] = threeOf(cluster);
  using root = new UserSession(a.endpoint);
  await root.enableUsers();
  await root.call("Lease/LeaseGrant", { ID: 7, TTL: 9_000 });
  await root.put("leased", { lease: 7 });
  using ann = new UserSession(a.endpoint);
  await ann.logIn("ann");
  await assert.rejects(ann.put("b"), /permission denied/);
  const wanted = await contentOf(a.endpoint);

  await convert(...cluster.hosts);
  for (const host of cluster.hosts) await host.says(ready);

  for (const { endpoint } of cluster.hosts) assert.deepEqual(await contentOf(endpoint), wanted);
  assert.ok(fs.readdirSync(join(walDirOf(a), ".etcd")).some((name) => name.endsWith(".wal")));

  await a.child.stop();
  a.start("quorlet");
  await a.says(ready);
  assert.deepEqual(await contentOf(a.endpoint), wanted);
});

test(
  "a replay that could differ from etcd's is refused until etcd has finished it",
  options,
  async () => {
    const slow = (): string[] => [
      ...flags(),
      "--backend-batch-interval=10m",
      "--election-timeout=2500",
    ];
    await using cluster = await MixedCluster.start({ ...layout, voters: 1, flags: slow });
    const [host] = cluster.hosts;
    assert.ok(host);

    using ann = new UserSession(host.endpoint);
    await ann.enableUsers();
    await ann.logIn("ann");
    const success = [{ request_put: { key: Buffer.from("b") } }];
    await assert.rejects(ann.call("KV/Txn", { success }), /permission denied/);

    await host.child.kill9();
    await assert.rejects(convertEtcd(host), /some releases of etcd permit.*start etcd on it again/);

    host.start("etcd");
    await host.says(/serving client traffic/);
    // etcd handles SIGTERM only some time after that line.
    using root = new UserSession(host.endpoint);
    await root.logIn("root");
    await root.put("any");
    await host.child.stop();

    host.start("etcd");
    await host.says(/serving client traffic/);
    using before = new UserSession(host.endpoint);
    await before.logIn("root");
    const { TTL } = await before.call("Lease/LeaseGrant", { ID: 7, TTL: 1 });

    await convert(host);
    await host.says(ready);

    using after = new UserSession(host.endpoint);
    await after.logIn("root");
    const { grantedTTL } = await after.call("Lease/LeaseTimeToLive", { ID: 7 });
    assert.deepEqual(
      { byEtcd: `${TTL}`, byQuorlet: `${grantedTTL}` },
      { byEtcd: "4", byQuorlet: "4" },
    );
  },
);

test("a database that a killed etcd has received but not installed is used", options, async () => {
  await using cluster = await MixedCluster.start({
    ...layout,
    voters: 1,
    flags: () => ["--snapshot-count=1"],
  });
  const [host] = cluster.hosts;
  assert.ok(host);
  const at = (name: string): string => join(host.dataDir, "member/snap", name);
  const outdated = fs.readFileSync(at("db"));
  for (const key of ["a", "b", "c", "d"]) await put(host, key);
  await host.child.stop();

  const newest = fs
    .readdirSync(at(""))
    .filter((name) => name.endsWith(".snap"))
    .sort()
    .at(-1);
  fs.renameSync(at("db"), at(`${newest?.slice(17)}.db`));
  fs.writeFileSync(at("db"), outdated);

  await convert(host);
  assert.equal(await keysAt(host), "a b c d");
});

test("an import into another directory warns if the flags omit members", options, async () => {
  await using cluster = await MixedCluster.start({ ...layout, voters: 2, isGrown: true });
  const [first] = cluster.hosts;
  assert.ok(first);
  await first.child.stop();

  first.start("quorlet", [`--from-etcd=${first.dataDir}`, `--data-dir=${first.dataDir}.new`]);
  await first.says(/lists 2 members, but the new cluster gets 1/);
  await first.says(ready);
});

// Converts real etcd clusters in place, in random orders and under load.
// QUORLET_CONVERSION_SEEDS=FIRST-LAST runs other seeds.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../../src/base/prng.ts";
import { findDebianEtcd, findEtcdRelease, noDebianEtcdReason } from "../support/servers/etcd.ts";
import { type Host, MixedCluster, RecordedLoad } from "./mixedCluster.ts";

const [first = 1, last = first] = (process.env.QUORLET_CONVERSION_SEEDS ?? "1-5")
  .split("-")
  .map(Number);

const debianEtcd = findDebianEtcd();
const releases = [
  findEtcdRelease("3.4"),
  findEtcdRelease("3.5"),
  { name: "3.5", binary: debianEtcd, skip: !debianEtcd && noDebianEtcdReason },
  findEtcdRelease("3.6"),
  findEtcdRelease("3.7"),
];

for (let seed = first; seed <= last; seed++) {
  const release = releases[seed % releases.length];
  assert.ok(release);
  const { name, binary: etcd, skip } = release;
  const corruptCheckFlag =
    name < "3.6" ? "--experimental-initial-corrupt-check" : "--feature-gates=InitialCorruptCheck";

  test(`a conversion under load keeps every acknowledged write: seed ${seed}`, {
    skip,
  }, async (t) => {
    assert.ok(etcd);
    const random = new Prng(seed);
    const flags = [
      "--bcrypt-cost=4",
      "--strict-reconfig-check=false",
      `--snapshot-count=${random.oneIn(2) ? 40 : 100_000}`,
      `--backend-batch-interval=${random.oneIn(3) ? "10m" : "100ms"}`,
      `${corruptCheckFlag}=${random.oneIn(2)}`,
    ];
    const layout = {
      voters: random.oneIn(5) ? 5 : 3,
      isGrown: random.oneIn(2),
      hasLearner: random.oneIn(3),
    };
    t.diagnostic(`etcd ${etcd.version} ${flags.join(" ")} ${JSON.stringify(layout)}`);

    const options = { ...layout, etcd: etcd.path, flags: () => flags };
    const isChanged = etcd === debianEtcd || random.oneIn(4);
    await using cluster = await MixedCluster.start({ ...options, hasLearner: false });
    if (isChanged) {
      t.diagnostic("replace one voter, and move two");
      const [removed, moved] = cluster.voters;
      assert.ok(removed && moved);
      const added = await cluster.add(options, { isLearner: false });
      await cluster.remove(removed);
      for (const host of [moved, added]) await cluster.move(host);
    }
    if (layout.hasLearner) await cluster.add(options, { isLearner: true });

    const identity = await identityAt(cluster.voters[0]);
    const load = new RecordedLoad(cluster.voters);
    try {
      await convertAll(cluster, { load, random, log: (line) => t.diagnostic(line) });
    } finally {
      await load[Symbol.asyncDispose]();
    }

    assert.equal(new Set(load.revisions).size, load.revisions.length, "two puts have one revision");
    for (const host of cluster.voters) await assertWrites(host, load);
    for (const host of cluster.voters) assert.deepEqual(await identityAt(host), identity);
    await assertEqualData(cluster);
  });
}

interface Run {
  readonly load: RecordedLoad;
  readonly random: Prng;
  readonly log: (line: string) => void;
}

/**
 * Each host is stopped, and later started as Quorlet. Sometimes all remaining ones are killed at
 * once.
 */
async function convertAll(cluster: MixedCluster, { load, random, log }: Run): Promise<void> {
  await load.progress(60);

  for (;;) {
    const pending = cluster.hosts.filter(
      ({ program, isRemoved }) => program === "etcd" && !isRemoved,
    );
    const host = pending[random.integer(Math.max(1, pending.length))];
    if (host === undefined) return;

    if (!host.isRunning) {
      log(`convert ${host.name}`);
      host.start("quorlet");
      await host.says(/^converted the etcd data|"converted the etcd data/);
      if (!cluster.hasQuorum("quorlet")) await host.says(/serving no clients until/);
    } else if (random.oneIn(5)) {
      log("kill all that run etcd");
      await Promise.all(pending.map(({ child }) => child.kill9()));
    } else {
      const isKilled = random.oneIn(2);
      log(`${isKilled ? "kill" : "stop"} ${host.name}`);
      await (isKilled ? host.child.kill9() : host.child.stop());
    }
    if (cluster.hasQuorum("etcd") || cluster.hasQuorum("quorlet")) await load.progress(30);
  }
}

type Row = Readonly<Record<string, unknown>>;
const rowsOf = (field: unknown): readonly Row[] => (Array.isArray(field) ? field : []);
const allKeys = { key: Buffer.of(0), range_end: Buffer.of(0) };

async function identityAt(host: Host | undefined): Promise<readonly string[]> {
  assert.ok(host);
  await host.call("KV/Range", { key: Buffer.of(1) });
  const { header, members } = await host.call("Cluster/MemberList");
  const texts = rowsOf(members).map(
    (one) => `${one.ID} ${one.name} ${one.peerURLs} ${one.clientURLs} ${one.isLearner}`,
  );
  return [`${Object(header).cluster_id}`, ...texts.sort()];
}

async function assertWrites(host: Host, load: RecordedLoad): Promise<void> {
  const { kvs } = await host.call("KV/Range", allKeys);
  const found = new Map(
    rowsOf(kvs).map((kv) => [`${kv.value}`, `${kv.mod_revision} ${kv.lease ?? 0}`]),
  );

  for (const [key, wanted] of load.keys) {
    assert.equal(found.get(key), wanted, `${key} at ${host.name}`);
  }
  for (const key of load.deleted) assert.ok(!found.has(key), `${key} at ${host.name}`);

  const users = new Set(rowsOf((await host.call("Auth/UserList")).users).map(String));
  for (const user of load.users) assert.ok(users.has(user), `user ${user} at ${host.name}`);
}

async function assertEqualData({ hosts, voters }: MixedCluster): Promise<void> {
  const hashes = new Set<string>();
  const { header } = (await voters[0]?.call("KV/Range", { key: Buffer.of(1) })) ?? {};
  const { revision } = Object(header);
  for (const host of voters) {
    const { hash } = await host.call("Maintenance/HashKV", { revision });
    const { leases } = await host.call("Lease/LeaseLeases");
    hashes.add(
      `${hash} ${rowsOf(leases)
        .map(({ ID }) => `${ID}`)
        .sort()}`,
    );
  }
  assert.equal(hashes.size, 1);

  for (const host of hosts.filter(({ isRemoved }) => !isRemoved)) {
    await host.call("KV/Range", { key: Buffer.of(1), revision, serializable: true });
    assert.doesNotMatch(host.child.output, /differs|inconsistency|contradict/);
  }
}

// Real members after their disks were restored: what clients, the health checks and doctor see.
import assert from "node:assert/strict";
import { cpSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { ProcessCluster } from "../../../../bench/harness/processCluster.ts";
import { tempDir } from "../../../../bench/harness/tempDir.ts";
import { ownCtl } from "../../../cli/testEnvironment.ts";
import { etcdFileOf, revisionOf, writeWithSum } from "../../../restore/etcdFileOf.ts";
import { retryTransient } from "../../../support/turns.ts";

/**
 * Repeats the command until its output matches. An attempt that has failed may have had its effect.
 */
function expect(
  cluster: ProcessCluster,
  at: number,
  args: string | string[],
  output: RegExp,
): Promise<void> {
  const words = typeof args === "string" ? args.split(" ") : args;
  return retryTransient(async () => {
    const endpoint = `--endpoints=${cluster.endpoints[at]}`;
    const { stdout, stderr } = await ownCtl({ tool: "quorlet", args: [...words, endpoint] });
    assert.match((stdout + stderr).replace(/\s+/g, " "), output);
  }, `${args}`);
}

function expectPage(
  cluster: ProcessCluster,
  at: number,
  path: string,
  text: RegExp,
  body?: string,
): Promise<void> {
  return retryTransient(async () => {
    const request = body === undefined ? {} : { method: "POST", body };
    assert.match(
      await (await fetch(`http://${cluster.endpoints[at]}${path}`, request)).text(),
      text,
    );
  }, path);
}

const logged = (cluster: ProcessCluster, at: number, text: RegExp): Promise<void> =>
  retryTransient(async () => assert.match(cluster.member(at).output, text), `${text}`);

/**
 * Restarts the cluster.
 * @returns a function that stops it, and returns two members to that moment.
 */
async function saveImages(cluster: ProcessCluster): Promise<() => Promise<void>> {
  const directories = [0, 1].map((at) => cluster.dataDir(at));
  await cluster.stop();
  for (const path of directories) cpSync(path, `${path}.image`, { recursive: true });
  await cluster.restart();
  return async () => {
    await cluster.stop();
    for (const path of directories) {
      rmSync(path, { recursive: true });
      cpSync(`${path}.image`, path, { recursive: true });
    }
  };
}

/** @param flags ends with the identity flags of each member. */
async function restoreFile(
  cluster: ProcessCluster,
  flags: readonly (readonly string[])[],
  at: number,
  file: string,
): Promise<void> {
  rmSync(cluster.dataDir(at), { recursive: true });
  const args = ["snapshot", "restore", file, ...(flags.at(at - cluster.all.length) ?? [])];
  assert.doesNotMatch((await ownCtl({ tool: "quorlet", args })).stderr, /Error/);
}

test("a member that a restore has missed serves no data, is named everywhere, and can be saved", async () => {
  await using cluster = await ProcessCluster.start();
  const restore = await saveImages(cluster);
  await expect(cluster, 2, "put undone value", /OK/);
  // A member stores its commit index with the next write, or else only after a delay.
  await expect(cluster, 2, "put next value", /OK/);

  await restore();
  await Promise.all([cluster.run(0), cluster.run(1)]);
  await expect(cluster, 0, "put new value", /OK/);
  cluster.spawn(2);

  const difference = /history of m3 differs from that of m1, m2 starting at log index \d+/;
  await expectPage(cluster, 2, "/health?serializable=true", difference);
  await expectPage(cluster, 2, "/readyz", difference);
  await expectPage(cluster, 2, "/livez", /^ok/);
  await expectPage(cluster, 2, "/metrics", /^quorlet_history_isolated 1$/m);
  await expectPage(cluster, 2, "/v3/kv/range", /no leader/, '{"key":"AA==","serializable":true}');
  await expectPage(cluster, 2, "/v3/watch", /no leader/, '{"create_request":{"key":"AA=="}}');
  await expectPage(cluster, 2, "/v3/lease/leases", /no leader/, "{}");
  await logged(cluster, 2, difference);
  await expect(cluster, 0, "doctor", difference);
  await expect(cluster, 2, "doctor", /m3 isolated .* survive 0 more/);

  const file = join(cluster.folder, "m3.db");
  await expect(cluster, 2, ["snapshot", "save", file, "--allow-stale"], /saved/i);
  const { stdout } = await ownCtl({ tool: "quorlet", args: ["export", "--from-snapshot", file] });
  assert.match(stdout, /"undone"/);

  await expect(cluster, 1, "put last value", /OK/);
});

test("an old host that starts first stops no restored member, and joins once it is restored too", async () => {
  const flags: (readonly string[])[] = [];
  await using cluster = await ProcessCluster.start({ prepare: async (own) => flags.push(own) });
  const file = join(cluster.folder, "state.db");
  const restore = (at: number): Promise<void> => restoreFile(cluster, flags, at, file);
  await expect(cluster, 2, "member list", /(\bstarted.*){3}/);
  await expect(cluster, 2, "put old value", /OK/);
  await expect(cluster, 0, ["snapshot", "save", file], /saved/i);

  await cluster.stop();
  await Promise.all([restore(0), restore(1)]);

  cluster.spawn(2);
  cluster.spawn(0);
  await logged(cluster, 0, /differs since a restore/);
  await cluster.run(1);
  await expect(cluster, 0, "put new value", /OK/);
  await expectPage(
    cluster,
    2,
    "/health",
    /history of m3 differs from that of m1, m2 since a restore/,
  );

  await cluster.stop(2);
  await restore(2);
  await cluster.run(2);
  await expect(cluster, 2, "get new", /value/);
});

test("a member that was restored from another file exits, and joins with the right file", async () => {
  const flags: (readonly string[])[] = [];
  await using cluster = await ProcessCluster.start({ prepare: async (own) => flags.push(own) });
  const older = join(cluster.folder, "older.db");
  const newer = join(cluster.folder, "newer.db");
  await expect(cluster, 0, ["snapshot", "save", older], /saved/i);
  await expect(cluster, 0, "role add team", /team|role name already exists/);
  await expect(cluster, 0, ["snapshot", "save", newer], /saved/i);

  await cluster.stop();
  for (const at of cluster.all) await restoreFile(cluster, flags, at, at === 2 ? older : newer);

  await Promise.all([
    assert.rejects(cluster.run(2), /from the same file/),
    cluster.run(0),
    cluster.run(1),
  ]);

  await restoreFile(cluster, flags, 2, newer);
  await cluster.run(2);
  await expect(cluster, 2, "role list", /team/);
});

test("a missed host does not stop a member whose removal the restore has undone", async () => {
  await using cluster = await ProcessCluster.start({ flags: ["--strict-reconfig-check=false"] });
  const restore = await saveImages(cluster);
  const metrics = await (await fetch(`http://${cluster.endpoint}/metrics`)).text();
  const [, id] = /server_id="(\w+)"/.exec(metrics) ?? [];
  await expect(cluster, 2, "member list", new RegExp(`\\b${id},`));
  await expect(cluster, 2, `member remove ${id}`, /removed|member not found/);
  await expect(cluster, 2, "put undone value", /OK/);

  await restore();
  await Promise.all([cluster.run(0), cluster.run(1)]);
  await expect(cluster, 1, "put new value", /OK/);

  await cluster.stop();
  cluster.spawn(2);
  cluster.spawn(0);
  await logged(cluster, 0, /refused with 503: the sender seems/);
  await cluster.run(1);

  await expect(cluster, 0, "put last value", /OK/);
  await expectPage(cluster, 2, "/health", /HISTORY DIFFERS/);
});

test("members that import again after losing their disks give way to the one that kept its data", async () => {
  const file = join(tempDir(), "etcd.db");
  writeWithSum(file, etcdFileOf({ key: [[revisionOf(5), ""]] }));
  await using cluster = await ProcessCluster.start({ flags: [`--from-etcd=${file}`] });
  for (const at of cluster.all) await expect(cluster, at, "put setting current", /OK/);

  await cluster.stop();
  for (const at of [0, 1]) rmSync(cluster.dataDir(at), { recursive: true });
  await Promise.all([cluster.run(0), cluster.run(1)]);
  await expect(cluster, 0, "put setting outdated", /OK/);

  cluster.spawn(2);
  for (const at of [0, 1]) {
    assert.equal(await cluster.member(at).child.ended({ timeoutMs: 60_000 }), "ended with 78");
    await logged(cluster, at, /different data directory.*snapshot save.*The majority/);
  }
  await expect(cluster, 2, "get setting --consistency=s", /current/);
});

test("with etcd's flags, a force beside a quorum is refused, and the member can catch up", async () => {
  const flags: string[] = [];
  await using cluster = await ProcessCluster.start({ flags });
  await expect(cluster, 2, "put first value", /OK/);
  await cluster.stop(2);
  await expect(cluster, 0, "put order paid", /OK/);

  flags.push("--force-new-cluster");
  cluster.spawn(2);
  flags.pop();
  assert.equal(await cluster.member(2).child.ended({ timeoutMs: 60_000 }), "ended with 1");
  await logged(cluster, 2, /quorum, and m1, m2 may have newer data/);

  await cluster.run(2);
  for (const at of cluster.all) await expect(cluster, at, "get order", /paid/);
});

test("with etcd's flags, the members that a force has left behind stop, and can start again", async () => {
  const flags: string[] = [];
  await using cluster = await ProcessCluster.start({ flags });
  await expect(cluster, 2, "put first value", /OK/);
  await cluster.stop(2);
  await expect(cluster, 0, "put order paid", /OK/);
  await cluster.kill9();

  flags.push("--force-new-cluster");
  await cluster.run(2);
  flags.pop();
  for (const at of [0, 1]) {
    cluster.spawn(at);
    assert.equal(await cluster.member(at).child.ended({ timeoutMs: 60_000 }), "ended with 78");
  }

  await cluster.stop(2);
  await Promise.all([cluster.run(0), cluster.run(1)]);
  await expect(cluster, 1, "get order", /paid/);
});

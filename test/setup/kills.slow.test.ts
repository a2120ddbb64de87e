// Kills each setup command after each of its file operations, and repeats it.
import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { StartError } from "../../src/base/startError.ts";
import { parseMembers } from "../../src/cluster/joining.ts";
import { reporter } from "../../src/launch/output/reporter.ts";
import { discardRemoved } from "../../src/setup/autojoin/volume.ts";
import type { Phase } from "../../src/setup/phase.ts";
import { plannedIn } from "../../src/setup/setupRecord.ts";
import { readStoppedDirectory } from "../../src/setup/stoppedDirectory.ts";
import { DataDirError } from "../../src/storage/directory/dataDirError.ts";
import {
  cluster,
  dataLost,
  derive,
  empty,
  init,
  joinCluster,
  local,
  member,
  remove,
  restoreSnapshot,
  root,
  serve,
  source,
  unmanaged,
} from "./commands.ts";
import { killPoints, readTree, type Tree, writeTree } from "./killPoints.ts";

interface Scenario {
  readonly start: Tree;
  readonly run: () => Promise<unknown>;
  /** The phases that a kill can leave, in order. */
  readonly phases: readonly Phase[];
  /** The phase after the repeated command. Default: the last one of `phases`. */
  readonly result?: Phase;
  /** Checks the result of the repeated command. */
  readonly check?: () => unknown;
  /** Selects the states that no other scenario covers. */
  readonly only?: (tree: Tree) => boolean;
}

async function killEverywhere(t: TestContext, scenario: Scenario): Promise<readonly Tree[]> {
  const { start, run, phases, result = phases.at(-1), check, only = () => true } = scenario;
  writeTree(root, start);
  const trees = (await killPoints(root, run)).filter(only);

  const seen: Phase[] = [];
  // Later states come first, because a repeated join changes the cluster.
  for (const tree of trees.toReversed()) {
    writeTree(root, tree);
    const phase = await local.phase();
    if (seen[0] !== phase) seen.unshift(phase);
    try {
      await run();
      assert.equal(await local.phase(), result);
      await check?.();
    } catch (cause) {
      throw new Error(`after a kill that left ${[...tree.keys()].join(" ")}`, { cause });
    }
  }

  assert.deepEqual(seen, phases);
  t.diagnostic(`${trees.length} states`);
  return trees;
}

const has = (tree: Tree, text: RegExp): boolean => [...tree.keys()].some((name) => text.test(name));
const isStaging = (tree: Tree): boolean => has(tree, /\.restoring/);
const authoritiesOf = ({ pki } = local) => [pki.read("peer-ca"), pki.read("client-ca")];

/** The data is complete, and has the revision of the source with the fixed bump. */
async function checkData(): Promise<void> {
  const { members = [] } = (await readStoppedDirectory(local.dataDir)) ?? {};
  assert.deepEqual(
    members.map(({ revision, faults }) => ({ revision, faults })),
    [{ revision: 1_000_000_002, faults: [] }],
  );
}

async function checkRecovered(): Promise<void> {
  await checkData();
  assert.deepEqual(authoritiesOf(), authoritiesOf(cluster));
}

/** A service manager may start the server before the operator repeats the command. */
async function checkServerRejects(trees: readonly Tree[]): Promise<void> {
  for (const tree of trees.filter((one) => has(one, /quorlet-pki/))) {
    writeTree(root, tree);
    await assert.rejects(
      serve(),
      (error) => error instanceof StartError || error instanceof DataDirError,
    );
  }
}

test("init can be repeated after a kill", async (t) => {
  const scenario = { run: init, check: async () => assert.ok(plannedIn(await local.record())) };

  const trees = await killEverywhere(t, {
    ...scenario,
    start: empty,
    phases: ["empty", "creating"],
  });

  await checkServerRejects(trees.slice(0, -1));
  await killEverywhere(t, { ...scenario, start: trees.at(-1) ?? empty, phases: ["creating"] });
});

test("init adopts a restored snapshot after a kill", async (t) => {
  const phases = ["unmanaged", "unconfigured", "restored"] as const;
  await killEverywhere(t, { start: unmanaged, run: init, phases, check: checkData });
});

test("init --from-backup --wal-dir resumes, also after a second kill", async (t) => {
  const run = (): Promise<void> => init(...source, `--wal-dir=${join(root, "log")}`);
  const phases = ["empty", "restoring", "unconfigured", "restored"] as const;

  const trees = await killEverywhere(t, { start: empty, run, phases, check: checkRecovered });
  await checkServerRejects(trees.slice(0, -1));

  writeTree(root, trees.findLast(isStaging) ?? assert.fail());
  const again = await killPoints(root, run);
  const stagingCount = again.findIndex((one) => !isStaging(one));
  for (const tree of again.slice(0, stagingCount)) {
    writeTree(root, tree);
    await run();
    await checkRecovered();
  }
});

test("init --from-backup resumes with the log in member/wal, beside which it moves its files", async (t) => {
  await killEverywhere(t, {
    start: empty,
    run: () => init(...source, `--wal-dir=${join(local.dataDir, "member", "wal")}`),
    only: (tree) => isStaging(tree) && has(tree, /member.wal/) && !has(tree, /\.tmp$/),
    phases: ["restoring", "unconfigured"],
    result: "restored",
    check: checkRecovered,
  });
});

test("init --from-backup resumes in a directory that has lost its data", async (t) => {
  await killEverywhere(t, {
    start: await derive(dataLost, () => remove("quorlet-pki/recovery.json")),
    run: () => init(...source),
    only: (tree) => !has(tree, /\.restoring|quorlet\.json|\.tmp$/),
    phases: ["dataLost", "restoring"],
    result: "restored",
    check: checkRecovered,
  });
});

test("snapshot restore beside the keys can be repeated", async (t) => {
  // The command rejects a directory that it has completed.
  const run = async () => (await local.phase()) === "restored" || restoreSnapshot();
  await killEverywhere(t, {
    start: dataLost,
    run,
    only: (tree) => !has(tree, /\.tmp$/),
    phases: ["dataLost", "restored"],
    check: checkRecovered,
  });
});

test("join adds one learner, and keeps the CAs of the directory's previous cluster", async (t) => {
  const start = await derive(empty, async () => {
    mkdirSync(local.pki.path, { recursive: true });
    await local.pki.createAuthorities();
  });
  const previous = ["peer-ca.pem", "client-ca.pem"].map((name) =>
    start.get(join("data", "quorlet-pki", name)),
  );

  const check = async (): Promise<void> => {
    const { members = [] } = parseMembers(await cluster.request("members")) ?? {};
    assert.equal(members.length, 2);
    const { self } = plannedIn(await local.record()) ?? assert.fail();
    assert.ok(members.some(({ id }) => id === self.id));
    assert.deepEqual(authoritiesOf(), authoritiesOf(cluster));
    const files = [...readTree(root).values()];
    assert.ok(previous.every((key) => files.some((file) => key && file?.equals(key))));
  };

  const phases = ["dataLost", "joining", "empty", "joining"] as const;
  const trees = await killEverywhere(t, { start, run: joinCluster, phases, check });

  await checkServerRejects(trees.slice(0, -1));
});

test("an interrupted first start of the server keeps its cluster ID and CAs", async (t) => {
  const start = await derive(empty, init);
  const { seed } = plannedIn(await local.record()) ?? assert.fail();
  const authorities = authoritiesOf();

  const check = async (): Promise<void> => {
    const found = await local.inspect();
    assert.deepEqual(
      found.kind === "ours" && { complete: found.complete, clusterId: found.marker.clusterId },
      { complete: true, clusterId: seed.clusterId },
    );
    assert.deepEqual(authoritiesOf(), authorities);
  };

  const trees = await killEverywhere(t, {
    start,
    run: serve,
    phases: ["creating", "member"],
    check,
  });

  // `autojoin` would take `restored` data for the start of another cluster.
  for (const tree of trees.filter((one) => has(one, /quorlet\.json$/))) {
    writeTree(root, tree);
    await init();
    assert.equal(await local.phase(), "member");
  }
});

test("the removal of a member deletes its keys, and keeps its data", async (t) => {
  writeTree(root, member);
  const secured = (await serve()) ?? assert.fail();
  const run = async (): Promise<void> => {
    if ((await local.phase()) === "member") await secured.onRemoved();
    await assert.rejects(serve(), /was removed/);
  };
  const check = async (): Promise<void> => {
    assert.equal(has(readTree(root), /\.pem/), false);
    await checkData();
  };

  await killEverywhere(t, { start: member, run, phases: ["member", "removed"], check });
});

test("autojoin discards the data of a removed member, but only for its own cluster", async (t) => {
  const start = await derive(member, async () => {
    await local.update({ removed: true, historyId: "a1" });
    await local.pki.deleteSecrets();
  });
  const found = await local.inspect();
  const clusterId = found.kind === "ours" ? found.marker.clusterId.toString(16) : assert.fail();
  const discard = async (listed: { clusterId: string; historyId: string }): Promise<void> => {
    if ((await local.phase()) !== "removed") return;
    await discardRemoved({ local, reporter }, listed).finally(() => local.unlock());
  };

  for (const other of [
    { clusterId: "c2", historyId: "a1" },
    { clusterId, historyId: "a2" },
  ]) {
    await assert.rejects(discard(other), /data of a different cluster.*snapshot save.*delete/);
    await checkData();
  }

  const run = (): Promise<void> => discard({ clusterId, historyId: "a1" });
  const check = (): void => assert.equal(has(readTree(root), /\.mdb/), false);
  await killEverywhere(t, { start, run, phases: ["removed", "empty"], check });
});

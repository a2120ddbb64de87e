// Runs every setup command on a real directory in every phase.
import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import fs from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { errorMessage } from "../../src/base/builtins.ts";
import { localAccess } from "../../src/cli/connection/localAccess.ts";
import { reporter } from "../../src/launch/output/reporter.ts";
import { readGroup } from "../../src/launch/setup/groupFlags.ts";
import { parseSetupLine } from "../../src/launch/setup/setupLine.ts";
import { exportBundle } from "../../src/setup/authorityBundle.ts";
import { nextStep } from "../../src/setup/autojoin/nextStep.ts";
import { checkNotMoved } from "../../src/setup/autojoin/volume.ts";
import type { Phase } from "../../src/setup/phase.ts";
import { runPrinted } from "../cli/testEnvironment.ts";
import {
  dataLost,
  derive,
  empty,
  init,
  joinCluster,
  local,
  member,
  remove,
  restored,
  restoreSnapshot,
  root,
  serve,
  snapshotFile,
  source,
  unmanaged,
} from "./commands.ts";
import { readTree, type Tree, writeTree } from "./killPoints.ts";
import { stoppedReport } from "./support.ts";

const unconfigured = await derive(restored, () =>
  writeFileSync(local.pki.file("member.json"), '{"format":1,"isRecovering":true}'),
);

const directories: Readonly<Record<Phase, Tree>> = {
  empty: await derive(empty, () => mkdirSync(local.pki.path, { recursive: true })),
  creating: await derive(empty, init),
  joining: await derive(empty, joinCluster),
  restoring: await derive(unconfigured, () => remove("member")),
  unconfigured,
  restored,
  member,
  unmanaged,
  dataLost,
  keysLost: await derive(member, () => remove("quorlet-pki")),
  removed: await derive(member, () => local.update({ removed: true })),
};

/** Member 0 of two empty containers, where a cluster has served before. */
async function autojoin(): Promise<string> {
  const words = ["--hosts=m{}", "--advertise=m0", "--size=2", `--shared-dir=${tempDir()}`];
  const group = readGroup(parseSetupLine("autojoin", words, {}).settings);
  group.platform.size = async () => 2;
  group.coordination.ask = async () => ({ isEmpty: true });
  await group.platform.write("created", "true");
  return (await nextStep({ local, group, recovery: undefined, reporter })).kind;
}

const commands = {
  init: () => init(),
  "init --from-backup": () => init(...source),
  join: joinCluster,
  serve,
  "snapshot restore": restoreSnapshot,
  "get --data-dir": () => localAccess(local.dataDir),
  "backup run --include-cas": () => exportBundle(local),
  autojoin,
};

const errors = {
  unfinished: /holds an unfinished init or join/,
  unfinishedJoin: /holds an unfinished join/,
  unfinishedRestore: /holds an unfinished restore from a backup/,
  noConfig: /has data, but no stored configuration/,
  noData: /has the keys of a cluster but not its data/,
  noKeys: /its keys are missing/,
  wasRemoved: /was removed from its cluster/,
  notSetUp: /must be a directory of quorlet init or join/,
  hasData: /already has data|not empty/,
  otherKeys: /keys of a different cluster/,
  otherData: /different cluster than the token/,
  badKeys: /does not have the keys of a member/,
  usedBefore: /has restored .* before/,
  existed: /a cluster existed here/,
};

/** The phase afterwards, the step of `autojoin`, or the error. The columns follow `commands`. */
const table: Readonly<Record<Phase, string>> = {
  empty: "creating restored joining unfinished unmanaged notSetUp notSetUp existed",
  creating: "creating otherKeys joining member restored creating unfinished create",
  joining: "unfinishedJoin restored joining member restored joining unfinishedJoin existed",
  restoring:
    "unfinishedRestore restored joining unfinishedRestore badKeys unfinishedRestore unfinishedRestore existed",
  unconfigured: "restored restored notSetUp noConfig hasData notSetUp notSetUp create",
  restored: "restored restored otherData member hasData restored restored create",
  member: "member member otherData member hasData member member restart",
  unmanaged: "restored hasData notSetUp unmanaged hasData notSetUp notSetUp create",
  dataLost: "noData usedBefore joining noData restored dataLost noData existed",
  keysLost: "member hasData noKeys noKeys hasData noKeys noKeys create",
  removed: "wasRemoved wasRemoved wasRemoved wasRemoved badKeys wasRemoved wasRemoved existed",
};

const only = (tree: Tree, names: RegExp): Tree =>
  new Map([...tree].filter(([name]) => names.test(name)));

for (const [phase, tree] of Object.entries(directories)) {
  test(`each command acts on a directory in the phase ${phase} as documented`, async () => {
    const results: string[] = [];
    for (const [name, run] of Object.entries(commands)) {
      writeTree(root, tree);
      assert.equal(await local.phase(), phase);

      const result = await run().then(
        (step) => (typeof step === "string" ? step : local.phase()),
        (error) => {
          const message = errorMessage(error);
          return Object.entries(errors).find(([, text]) => text.test(message))?.[0] ?? message;
        },
      );
      results.push(result);

      const data = only(tree, /\.(mdb|wal)$/).size > 0 ? /data\.mdb$|\.wal$|quorlet\.json$/ : /^$/;
      assert.deepEqual(only(readTree(root), data), only(tree, data), `${name} keeps the data`);
      if (!(result in errors) || phase === "removed") continue;
      const keys = /\.(pem|json)$/;
      assert.deepEqual(only(readTree(root), keys), only(tree, keys), `${name} changes nothing`);
    }

    assert.equal(results.join(" "), table[phase as Phase]);

    if (phase === "empty") return;
    writeTree(root, tree);
    assert.equal((await stoppedReport(local.dataDir)).phase, phase);
  });
}

test("--from-backup with a snapshot file prints a command that restores it for init", async () => {
  writeTree(root, empty);
  const message = await init(`--from-backup=${snapshotFile}`).then(() => "", errorMessage);
  await runPrinted(/^ {2}(quorlet snapshot restore .*)$/m.exec(message)?.[1]);
  await init();
  assert.equal(await local.phase(), "restored");
});

test("init does not adopt data that was restored for another address", async () => {
  writeTree(root, unmanaged);
  await assert.rejects(
    init("--initial-advertise-peer-urls=https://127.0.0.63:1"),
    /did not create/,
  );
  assert.equal(await local.phase(), "unmanaged");
});

test("init keeps the CAs of restored data that was lost before its first start", async () => {
  await derive(restored, () => remove("member"));
  await assert.rejects(init(), errors.noData);
});

test("a resumed restore never removes the log of another member from --wal-dir", async () => {
  const walDir = `--wal-dir=${join(root, "log")}`;
  await derive(empty, () => init(...source, walDir));
  const log = only(readTree(root), /^log.*(wal|json)$/);
  assert.equal(log.size, 2);

  // A later recovery was interrupted while it was building another member.
  remove("member");
  await local.beginRecovery("later");
  mkdirSync(join(local.dataDir, ".restoring"));
  const marker = member.get(join("data", "member", "quorlet.json")) ?? assert.fail();
  writeFileSync(join(local.dataDir, ".restoring", "quorlet.json"), marker);

  await assert.rejects(init(...source, walDir), /--wal-dir must be empty/);
  assert.deepEqual(only(readTree(root), /^log.*(wal|json)$/), log);
});

test("a restore that fails removes its log from a --wal-dir that existed before", async (t) => {
  const walDir = join(root, "log");
  await derive(empty, () => mkdirSync(walDir));
  const { rename } = fs;
  const failing = t.mock.method(fs, "rename", (from: string, to: string) =>
    from.endsWith(".restoring") ? Promise.reject(new Error("the disk failed")) : rename(from, to),
  );

  await assert.rejects(init(...source, `--wal-dir=${walDir}`), /the disk failed/);

  failing.mock.restore();
  await init(...source, `--wal-dir=${walDir}`);
  assert.equal(await local.phase(), "restored");
});

test("autojoin continues an unfinished move only with --move-from", async () => {
  await derive(member, () => local.update({ isMoving: true }));
  const words = ["--hosts=m{}", "--advertise=m0", "--size=1", `--shared-dir=${tempDir()}`];
  const group = readGroup(parseSetupLine("autojoin", words, {}).settings);
  const container = { local, group, recovery: undefined, reporter };
  const { peerUrls = [] } = await local.record();

  await assert.rejects(checkNotMoved(container, peerUrls, ""), /has not finished its move/);
  await checkNotMoved(container, peerUrls, "old{}");
});

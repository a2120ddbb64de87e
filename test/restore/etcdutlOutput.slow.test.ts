// Imports directories that the real etcdutl has restored.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import fs from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { memberId } from "../../src/cluster/identity.ts";
import { importEtcdutlOutput } from "../../src/restore/etcdutlOutput.ts";
import { loadRestoredState } from "../../src/state/apply/restoredState.ts";
import { inspectDataDir } from "../../src/storage/directory/dataDir.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import { Etcd, etcdutlOf, findCurrentEtcds } from "../support/servers/etcd.ts";
import { trackUnsynced } from "../support/unsynced.ts";
import { readStore } from "./readStore.ts";

const releases = findCurrentEtcds();

for (const { name, binary, skip } of releases) {
  test(`an import from etcdutl ${name} keeps the IDs and the original, and resumes after a crash`, {
    skip,
  }, async (t) => {
    assert.ok(binary);
    const dataDir = join(tempDir(), "data");
    const file = join(tempDir(), "snapshot.db");
    const at = (name: string): string => join(dataDir, name);
    await using etcd = await Etcd.start({ binary });
    await ownCtl({ args: [`--endpoints=${etcd.endpoints}`, "snapshot", "save", file] });

    const url = "http://127.0.0.1:2";
    const flags = `--name=b --initial-cluster=a=http://127.0.0.1:1,b=${url} --initial-advertise-peer-urls=${url} --initial-cluster-token=t`;
    const args = ["snapshot", "restore", file, "--data-dir", dataDir, ...flags.split(" ")];
    execFileSync(etcdutlOf(binary), args, { stdio: "pipe" });
    // The log is preallocated to 64 MB, which would be slow to copy and to hash.
    fs.truncateSync(at("member/wal/0000000000000000-0000000000000000.wal"), 4_096);
    const original = fs.readFileSync(at("member/snap/db"));

    const importAndCheck = async (): Promise<void> => {
      assert.equal(await importEtcdutlOutput({ dataDir }), true);
      const state = await inspectDataDir(dataDir);
      assert.ok(state.kind === "ours");
      assert.deepEqual(state.marker.members, [{ name: "b", id: memberId([url], "t") }]);
      assert.equal(state.marker.peers?.length, 2);
      assert.ok(original.equals(fs.readFileSync(at("member.etcd/snap/db"))));
    };

    await importAndCheck();

    for (const isOriginalRenamed of [true, false]) {
      fs.mkdirSync(at(".importing"));
      fs.renameSync(at("member"), at(".importing/member"));
      if (!isOriginalRenamed) fs.renameSync(at("member.etcd"), at("member"));
      await assert.rejects(inspectDataDir(dataDir), /unfinished import.*remove \.importing/);
      await importAndCheck();
    }

    // A second import keeps both originals, and each of its renames is durable before the next step.
    fs.rmSync(at("member"), { recursive: true });
    fs.cpSync(at("member.etcd"), at("member"), { recursive: true });
    const unsynced = trackUnsynced(t, dataDir, (published) => {
      if (published === at("member")) {
        assert.ok(!unsynced().some((name) => /^name of member\.etcd(\.2)?$/.test(name)));
      }
    });

    await importAndCheck();
    assert.ok(fs.existsSync(at("member.etcd.2/snap/db")));
    assert.ok(!unsynced().includes("name of member"));

    await using used = await Etcd.start({ binary, snapshot: file });
    assert.equal(await importEtcdutlOutput({ dataDir: used.dataDir(0) }), false);
  });
}

for (const { name, binary, skip } of releases) {
  test(`a snapshot has one fingerprint, whether Quorlet or etcdutl ${name} has raised its revision`, {
    skip,
  }, async () => {
    assert.ok(binary);
    const own = tempDir();
    const theirs = join(tempDir(), "data");
    const file = join(tempDir(), "snapshot.db");
    await using etcd = await Etcd.start({ binary });
    for (const line of [
      "put a 1",
      "put b 1",
      "del a",
      "compact 4 --physical",
      "del b",
      `snapshot save ${file}`,
    ]) {
      assert.equal(
        (await ownCtl({ args: [`--endpoints=${etcd.endpoints}`, ...line.split(" ")] })).code,
        0,
      );
    }

    const args = ["snapshot", "restore", file, "--bump-revision=1000", "--mark-compacted"];
    await ownCtl({ tool: "quorlet", args: [...args, `--data-dir=${own}`] });
    execFileSync(etcdutlOf(binary), [...args, `--data-dir=${theirs}`], { stdio: "pipe" });
    await importEtcdutlOutput({ dataDir: theirs });

    const expected = await readStore(own, loadRestoredState);
    assert.ok(expected?.fingerprint);
    assert.deepEqual(await readStore(theirs, loadRestoredState), expected);
  });
}

// Which files of an etcd make one cluster, and files that are shaped like those of newer releases.
import assert from "node:assert/strict";
import { existsSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { tokenFor } from "../../src/cluster/identity.ts";
import { importEtcd } from "../../src/restore/fromEtcd.ts";
import { inspectDataDir } from "../../src/storage/directory/dataDir.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import { etcdFileOf, type Row, revisionOf, writeWithSum } from "./etcdFileOf.ts";
import { moveFrom, UserSession } from "./movedCluster.ts";

const members = ["m1", "m2"].map((name, i) => ({ name, peerUrls: [`http://127.0.0.1:${i + 1}`] }));

test("members imported from different states never form one cluster", async () => {
  const folder = tempDir();
  const clusterOf = async (
    revision: number,
    name: string,
    more: Record<string, readonly Row[]> = {},
  ): Promise<bigint> => {
    const source = join(folder, `${name}-${revision}.db`);
    writeWithSum(source, etcdFileOf({ key: [[revisionOf(revision), ""]], ...more }));
    const dataDir = mkdtempSync(join(folder, name));
    await importEtcd({ source, dataDir, name, members, token: "t" });
    const state = await inspectDataDir(dataDir);
    assert.ok(state.kind === "ours" && state.complete);
    return state.marker.clusterId;
  };

  const one = await clusterOf(5, "m1");
  const same = await clusterOf(5, "m2");
  const other = await clusterOf(6, "m2");

  assert.equal(one, same);
  assert.notEqual(one, other);

  const unlike: readonly Record<string, readonly Row[]>[] = [
    { lease: [["\0\0\0\0\0\0\0\x07", "\x08\x07\x10\x3c"]] },
    { auth: [["authRevision", "\0\0\0\0\0\0\0\x02"]] },
    { alarm: [["\x08\x07\x10\x01", ""]] },
    { meta: [["finishedCompactRev", revisionOf(3)]] },
  ];
  for (const more of unlike) {
    assert.notEqual(await clusterOf(5, "m2", more), one, `${Object.keys(more)}`);
  }

  // These rows are all that the files of 3.6 and 3.7 add.
  for (const version of ["3.6.0", "3.7.0"]) {
    const downgrade = '{"target-version":"","enabled":false}';
    const newer = await clusterOf(5, "m2", {
      meta: [["storageVersion", version]],
      cluster: [
        ["clusterVersion", version],
        ["downgrade", downgrade],
      ],
    });
    assert.equal(newer, one, version);
  }

  assert.equal(tokenFor("t", undefined), "t");
});

test("an imported NOSPACE alarm is cleared if there is free space", {
  timeout: 60_000,
}, async (t) => {
  const folder = tempDir();
  const source = join(folder, "full.db");
  const alarm = [7, 8].map((member): Row => [Uint8Array.of(0x08, member, 0x10, 1), ""]);
  writeWithSum(source, etcdFileOf({ key: [], alarm }));

  await using moved = await moveFrom([source]);
  using client = new UserSession(moved.endpoints[0] ?? "");
  while ((await client.call("Maintenance/Alarm")).alarms !== undefined) t.signal.throwIfAborted();
  await client.put("a");
});

test("every reader rejects a snapshot whose checksum is truncated, wrong or not at the end", async () => {
  const folder = tempDir();
  const source = join(folder, "snapshot.db");
  const dataDir = join(folder, "data");
  const options = { source, dataDir, name: "m1", members, token: "t" };
  writeWithSum(source, etcdFileOf({ key: [[revisionOf(5), ""]] }));
  const intact = readFileSync(source);
  const database = intact.subarray(0, -32);
  const reason = /truncated or has trailing data|expected sha256|missing hash/;

  for (const damaged of [
    intact.subarray(0, -1),
    intact.subarray(0, -31),
    Buffer.concat([intact, Buffer.from("\n")]),
    Buffer.concat([database, Buffer.alloc(32)]),
  ]) {
    writeFileSync(source, damaged);
    await assert.rejects(importEtcd(options), reason);
    for (const command of [
      ["snapshot", "restore", "--data-dir", dataDir],
      ["snapshot", "status"],
      ["hashkv"],
    ]) {
      const { code, stderr } = await ownCtl({ tool: "quorlet", args: [...command, source] });
      assert.match(stderr, reason);
      assert.equal(code, 1);
    }
    assert.equal(existsSync(dataDir), false);
  }

  // Without any checksum, the file cannot be distinguished from a copy of etcd's database.
  writeFileSync(source, database);
  const lines: string[] = [];
  assert.equal(await importEtcd({ ...options, onStatus: (line) => lines.push(line) }), 5);
  assert.match(lines.join(), /has no checksum/);
});

// defrag --data-dir on a member that runs, is stopped, or is damaged.

import assert from "node:assert/strict";
import { chownSync, existsSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { MemberProcess } from "../../bench/harness/memberProcess.ts";
import { freePorts } from "../../bench/harness/ports.ts";
import { stateDirectory } from "../../src/storage/directory/dataDir.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import { engines } from "../storage/lmdb/storeFixture.ts";
import { UserSession } from "./movedCluster.ts";

for (const engine of engines) {
  test(`a store of ${engine} shrinks and keeps its content and owner`, async () => {
    await using server = await new MemberProcess({
      flags: [`--store-engine=${engine}`],
      peerUrl: `http://127.0.0.1:${await freePorts(1)}`,
    }).run();
    const { dataDir } = server;
    const defrag = async (directory = dataDir): Promise<string> => {
      const args = ["defrag", "--data-dir", directory];
      const { code, stdout, stderr } = await ownCtl({ tool: "quorlet", args });
      assert.equal(stdout, "");
      return `${code} ${stderr}`;
    };
    const root = stateDirectory(dataDir);
    const member = readdirSync(root).find((name) => name.startsWith("member-")) ?? "";
    const file = join(root, member, "store/data.mdb");

    using before = new UserSession(server.endpoint);
    for (let i = 0; i < 8; i++) await before.put("a", { value: Buffer.alloc(500_000, i) });
    // The first compaction waits until the rows are in the store.
    for (const revision of [2, 9]) await before.call("KV/Compact", { revision, physical: true });
    await before.put("last");
    const { hash } = await before.call("Maintenance/HashKV");

    assert.match(await defrag(), /^1 .*Failed to defragment etcd data\[.*is in use by/);
    await server.kill();

    if (process.getuid?.() === 0) chownSync(dirname(file), 10001, 10001);
    const { size } = statSync(file);
    assert.match(await defrag(), /^0 defragmented m1: from /);
    assert.ok(statSync(file).size < size / 4);
    assert.equal(statSync(file).uid, statSync(dirname(file)).uid);

    using after = new UserSession((await server.run()).endpoint);
    await after.call("KV/Range", { key: Buffer.from("last") });
    assert.equal((await after.call("Maintenance/HashKV")).hash, hash);
    await server.kill();

    const damaged = readFileSync(file).fill(9, 300_000, 300_100);
    writeFileSync(file, damaged);
    assert.match(await defrag(), /^1 .*data\.mdb is damaged/);
    assert.ok(readFileSync(file).equals(damaged));

    assert.match(await defrag(`${dataDir}.none`), /^1 .*it contains no member data/);
    assert.ok(!existsSync(`${dataDir}.none`));
  });
}

// Three members that began with the snapshot of a real etcd, beside an etcd that began with it as
// well.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { initialClusterFlag } from "../../bench/harness/memberProcess.ts";
import { ProcessCluster } from "../../bench/harness/processCluster.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import { etcdctl, findEtcdctls, noEtcdctlReason } from "../support/clients/etcdctl.ts";
import { serverEntry } from "../support/paths.ts";
import { base64, dumpState, everything, fill, Gateway } from "../support/sampleState.ts";
import { scaled } from "../support/scale.ts";
import { Etcd, findCurrentEtcds } from "../support/servers/etcd.ts";
import { onEngines } from "../support/servers/onEngines.ts";
import { retryTransient } from "../support/turns.ts";

const client = findEtcdctls().at(0);
const noClient = client === undefined && noEtcdctlReason;

const run = promisify(execFile);
const keyCount = scaled(2_000);
const keysPerTxn = 100;

async function save(endpoint: string, file: string): Promise<void> {
  assert.ok(client);
  const args = ["snapshot", "save", file];
  const { code, stderr } = await etcdctl({ binary: client, endpoints: [endpoint], args });
  assert.equal(code, 0, stderr);
}

for (const { name, binary: etcd, skip } of findCurrentEtcds()) {
  test(`a new cluster restored from a snapshot of etcd ${name} continues with its data`, {
    skip: skip || noClient,
  }, async (t) => {
    assert.ok(etcd);
    await using processes = await ProcessCluster.unstarted({ member: onEngines() });
    const file = join(processes.folder, "snapshot.db");
    await using source = await Etcd.start({ binary: etcd });
    const before = new Gateway(source.endpoints[0] ?? "");
    t.after(() => before.close());

    for (let from = 0; from < keyCount; from += keysPerTxn) {
      const success = Array.from({ length: keysPerTxn }, (_, i) => {
        return { request_put: { key: base64(`a/${from + i}`), value: base64(`${from}`) } };
      });
      await before.request("/v3/kv/txn", { success });
    }
    const filled = await fill(before);
    await save(source.endpoints[0] ?? "", file);

    for (const { identityFlags } of processes.members) {
      // The command as it is installed: it is bundled apart from servers.
      const flags = [...identityFlags, initialClusterFlag(processes.members)];
      await run(process.execPath, [serverEntry, "utl", "snapshot", "restore", file, ...flags]);
    }
    await processes.restart();

    await using theirs = await Etcd.start({ binary: etcd, snapshot: file });
    const other = new Gateway(theirs.endpoints[0] ?? "");
    t.after(() => other.close());
    // Unlike etcd, the new cluster clears the NOSPACE alarms, because it has space.
    const wanted = (await dumpState(other, filled)).map((line) =>
      line.replace(/^alarms .*/, "alarms "),
    );
    const members = processes.endpoints.map((endpoint) => new Gateway(endpoint));
    t.after(() => {
      for (const member of members) member.close();
    });

    for (const member of members) {
      await retryTransient(async () => {
        assert.equal((await member.request("/v3/maintenance/alarm", {})).alarms, undefined);
      }, "the alarms are cleared");
      assert.deepEqual(await dumpState(member, filled), wanted);
    }

    // The last write of each side, and what follows from it, is the same too.
    const [first] = members;
    assert.ok(first);
    for (const side of [first, other]) {
      for (const memberID of ["7", "18446744073709551615"]) {
        const alarm = { action: "DEACTIVATE", alarm: "NOSPACE", memberID };
        await side.request("/v3/maintenance/alarm", alarm);
      }
      assert.equal(await side.put("a/1", "anew"), filled.revision + 1);
    }
    const count = { ...everything, count_only: true };
    const { count: total } = await other.request("/v3/kv/range", count);
    assert.equal((await first.request("/v3/kv/range", count)).count, total);

    // No log reaches back to the restored state, so a further member gets a snapshot.
    const added = await processes.plan();
    await first.request("/v3/cluster/member/add", { peerURLs: [added.peerUrl] });
    const late = new Gateway((await added.run()).endpoint);
    t.after(() => late.close());
    const caughtUp = await retryTransient(
      () => late.request("/v3/kv/range", count),
      "the snapshot is installed",
    );
    assert.equal(caughtUp.count, total);

    // And back: etcd finds the same content in what came from it.
    const copy = join(processes.folder, "back.db");
    await save(added.endpoint, copy);
    await using again = await Etcd.start({ binary: etcd, snapshot: copy });

    const { revision } = filled;
    const hashed = await hashOf(source, revision);
    assert.deepEqual(await hashOf(again, revision), hashed);
    for (const one of [file, copy]) {
      const { stdout } = await ownCtl({ args: ["hashkv", one, "--rev", `${revision}`] });
      assert.equal(stdout, `${hashed.hash}, ${revision}, ${hashed.compacted}\n`);
    }
  });
}

interface KeysHash {
  readonly hash: number;
  readonly compacted: number;
}

async function hashOf({ endpoints }: ProcessCluster, revision: number): Promise<KeysHash> {
  assert.ok(client);
  const args = ["endpoint", "hashkv", "--rev", `${revision}`, "-w", "json"];
  const { stdout, stderr } = await etcdctl({ binary: client, endpoints, args });
  const [{ HashKV }] = JSON.parse(stdout || assert.fail(stderr));
  return { hash: HashKV.hash, compacted: HashKV.compact_revision };
}

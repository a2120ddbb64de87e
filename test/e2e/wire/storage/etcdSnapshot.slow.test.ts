// `etcdctl snapshot save` from our members: etcd's own tools take the file, and a real etcd that
// begins with it holds what we hold.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { initialClusterFlag } from "../../../../bench/harness/memberProcess.ts";
import { ProcessCluster } from "../../../../bench/harness/processCluster.ts";
import { tempDir } from "../../../../bench/harness/tempDir.ts";
import { Cluster } from "../../../../src/quorlet.ts";
import { UserSession } from "../../../restore/movedCluster.ts";
import { readBolt, statusOf } from "../../../support/boltReader.ts";
import { etcdctl, findEtcdctls, noEtcdctlReason } from "../../../support/clients/etcdctl.ts";
import { makeUsers, User } from "../../../support/clients/user.ts";
import { WireClient } from "../../../support/clients/wireClient.ts";
import { serverEntry } from "../../../support/paths.ts";
import { base64, dumpState, fill, Gateway } from "../../../support/sampleState.ts";
import { Etcd, etcdutlOf, findCurrentEtcds } from "../../../support/servers/etcd.ts";
import { onEngines } from "../../../support/servers/onEngines.ts";
import { retryTransient } from "../../../support/turns.ts";

const releases = findCurrentEtcds();
const client = findEtcdctls().at(0);
const noClient = client === undefined && noEtcdctlReason;
const run = promisify(execFile);
const sha256Bytes = 32;

async function saved(endpoint: string, file: string): Promise<Buffer> {
  assert.ok(client);
  const args = ["snapshot", "save", file];
  const { code, stderr } = await etcdctl({ binary: client, endpoints: [endpoint], args });
  assert.equal(code, 0, stderr);
  const bytes = readFileSync(file);
  const state = bytes.subarray(0, -sha256Bytes);
  assert.ok(createHash("sha256").update(state).digest().equals(bytes.subarray(-sha256Bytes)));
  return state;
}

for (const { name, binary: etcd, skip } of releases) {
  test(`the tools of etcd ${name} accept a snapshot, and etcd starts from it`, {
    skip: skip || noClient,
  }, async (t) => {
    assert.ok(etcd);
    const folder = tempDir();
    await using cluster = await Cluster.start({ members: 1, dataDir: join(folder, "ours") });
    const ours = new Gateway(cluster.member(0).endpoint);
    t.after(() => ours.close());
    const filled = await fill(ours);
    const file = join(folder, "snapshot.db");
    const state = readBolt(await saved(cluster.member(0).endpoint, file));

    const { stdout } = await run(etcdutlOf(etcd), ["snapshot", "status", file, "-w", "json"]);
    const status = JSON.parse(stdout);
    const { hash, totalKey } = statusOf(state);
    assert.deepEqual([status.hash, status.revision], [hash, filled.revision]);
    // Later releases count the current keys instead of all rows.
    if (name === "3.5") assert.equal(status.totalKey, totalKey);

    await using restored = await Etcd.start({ binary: etcd, snapshot: file });
    const theirs = new Gateway(restored.endpoints[0] ?? "");
    t.after(() => theirs.close());
    assert.deepEqual(await dumpState(theirs, filled), await dumpState(ours, filled));

    // Key versions continue too.
    for (const side of [ours, theirs]) {
      for (const memberID of ["7", "18446744073709551615"]) {
        const alarm = { action: "DEACTIVATE", alarm: "NOSPACE", memberID };
        assert.equal((await side.request("/v3/maintenance/alarm", alarm)).alarms?.length, 1);
      }
      await side.put("k2", "anew");
    }

    const query = { key: base64("k2") };
    const [mine, yours] = await Promise.all(
      [ours, theirs].map(async (side) => (await side.request("/v3/kv/range", query)).kvs),
    );
    assert.deepEqual(yours, mine);

    const learner = await cluster.addMember({ learner: true });
    const atLearner = new Gateway(learner.endpoint);
    t.after(() => atLearner.close());
    await retryTransient(async () => {
      const read = { ...query, serializable: true };
      const { header } = await atLearner.request("/v3/kv/range", read);
      assert.equal(Number(header.revision), filled.revision + 1);
      assert.match(
        JSON.stringify(await atLearner.request("/v3/maintenance/status", {})),
        /"isLearner":true/,
      );
    }, "the learner has it all");

    const { buckets } = readBolt(await saved(learner.endpoint, join(folder, "learner.db")));
    assert.equal(buckets.get("key")?.length, (state.buckets.get("key")?.length ?? 0) + 1);
    assert.match(`${buckets.get("meta")?.[0]?.value}`, /^\{"voters":\[\d+\],"learners":\[\d+\],/);

    for (let i = 0; i < 6; i++) await ours.beginSnapshot();
    await retryTransient(async () => {
      assert.equal(await ours.openReadTransactions(), 0);
    }, "callers that left hold no state");
  });
}

for (const { name, binary: etcd, skip } of releases) {
  test(`a snapshot restored by etcd ${name} keeps users, roles and the auth setting`, {
    skip: skip || noClient,
  }, async () => {
    assert.ok(etcd && client);
    const folder = tempDir();
    await using cluster = await Cluster.start({ members: 1, auth: { bcryptCost: 4 } });
    const wire = new WireClient(cluster.endpoints[0] ?? "");
    await makeUsers(wire);

    const snapshot = join(folder, "snapshot");
    const save = ["--user", "root:root", "snapshot", "save", snapshot];
    const saved = await etcdctl({ binary: client, endpoints: cluster.endpoints, args: save });
    assert.equal(saved.code, 0, saved.stderr);

    await using real = await Etcd.start({ binary: etcd, snapshot });
    const copy = new WireClient(real.endpoints[0] ?? "");
    const questions: readonly (readonly [string, string, object])[] = [
      ["UserList", "AuthUserListRequest", {}],
      ["UserGet", "AuthUserGetRequest", { name: "ann" }],
      ["RoleGet", "AuthRoleGetRequest", { role: "r" }],
      ["AuthStatus", "AuthStatusRequest", {}],
    ];

    const output: string[] = [];
    for (const server of [wire, copy]) {
      const root = await new User(server).logIn("root");
      const ann = await new User(server).logIn("ann");
      const responses = [await ann.put("a"), await ann.put("secret")];
      for (const [method, type, fields] of questions) {
        const { header, ...response } = await root.requestOk(`Auth/${method}`, type, fields);
        responses.push(JSON.stringify(response));
      }
      output.push(responses.join("\n"));
      server.close();
    }

    assert.equal(output[1], output[0]);
    assert.match(output[0] ?? "", /^ok\n7 etcdserver: permission denied\n.*ann/);
    rmSync(folder, { recursive: true });
  });
}

for (const { name, binary: etcd, skip } of releases) {
  test(`etcd ${name} finds a raised revision in a snapshot`, {
    skip: skip || noClient,
  }, async () => {
    assert.ok(etcd);
    const folder = tempDir();
    const [before, after] = [join(folder, "before.db"), join(folder, "after.db")];
    await using source = await Cluster.start({ members: 1 });
    using writer = new UserSession(source.member(0).endpoint);
    await writer.put("a");
    await saved(source.member(0).endpoint, before);

    await using processes = await ProcessCluster.unstarted({ members: 1, member: onEngines() });
    const flags = processes.members.flatMap(({ identityFlags }) => identityFlags);
    const bump = [
      "--bump-revision=1000",
      "--mark-compacted",
      initialClusterFlag(processes.members),
    ];
    await run(process.execPath, [
      serverEntry,
      "utl",
      "snapshot",
      "restore",
      before,
      ...flags,
      ...bump,
    ]);
    await processes.restart();
    const [endpoint = ""] = processes.endpoints;
    await saved(endpoint, after);

    const { stdout } = await run(etcdutlOf(etcd), ["snapshot", "status", after, "-w", "json"]);
    assert.equal(JSON.parse(stdout).revision, 1002);

    await using restored = await Etcd.start({ binary: etcd, snapshot: after });
    const states: unknown[] = [];
    for (const address of [endpoint, ...restored.endpoints]) {
      using session = new UserSession(address);
      await session.put("b");
      await session.call("KV/Compact", { revision: 1003, physical: true });
      const { kvs } = await session.call("KV/Range", {
        key: Buffer.of(0),
        range_end: Buffer.of(0),
      });
      const { hash } = await session.call("Maintenance/HashKV");
      states.push({ kvs, hash });
    }
    assert.deepEqual(states[1], states[0]);
  });
}

// What `autojoin` does with a volume that is a copy, a restore, or left from another cluster.
import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { MemberId } from "../../src/base/brand.ts";
import { markSecured } from "../../src/cluster/securedDirectory.ts";
import { reporter } from "../../src/launch/output/reporter.ts";
import { readGroup } from "../../src/launch/setup/groupFlags.ts";
import { autojoinRecovery } from "../../src/launch/setup/recoveryRequest.ts";
import { runSetup } from "../../src/launch/setup/run.ts";
import { parseSetupLine } from "../../src/launch/setup/setupLine.ts";
import type { Json } from "../../src/pki/protocol.ts";
import { type Container, nextStep } from "../../src/setup/autojoin/nextStep.ts";
import { Resizer } from "../../src/setup/autojoin/resizer.ts";
import { LocalMember } from "../../src/setup/localMember.ts";
import { writeMarker } from "../../src/storage/directory/markerFile.ts";

type Volume = "empty" | "restored" | "member";

const url = "https://m0:2380";

/** Member 0 of three. Its data has the cluster ID c1 and, once it has served, the history a1. */
async function container(volume: Volume, others: Json = { isEmpty: true }): Promise<Container> {
  const words = ["--hosts=m{}", "--advertise=m0", "--size=3", `--shared-dir=${tempDir()}`];
  const group = readGroup(parseSetupLine("autojoin", words, {}).settings);
  group.platform.size = async () => 3;
  group.coordination.ask = async () => others;

  const local = new LocalMember(tempDir());
  mkdirSync(local.pki.path);
  if (volume !== "empty") {
    const config = { flags: { name: "m0" }, tlsSans: [], certTtlMs: 1 };
    await local.update({
      config,
      localUrl: url,
      peerUrls: [url],
      hasServed: true,
      historyId: "a1",
    });
    const self = { name: "m0", id: MemberId(1n) };
    const marker = { clusterId: 0xc1n, members: [self], peers: [{ ...self, peerUrls: [url] }] };
    await writeMarker(local.dataDir, marker, true);
  }
  if (volume === "member") await markSecured(local.dataDir);

  return { local, group, recovery: undefined, reporter };
}

test("a member restarts unless the platform records another cluster or history", async () => {
  const one = await container("member");

  for (const text of [undefined, "", "true", "cluster c1", "cluster c1 with history a1"]) {
    await one.group.platform.write("created", text);
    assert.deepEqual(await nextStep(one), { kind: "restart" });
  }

  for (const text of ["cluster c2", "cluster c1 with history a2"]) {
    await one.group.platform.write("created", text);
    await assert.rejects(nextStep(one), /belongs to another cluster.*snapshot save.*delete/);
  }

  one.group.platform.read = () => Promise.reject(new Error("the API is down"));
  assert.deepEqual(await nextStep(one), { kind: "restart" });
});

test("a restored volume starts only when all other containers are empty", async () => {
  for (const state of [{ isEmpty: false }, { isEmpty: false, clusterId: "c1" }]) {
    await assert.rejects(
      nextStep(await container("restored", state)),
      /m1, m2 still have data.*snapshot save.*delete/,
    );
  }

  const one = await container("restored");
  await one.group.platform.write("created", "cluster c2");
  assert.deepEqual(await nextStep(one), { kind: "create" });

  one.group.coordination.ask = () => Promise.reject(new Error("no response"));
  await assert.rejects(nextStep(one), /all members must respond/);
});

test("a creation that was interrupted after it was recorded continues", async () => {
  const one = await container("empty");
  await one.group.platform.write("created", "cluster c1");
  await assert.rejects(nextStep(one), /a cluster existed here/);

  await one.local.update({ firstStart: { clusterId: "c1" } });
  assert.deepEqual(await nextStep(one), { kind: "create" });
});

test("a running member completes the record, and stops if it names another history", async (t) => {
  const kill = t.mock.method(process, "kill", () => true);
  const { local, group } = await container("member");
  const check = (historyId: string): Promise<void> => {
    local.request = async () => ({ clusterId: "c1", historyId, members: [] });
    return new Resizer({ local, group, recovery: undefined, reporter }).check();
  };

  await group.platform.write("created", "true");
  await check("a1");
  assert.equal(await group.platform.read("created"), "cluster c1 with history a1");

  // As after --force-new-cluster on this volume.
  await check("a2");
  assert.equal(await group.platform.read("created"), "cluster c1 with history a2");
  assert.equal(kill.mock.callCount(), 0);

  await group.platform.write("created", "cluster c1 with history a3");
  await assert.rejects(check("a2"), /belongs to another cluster/);
  assert.equal(kill.mock.callCount(), 1);
});

test("recovery flags that a working cluster has seen apply again only after their removal", async () => {
  const line = parseSetupLine("autojoin", ["--to-time="], {});
  const variables = { QUORLET_FROM_BACKUP: "s3://b/p", QUORLET_TO_TIME: "2026-01-02T03:04:05Z" };
  assert.equal(autojoinRecovery(line, { ...variables, QUORLET_FROM_BACKUP: "" }), undefined);
  assert.throws(
    () => autojoinRecovery(line, { ...variables, QUORLET_TO_TIME: "1h" }),
    /with a zone/,
  );

  const recovery = autojoinRecovery(line, variables);
  const { local, group } = await container("member");
  local.request = async () => ({ clusterId: "c1", historyId: "a1", members: [] });
  const afterLoss = { local: (await container("empty")).local, group, recovery, reporter };

  await new Resizer({ local, group, recovery, reporter }).check();
  await assert.rejects(nextStep(afterLoss), /has been used/);

  await new Resizer({ local, group, recovery: undefined, reporter }).check();
  assert.deepEqual(await nextStep(afterLoss), { kind: "create" });
});

test("a volume does not start under another host or port, unless --move-from names its own", async () => {
  const { local } = await container("member");
  const secretFile = join(tempDir(), "secret");
  writeFileSync(secretFile, "a".repeat(32));
  const common = [`--data-dir=${local.dataDir}`, "--statefulset=s", `--secret-file=${secretFile}`];

  for (const line of [
    "--hosts=n{} --advertise=n0",
    "--hosts=m{} --advertise=m1",
    "--hosts=m{} --advertise=m0 --peer-port=2390",
    "--hosts=n{} --advertise=n0 --move-from=other{}",
  ]) {
    await assert.rejects(
      runSetup("autojoin", [...common, ...line.split(" ")]),
      /pass --move-from m0:2380/,
    );
  }

  assert.deepEqual((await local.record()).peerUrls, [url]);
});

// The remaining time of a lease, on the way from etcd and back to it.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import fs from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { LeaseId } from "../../src/base/brand.ts";
import { convertEtcd } from "../../src/restore/convertEtcd.ts";
import { importEtcdutlOutput } from "../../src/restore/etcdutlOutput.ts";
import { importEtcd } from "../../src/restore/fromEtcd.ts";
import { Lessor } from "../../src/state/lease/lessor.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import { Etcd, etcdutlOf, findCurrentEtcds } from "../support/servers/etcd.ts";
import { etcdFileOf, writeWithSum } from "./etcdFileOf.ts";
import { MixedCluster } from "./mixedCluster.ts";
import { moveFrom, UserSession } from "./movedCluster.ts";
import { readStore } from "./readStore.ts";

const ID = 7;
const ttlSec = 4_000;
const checkpointSec = 120;
/** The lease with its checkpoint, as etcd and earlier releases of Quorlet write it. */
const checkpointedRow = Buffer.from("080710a01f1878", "hex");

/** @returns the remaining seconds that the store records, or 0 for none. */
const readCheckpoint = (dataDir: string): Promise<number | undefined> =>
  readStore(dataDir, (engine) => Lessor.load(engine).get(LeaseId(BigInt(ID)))?.remainingSec);

async function importCheckpoint(source: string): Promise<number | undefined> {
  const dataDir = tempDir();
  const members = [{ name: "m", peerUrls: ["http://127.0.0.1:1"] }];
  await importEtcd({ source, dataDir, name: "m", members, token: "t" });
  return readCheckpoint(dataDir);
}

async function save(endpoint: string): Promise<string> {
  const file = join(tempDir(), "snapshot.db");
  const args = [`--endpoints=${endpoint}`, "snapshot", "save", file];
  const { code, stderr } = await ownCtl({ args });
  assert.equal(code, 0, stderr);
  return file;
}

async function renew(endpoint: string): Promise<void> {
  const { stdout } = await ownCtl({
    args: [`--endpoints=${endpoint}`, "lease", "keep-alive", "--once", `${ID}`],
  });
  assert.match(stdout, new RegExp(`TTL\\(${ttlSec}\\)`));
}

let ownSnapshot: Promise<string> | undefined;

/** Saves a snapshot of a member that has restored the checkpoint from a file of the earlier form. */
async function saveOwnSnapshot(): Promise<string> {
  const earlier = join(tempDir(), "earlier.db");
  const key = Buffer.of(0, 0, 0, 0, 0, 0, 0, ID);
  writeWithSum(earlier, etcdFileOf({ key: [], lease: [[key, checkpointedRow]] }));

  await using members = await moveFrom([earlier]);
  return await save(members.endpoints[0] ?? "");
}

test("an import keeps the remaining time from a snapshot of Quorlet", async () => {
  ownSnapshot ??= saveOwnSnapshot();
  assert.equal(await importCheckpoint(await ownSnapshot), checkpointSec);
});

for (const { name, binary, skip } of findCurrentEtcds()) {
  test(`after a return to etcd ${name}, a renewal grants the full TTL`, { skip }, async () => {
    assert.ok(binary);
    ownSnapshot ??= saveOwnSnapshot();
    await using etcd = await Etcd.start({ binary, snapshot: await ownSnapshot });
    const [endpoint = ""] = etcd.endpoints;
    using client = new UserSession(endpoint);

    await renew(endpoint);
    const { TTL } = await client.call("Lease/LeaseTimeToLive", { ID });
    assert.ok(Number(TTL) > checkpointSec, `${TTL}`);

    // etcd still has Quorlet's row, whose remaining time is outdated now.
    const file = await save(endpoint);
    const restored = join(tempDir(), "data");
    const args = ["snapshot", "restore", file, `--data-dir=${restored}`];
    execFileSync(etcdutlOf(binary), args, { stdio: "pipe" });
    await importEtcdutlOutput({ dataDir: restored });
    assert.equal((await importCheckpoint(file)) || ttlSec, ttlSec);
    assert.equal((await readCheckpoint(restored)) || ttlSec, ttlSec);
  });

  test(`a renewal that is only in the log of etcd ${name} is replayed`, { skip }, async () => {
    assert.ok(binary);
    const flags =
      name === "3.5"
        ? [
            "--experimental-enable-lease-checkpoint",
            "--experimental-enable-lease-checkpoint-persist",
          ]
        : ["--feature-gates=LeaseCheckpoint=true,LeaseCheckpointPersist=true"];
    await using cluster = await MixedCluster.start({
      etcd: binary.path,
      voters: 1,
      flags: () => flags,
    });
    const [host] = cluster.hosts;
    assert.ok(host);
    const database = join(host.dataDir, "member/snap/db");
    if (name !== "3.5") await host.waitForSchema(`${name}.0`);

    // etcd's first checkpoint takes five minutes, so it replaces a row of the same length instead.
    await host.call("Lease/LeaseGrant", { ID, TTL: 2 ** 21 });
    await host.call("Lease/LeaseGrant", { ID: ID + 1, TTL: ttlSec });
    await host.stop();
    const granted = Buffer.from("08071080808001", "hex").toString("latin1");
    const text = fs.readFileSync(database, "latin1");
    const early = Buffer.from(
      text.replaceAll(granted, checkpointedRow.toString("latin1")),
      "latin1",
    );
    fs.writeFileSync(database, early);
    assert.equal(await importCheckpoint(host.dataDir), checkpointSec);

    host.start("etcd");
    await host.call("KV/Range", { key: Buffer.of(1) });
    await renew(host.endpoint);
    await host.child.kill9();
    fs.writeFileSync(database, early);

    assert.equal(await importCheckpoint(host.dataDir), 0);
    await convertEtcd(host);

    // Before 3.6, another member may have a checkpoint that this one lacks.
    const other = await readStore(host.dataDir, (engine) =>
      Lessor.load(engine).get(LeaseId(BigInt(ID + 1))),
    );
    assert.equal(other?.remainingSec, name === "3.5" ? ttlSec : 0);

    // The renewal may be among the entries that are not known to be committed.
    host.start("quorlet");
    const { TTL } = await host.call("Lease/LeaseTimeToLive", { ID });
    assert.ok(Number(TTL) > 2 * checkpointSec, `${TTL}`);
  });
}

// A backup that is far behind its cluster. With an idle interval of 5 s, the limit is 15 s.
import assert from "node:assert/strict";
import { test } from "node:test";
import { openArchive } from "../../src/backup/archive.ts";
import { requireCurrent } from "../../src/backup/lag.ts";
import { Source } from "../../src/backup/source.ts";
import { errNoSpace } from "../../src/base/errors.ts";
import { reset, start } from "./recordingSupport.ts";
import { SteppedBackup } from "./steppedBackup.ts";

async function compare({ cluster, destination, runtime }: SteppedBackup): Promise<void> {
  const head = await new Source(cluster, runtime, runtime.wallMs).head();
  requireCurrent((await openArchive(destination)).manifest, head);
}

test("a backup that cannot store a change is far behind until its destination works again", async () => {
  const backup = await start();
  backup.destination.fails = () => true;
  await backup.record("b=1");
  await backup.pass(10);
  assert.equal(backup.cluster.lagSignals.size, 0);
  await compare(backup);

  await backup.pass(10);
  assert.equal(backup.cluster.lagSignals.size, 1);
  await assert.rejects(compare(backup), /ends with revision 2 at .* the cluster has revision 3/);

  backup.destination.fails = () => false;
  await backup.pass(3);
  assert.equal(backup.cluster.lagSignals.size, 0);
  await compare(backup);
});

test("the backup of an idle cluster is not behind, even if it stores nothing", async () => {
  const backup = await start();
  backup.destination.fails = () => true;
  await backup.pass(30);

  assert.equal(backup.cluster.lagSignals.size, 0);
  await compare(backup);
});

test("a stopped backup is far behind once the cluster has changed", async () => {
  const backup = await start();
  await backup.stop();
  await backup.pass(30);
  await compare(backup);

  backup.cluster.write("b=1");
  await assert.rejects(compare(backup), /the backup is behind the cluster/);
});

test("a backup of another history is behind, although it is recent", async () => {
  const backup = await start();
  await backup.stop();
  await reset(backup, "z=1");

  await assert.rejects(compare(backup), /history ID h, but the endpoints have .* history ID h\+/);
});

test("a first snapshot that keeps failing counts as a lag, and a stop ends the report", async () => {
  const backup = new SteppedBackup();
  backup.destination.fails = (step, name) => step === "create" && name.startsWith("snapshot");
  await backup.start();
  await backup.pass(10);
  assert.equal(backup.cluster.lagSignals.size, 0);

  await backup.pass(10);
  assert.equal(backup.cluster.lagSignals.size, 1);

  await backup.stop();
  assert.equal(backup.cluster.lagSignals.size, 0);
});

test("a first snapshot that takes long is no lag", async () => {
  const backup = new SteppedBackup();
  const { signal } = new AbortController();
  backup.destination.fails = async (step, name) => {
    if (step === "create" && name.startsWith("snapshot")) {
      await backup.runtime.pause(60_000, signal);
    }
    return false;
  };
  await backup.start();

  for (let i = 0; i < 4; i++) {
    await backup.record(`b=${i}`);
    await backup.pass(9);
    assert.equal(backup.cluster.lagSignals.size, 0);
    await compare(backup);
  }
  assert.equal(await backup.outline(), "..6");
});

test("a backup keeps a lease for doctor, and works without it", async () => {
  const backup = new SteppedBackup();
  const { cluster } = backup;
  cluster.grantError = errNoSpace;
  await backup.start();
  await backup.record("b=1", "c=1");
  assert.equal(await backup.outline(), "2..4");
  assert.doesNotMatch(backup.log, /failed/);

  cluster.grantError = undefined;
  await backup.pass(130);
  assert.deepEqual(cluster.leaseRequests, ["grant", "grant"]);

  await backup.stop();
  await (await backup.start()).pass(3);
  assert.deepEqual(cluster.leaseRequests, ["grant", "grant", "renewal"]);
});

test("a backup grants no lease in a restored cluster before a client has written", async () => {
  const backup = new SteppedBackup();
  const { cluster } = backup;
  cluster.isInUse = false;
  await backup.start();
  await backup.pass(130);
  assert.deepEqual(cluster.leaseRequests, []);

  cluster.isInUse = true;
  await backup.pass(2);
  assert.deepEqual(cluster.leaseRequests, ["grant"]);
});

// How verify, a restore and a running backup treat missing or damaged files.
import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeFile, encodeFile, segmentName } from "../../src/backup/format.ts";
import { reset, start, twoSnapshots } from "./recordingSupport.ts";

test("verify names each missing or damaged file, and the last revision before it", async () => {
  const backup = await twoSnapshots();
  const { files } = backup.destination;
  // Four segments, then two snapshots.
  const revisions = [2, 3, 4, 5, undefined, 4];

  for (const [at, name] of backup.destination.names("s").entries()) {
    const intact = files.get(name) ?? assert.fail();
    const last = revisions[at] ? `The last .* revision ${revisions[at]} ` : "No earlier";
    const message = new RegExp(`^${name} is .*\n${last}.*$`);

    files.delete(name);
    await assert.rejects(backup.verify(), { message });

    // In a snapshot, this byte is part of a time that gzip does not check.
    files.set(name, Buffer.from(intact).fill(7, 4, 5));
    await assert.rejects(backup.verify(), { message });

    if (at === 2 || at === 3) await assert.rejects(backup.restore(), { message });
    else assert.equal((await backup.restore()).revision, 6);
    files.set(name, intact);
  }
});

test("verify checks the files of earlier periods", async () => {
  const backup = await start();
  await backup.record("b=1");
  await reset(backup, "c=1");
  assert.equal(await backup.outline(), "2..3 held 3 | 2..2");

  backup.destination.files.delete(segmentName(1, 1));
  await assert.rejects(backup.verify(), new RegExp(`${segmentName(1, 1)} is missing`));
});

test("a backup without its manifests is not taken for an empty destination", async () => {
  const backup = await twoSnapshots();
  const { destination } = backup;
  for (const name of destination.names("manifest")) destination.files.delete(name);
  const files = new Map(destination.files);

  await backup.start();
  await assert.rejects(backup.stop(), /contains backup files, but its manifest.* are missing/);
  assert.deepEqual(destination.files, files);
});

test("a backup whose newest manifest is damaged is continued", async () => {
  const backup = await twoSnapshots();
  const { destination } = backup;
  destination.files.set(destination.names("manifest").at(-1) ?? "", Buffer.of(1));

  await (await backup.start()).pass(30);
  await backup.record("e=1");
  await backup.stop();
  assert.equal((await backup.verify()).revision, 7);
});

test("an intact segment of another backup, period or revision is rejected", async () => {
  const backup = await twoSnapshots();
  const { files } = backup.destination;
  const name = segmentName(1, 2);
  const { header, body } = decodeFile<object>(name, files.get(name) ?? assert.fail());

  for (const [change, error] of [
    [{ backupId: "other" }, /belongs to another backup/],
    [{ period: 2 }, /has the contents of/],
    [{ firstRevision: 5 }, /lacks revision 4/],
    [{ format: 3 }, /format version 3/],
  ] as const) {
    files.set(name, Buffer.concat(encodeFile({ ...header, ...change }, [body])));
    await assert.rejects(backup.verify(), error);
  }
});

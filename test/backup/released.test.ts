// Backups that released builds wrote can be restored and continued.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { ProcessCluster } from "../../bench/harness/processCluster.ts";
import { withInferredHolds } from "../../src/backup/holds.ts";
import { connect } from "../../src/quorlet.ts";
import { projectRoot } from "../support/paths.ts";
import { quorlet, servedKeys, TestBackup } from "./support.ts";
import { startRunner, withIds } from "./testRunner.ts";

const releases = join(projectRoot, "test/e2e/wire/released");
const release = join(releases, "6301f553");

function expectedKeys(revision: number, folder = release): string[] {
  const file = join(folder, `backup-${revision}.expected`);
  const pairs: Record<string, string>[] = JSON.parse(readFileSync(file, "utf8"));
  const text = (base64 = ""): string => Buffer.from(base64, "base64").toString("latin1");
  return pairs
    .map(
      (pair) =>
        `${text(pair.key)}=${text(pair.value)} ${pair.create_revision} ${pair.mod_revision} ${pair.version} 0`,
    )
    .sort();
}

test("a backup of 0.4.1 is restored, verified and continued in the same period", async (t) => {
  const backup = new TestBackup();
  const archive = join(release, "backup.tgz");
  execFileSync("tar", ["-xzf", archive, "--strip-components=1", "-C", backup.directory]);

  assert.equal((await backup.command("verify")).code, 0);
  const checkRevisions = async (): Promise<void> => {
    for (const revision of [13, 24]) {
      assert.deepEqual(
        await backup.restoredKeys(`--to-revision=${revision}`),
        expectedKeys(revision),
      );
    }
  };
  await checkRevisions();

  const [period = assert.fail()] = await backup.periods();
  await backup.restoredKeys();
  await using cluster = await ProcessCluster.start({
    members: 1,
    prepare: (flags) => quorlet("snapshot", "restore", backup.out, "--bump-revision=0", ...flags),
  });
  const client = connect(cluster.endpoints);
  t.after(() => client.close());

  const channel = withIds(() => ({ clusterId: BigInt(`0x${period.clusterId}`) }));
  await using _ = await startRunner(backup, cluster.endpoints, { channel });
  const { header } = await client.put("after the upgrade", "");
  const { number, historyId } = await backup.until(
    "it is stored",
    ({ end, historyId }) => end.revision === header.revision && historyId !== undefined,
  );

  assert.deepEqual({ number, historyId }, { number: 1, historyId: await client.historyId() });
  assert.deepEqual(await backup.restoredKeys(), await servedKeys(client));
  await checkRevisions();

  const reasons = [
    "the cluster was restored: its revision fell from 9 to 1",
    "segment-1 is damaged",
  ];
  const periods = [period, ...reasons.map((gapReason) => ({ ...period, gapReason }))];
  const held = withInferredHolds(periods).map(({ heldRevision }) => heldRevision);
  assert.deepEqual(held, [period.end.revision, 0, undefined], "resets that it recorded are held");
});

for (const [release, commit] of Object.entries({
  "0.5.0": "68ed7424",
  "0.6.0": "2d7025fd",
  "0.7.0": "4eb22557",
  "0.8.0": "46e3ce4d",
  "0.9.1": "e78f615c",
  "0.10.0": "0a17e514",
  "0.11.0": "f62fbd5d",
  "0.12.0": "e5a11a82",
  "0.13.0": "983661f0",
  "0.14.0": "c709fce4",
  "0.15.0": "3527f30d",
  "0.16.0": "e8e2523d",
  "0.17.0": "133124ce",
})) {
  test(`a backup of ${release} is verified and restored`, async () => {
    const backup = new TestBackup();
    const folder = join(releases, commit);
    const archive = join(folder, "backup.tgz");
    execFileSync("tar", ["-xzf", archive, "--strip-components=1", "-C", backup.directory]);

    assert.equal((await backup.command("verify")).code, 0);
    for (const revision of [13, 24]) {
      const keys = await backup.restoredKeys(`--to-revision=${revision}`);
      assert.deepEqual(keys, expectedKeys(revision, folder));
    }
  });
}

// A member keeps running on each common file system when that is full, or at a quota.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { ProcessCluster } from "../../../../bench/harness/processCluster.ts";
import { attempt } from "../../../../src/base/attempt.ts";
import { ownCtl } from "../../../cli/testEnvironment.ts";
import { KvClient } from "../../../support/clients/kvClient.ts";
import { SmallDisk } from "../../../support/smallDisk.ts";
import { retryTransient } from "../../../support/turns.ts";

const value = "x".repeat(400_000);

interface Shortage {
  begin(): void;
  end(): void;
  /** What doctor must report meanwhile. */
  readonly report: RegExp;
}

async function survives(t: TestContext, disk: SmallDisk, shortage: Shortage): Promise<void> {
  await using cluster = await ProcessCluster.start({
    members: 1,
    member: () => ({ dataDir: join(disk.path, "m1") }),
  });
  const member = cluster.member(0);
  const client = new KvClient(member.endpoint);
  t.after(() => client.close());
  const keys = ["first"];
  await client.put("first", value);

  shortage.begin();
  // LMDB's next change of its mapped lock file then causes a page fault.
  execFileSync("sync", ["-f", disk.path]);
  await assert.rejects(async () => {
    while (keys.length < 200) {
      const key = `key${keys.length}`;
      await client.put(key, value);
      keys.push(key);
    }
  }, /database space exceeded/);

  await retryTransient(async () => {
    const args = ["doctor", `--endpoints=${member.endpoint}`];
    const { stdout } = await ownCtl({ tool: "quorlet", args });
    assert.match(stdout.replaceAll(/\s+/g, " "), shortage.report);
  }, "doctor names the cause");
  assert.equal((await client.get("first"))?.value, value);

  shortage.end();
  await retryTransient(() => client.put("last", value), "writes resume");
  for (const key of keys) assert.equal((await client.get(key))?.value, value);
  assert.doesNotMatch(member.output, /"(error|fatal)"|restart/);
}

for (const kind of ["ext4", "xfs", "btrfs"] as const) {
  test(`a member serves reads on a full ${kind}, and writes when there is space`, async (t) => {
    const disk = SmallDisk.mount(t, kind, 128);
    if (disk === undefined) return;
    await survives(t, disk, {
      begin: () => disk.fill(),
      end: () => disk.free(),
      report: /m1 has a full disk\. .*Free space/,
    });
  });
}

test("a quota of the file system is a full disk", async (t) => {
  const disk = SmallDisk.mount(t, "btrfs", 512);
  if (disk === undefined) return;
  await survives(t, disk, {
    begin: () => disk.setQuota(24),
    end: () => disk.setQuota(400),
    report: /m1 has a full disk\. .*check for a quota/,
  });
});

test("a file system without inodes is a full disk", async (t) => {
  const inodes = 64;
  const disk = SmallDisk.mount(t, "tmpfs", 512, ["-o", `nr_inodes=${inodes}`]);
  if (disk === undefined) return;
  await survives(t, disk, {
    begin: () => {
      for (let i = 0; i < inodes; i++) attempt(() => writeFileSync(join(disk.path, `${i}`), ""));
    },
    end: () => execFileSync("mount", ["-o", `remount,nr_inodes=${2 * inodes}`, disk.path]),
    report: /^(?!.*reserve).*m1 cannot create files, because .* has no free inodes/,
  });
});

// The real release 0.15.0 meets log segments that this release has renamed, fully or in part.

import assert from "node:assert/strict";
import { readdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { ProcessCluster } from "../../../../bench/harness/processCluster.ts";
import { quorlet } from "../../../../bench/harness/programs.ts";
import { tempDir } from "../../../../bench/harness/tempDir.ts";
import { connect } from "../../../../src/client.ts";
import { buildRelease } from "../../../support/release.ts";
import { withoutHangDetection } from "../../../support/runner/hangDetector.ts";
import { retryTransient } from "../../../support/turns.ts";
import { restoreOldSegmentNames } from "./oldSegmentNames.ts";

const commit = "3527f30d";
const release = (await withoutHangDetection(buildRelease(commit))) ?? "";
const skip = release === "" && `the checkout lacks release 0.15.0 (commit ${commit})`;

/** Together, the values fill more than one segment. */
const keyCount = 12;
const value = "v".repeat(500_000);

const listSegments = (directory: string, suffix: string): string[] =>
  readdirSync(directory, { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(suffix))
    .map((name) => join(directory, name))
    .sort();

const rows = [
  { title: "a single member", hasWalDir: false },
  { title: "a single member with --wal-dir", hasWalDir: true },
];

for (const { title, hasWalDir } of rows) {
  test(`${title} loses nothing if 0.15.0 starts on its renamed log`, { skip }, async () => {
    const program = { ...quorlet, path: release };
    const walDir = hasWalDir ? tempDir() : undefined;
    const flags = walDir === undefined ? [] : [`--wal-dir=${walDir}`];
    await using cluster = await ProcessCluster.start({ program, members: 1, flags });
    const directory = walDir ?? cluster.dataDir(0);

    let written = 0;
    const writeAndKill = async (count: number): Promise<void> => {
      await using client = connect(cluster.endpoint);
      const list = () => client.getAll({ prefix: "key/" }, { keysOnly: true });
      const { pairs } = await retryTransient(list, "the member serves");
      assert.equal(pairs.length, written);
      for (let i = 0; i < count; i++) await client.put(`key/${written++}`, value);
      await cluster.kill9(0);
    };
    const runWith = (path: string): Promise<void> => {
      program.path = path;
      return cluster.run(0);
    };
    const upgrade = async (): Promise<void> => {
      await runWith(quorlet.path);
      assert.deepEqual(listSegments(directory, ".log"), []);
      await writeAndKill(1);
    };

    await writeAndKill(keyCount);
    await upgrade();

    // The rollback command is forgotten.
    await assert.rejects(runWith(release), /the log is missing, although this member has run/);
    await upgrade();

    restoreOldSegmentNames(directory);
    await runWith(release);
    await writeAndKill(1);

    // The power fails after the first rename, and then the member is rolled back.
    const [oldest = "", ...others] = listSegments(directory, ".log");
    assert.ok(others.length > 0);
    renameSync(oldest, oldest.replace(/log$/, "wal"));
    await assert.rejects(runWith(release), /the log lacks the entries before/);

    await upgrade();
    await upgrade();
  });
}

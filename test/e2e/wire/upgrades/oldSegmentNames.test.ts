// The command for a rollback to 0.15.0 never leaves a log that lacks its end under the old names.
import assert from "node:assert/strict";
import { mkdirSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../../bench/harness/tempDir.ts";
import { restoreOldSegmentNames } from "./oldSegmentNames.ts";

test("the rollback renames the newest segments first, also in linked directories", () => {
  const segments = tempDir();
  const stems = ["0000000008", "0000000009", "0000000010", "0000000011"];
  for (const stem of stems) writeFileSync(join(segments, `${stem}.wal`), "");

  const root = tempDir();
  const dataDir = join(root, "linked data");
  mkdirSync(join(root, "data"));
  symlinkSync(join(root, "data"), dataDir);
  symlinkSync(segments, join(dataDir, "log"));
  const listSuffixes = (): readonly string[] =>
    readdirSync(segments)
      .sort()
      .map((name) => name.slice(-3));

  const failingMove = 'mv() { case "$2" in *9.wal) false ;; *) command mv "$@" ;; esac; }';
  restoreOldSegmentNames(dataDir, failingMove);
  assert.deepEqual(listSuffixes(), ["wal", "wal", "log", "log"]);

  restoreOldSegmentNames(dataDir);
  assert.deepEqual(listSuffixes(), ["log", "log", "log", "log"]);
});

// Directories are synced where the system has them as files.
import assert from "node:assert/strict";
import { rmdirSync } from "node:fs";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { syncDirectory, syncDirectoryAsync } from "../../src/storage/syncDirectory.ts";

test("directories are synced on every platform except Windows", async () => {
  const folder = tempDir();
  syncDirectory(folder);
  await syncDirectoryAsync(folder);

  rmdirSync(folder);
  // One that cannot be opened stands for those of Windows.
  const linux = { platform: "linux" };
  const windows = { platform: "win32" };

  assert.throws(() => syncDirectory(folder, linux), { code: "ENOENT" });
  await assert.rejects(syncDirectoryAsync(folder, linux), { code: "ENOENT" });
  syncDirectory(folder, windows);
  await syncDirectoryAsync(folder, windows);
});

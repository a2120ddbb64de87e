// Free space on a file system whose transfer size is not its unit.
import assert from "node:assert/strict";
import fs from "node:fs";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { computeFileSystemSpace } from "../../src/storage/fileSystemSpace.ts";
import { freeBytes } from "../../src/storage/lmdb/lmdbFault.ts";

const counts = { type: 1, bsize: 1 << 24, blocks: 100, bavail: 10 };

test("space is counted in fragments", (t) => {
  const reported = { ...counts, frsize: 512 };
  assert.deepEqual(computeFileSystemSpace("/", reported), {
    sizeBytes: 51_200,
    availableBytes: 5_120,
  });

  t.mock.method(fs, "statfsSync", () => reported);
  assert.equal(freeBytes("/"), 5_120);
});

const needsLinux = { skip: process.platform !== "linux" && "needs Linux" };

test("if Node omits the size of a fragment, stat supplies it where possible", needsLinux, () => {
  const directory = tempDir();
  const real = computeFileSystemSpace(directory, {
    ...fs.statfsSync(directory),
    blocks: 100,
    bavail: 10,
  });

  assert.deepEqual(computeFileSystemSpace(directory, counts), real);

  const { availableBytes } = computeFileSystemSpace(`${directory}/missing`, { ...counts, type: 2 });
  assert.equal(availableBytes, 10 * counts.bsize);
});

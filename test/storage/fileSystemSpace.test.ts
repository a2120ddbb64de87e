// Free space on a file system whose transfer size is not its unit.
import assert from "node:assert/strict";
import fs from "node:fs";
import { test } from "node:test";
import { computeFileSystemSpace } from "../../src/storage/fileSystemSpace.ts";
import { freeBytes } from "../../src/storage/lmdb/lmdbFault.ts";

test("space is counted in fragments", (t) => {
  const reported = { bsize: 1 << 24, frsize: 512, blocks: 100, bavail: 10 };
  assert.deepEqual(computeFileSystemSpace(reported), {
    sizeBytes: 51_200,
    availableBytes: 5_120,
  });

  t.mock.method(fs, "statfsSync", () => reported);
  assert.equal(freeBytes("/"), 5_120);
});

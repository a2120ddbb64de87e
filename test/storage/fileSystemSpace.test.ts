// Free space on file systems whose transfer size is not their unit, or that report no size.
import assert from "node:assert/strict";
import fs from "node:fs";
import { type TestContext, test } from "node:test";
import { measureFileSystem, measureFreeBytes } from "../../src/storage/fileSystemSpace.ts";

function report(t: TestContext, counts: object): void {
  t.mock.method(fs, "statfsSync", () => counts);
  t.mock.method(fs.promises, "statfs", async () => counts);
}

test("space is counted in fragments", async (t) => {
  report(t, { bsize: 1 << 24, frsize: 512, blocks: 100, bavail: 10, files: 9, ffree: 2 });
  assert.deepEqual(await measureFileSystem("/"), {
    sizeBytes: 51_200,
    availableBytes: 5_120,
    availableInodes: 2,
  });
  assert.equal(measureFreeBytes("/"), 5_120);
});

test("a file system without a size is not limited", async (t) => {
  report(t, { bsize: 4_096, frsize: 4_096, blocks: 0, bavail: 0 });
  assert.equal(await measureFileSystem("/"), undefined);
  assert.equal(measureFreeBytes("/"), Infinity);
});

test("a failed measurement is no limit", async () => {
  assert.equal(await measureFileSystem("/missing/directory"), undefined);
  assert.equal(measureFreeBytes("/missing/directory"), Infinity);
});

// The sizes of the writes that fill a spare segment.
import assert from "node:assert/strict";
import fs from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { promisify } from "node:util";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { fillAhead, pieceBytesMax, pieceBytesMin } from "../../../src/storage/wal/zeroFill.ts";

const fileBytes = 2 * pieceBytesMax + 512;

/** @returns the lengths of the writes. */
async function fillBeside(t: TestContext, appendBytes: number): Promise<unknown[]> {
  const file = join(tempDir(), "spare");
  const fd = fs.openSync(file, "w");
  t.after(() => fs.closeSync(fd));
  const write = t.mock.method(fs, "write");
  const sync = t.mock.method(fs, "fdatasync");
  const lastWriteBytes = (): number => appendBytes;

  await promisify(fillAhead)(fd, fileBytes, { lastWriteBytes, isClosed: () => false });

  assert.ok(fs.readFileSync(file).equals(Buffer.alloc(fileBytes)));
  assert.equal(sync.mock.callCount(), 3);
  return write.mock.calls.map((call) => call.arguments.at(3));
}

test("beside small appends, a spare file is written in small pieces", async (t) => {
  assert.deepEqual(new Set(await fillBeside(t, 4_096)), new Set([pieceBytesMin, 512]));
});

test("beside large appends, a spare file needs few turns", async (t) => {
  const expected = [pieceBytesMax, pieceBytesMax, 512];
  assert.deepEqual(await fillBeside(t, 1 << 20), expected);
});

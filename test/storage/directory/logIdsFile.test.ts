// The first log ID recorded for a peer persists across restarts.
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { MemberId } from "../../../src/base/brand.ts";
import { DataDirError } from "../../../src/storage/directory/dataDirError.ts";
import { LogIdsFile, logIdsFileName } from "../../../src/storage/directory/logIdsFile.ts";

const one = MemberId(0xffff_ffff_ffff_fff1n);
const two = MemberId(2n);

function within(act: (directory: string) => void): void {
  const directory = tempDir();
  act(directory);
}

test("a peer's log ID persists across restarts", () => {
  within((directory) => {
    const peerLogIds = new LogIdsFile(directory);
    assert.equal(peerLogIds.get(one), undefined);

    peerLogIds.set(one, 1_700_000_000_000);
    peerLogIds.set(two, 5);

    const later = new LogIdsFile(directory);
    assert.equal(later.get(one), 1_700_000_000_000);
    assert.equal(later.get(two), 5);
  });
});

test("a damaged log ID file is reported instead of being treated as empty", () => {
  for (const text of ["", "{", "[1", "null", '{"1":"x"}', '{"g":1}']) {
    within((directory) => {
      writeFileSync(join(directory, logIdsFileName), text);
      assert.throws(() => new LogIdsFile(directory), DataDirError, text);
    });
  }
});

test("a log ID that cannot be written is not kept in memory", () => {
  within((directory) => {
    const peerLogIds = new LogIdsFile(directory);
    peerLogIds.set(one, 1);
    mkdirSync(join(directory, `${logIdsFileName}.tmp`));

    assert.throws(() => peerLogIds.set(two, 2), DataDirError);
    assert.equal(peerLogIds.get(two), undefined);
    assert.match(readFileSync(join(directory, logIdsFileName), "utf8"), /"fffffffffffffff1": 1\n/);
  });
});

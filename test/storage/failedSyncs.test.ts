// A write whose sync fails is reported as failed, and does not replace what was there.
import assert from "node:assert/strict";
import fs from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { DirectoryDestination } from "../../src/backup/destination/directory.ts";
import { hashSecret, TokenStore } from "../../src/pki/tokenStore.ts";
import { readJson, writeJsonFile } from "../../src/storage/jsonFile.ts";
import { makeDirectoryDurably } from "../../src/storage/syncDirectory.ts";

const failingWith =
  (code: string) =>
  (_fd: number, done: fs.NoParamCallback): void =>
    done(Object.assign(new Error(code), { code, syscall: "fsync" }));

test("a file keeps its contents after a failed sync, and the next write is private", async (t) => {
  const file = join(tempDir(), "file.json");
  await writeJsonFile(file, { version: 1 });

  t.mock.method(fs, "fsync", failingWith("EIO"));
  await assert.rejects(writeJsonFile(file, { version: 2 }), /EIO/);
  t.mock.reset();
  assert.deepEqual(await readJson(file), { version: 1 });

  fs.chmodSync(`${file}.tmp`, 0o644);
  await writeJsonFile(file, { version: 3 });
  assert.deepEqual(await readJson(file), { version: 3 });
  assert.equal(fs.statSync(file).mode & 0o777, 0o600);
});

test("a file that cannot be read does not count as missing", async () => {
  await assert.rejects(readJson(tempDir()), { code: "EISDIR" });
});

test("a parent directory may refuse a sync, but must not fail it", async (t) => {
  const directory = join(tempDir(), "new");
  const { mock } = t.mock.method(fs, "fsync", failingWith("EIO"));
  await assert.rejects(makeDirectoryDurably(directory), /EIO/);

  mock.mockImplementation(failingWith("EINVAL"));
  await makeDirectoryDurably(directory);
});

test("a token's revocation is written again after a failed sync", async (t) => {
  const file = join(tempDir(), "tokens.json");
  const store = new TokenStore(file);
  const records = [{ hash: hashSecret(""), expiresMs: Date.now(), revoked: true }];

  t.mock.method(fs, "fsync", failingWith("EIO"));
  await assert.rejects(store.merge(records), /EIO/);

  t.mock.reset();
  await store.merge(records);
  assert.deepEqual(new TokenStore(file).list(), records);
});

test("a backup directory publishes no unsynced object, and syncs each removal", async (t) => {
  const destination = await DirectoryDestination.open(tempDir(), true);
  await destination.create("old", []);
  t.mock.method(fs, "fsync", failingWith("EIO"));

  await assert.rejects(destination.create("new", []), { kind: "unavailable" });
  await assert.rejects(destination.remove("old"), { kind: "unavailable" });
  assert.deepEqual(await destination.list(), []);
});

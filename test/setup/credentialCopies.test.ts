// Which credentials a running client leaves alone, because their original is kept elsewhere.
import assert from "node:assert/strict";
import { realpathSync, statSync, utimesSync } from "node:fs";
import fs from "node:fs/promises";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { CredentialFiles } from "../../src/setup/credentialFiles.ts";
import { describeCopy } from "../../src/setup/credentials/copies.ts";

async function written(): Promise<CredentialFiles> {
  const files = new CredentialFiles(tempDir());
  await files.write({ ca: "ca", cert: "cert", key: "key" });
  return files;
}

test("a mounted file is a copy, but a file in a mounted directory is not", async (t) => {
  t.mock.method(fs, "statfs", async () => ({ type: 0 }));
  const files = await written();
  const describeWith = (path: string): Promise<string | undefined> =>
    describeCopy(files, [{ path: realpathSync(path), isWritable: true, isAnonymous: false }]);

  assert.match(`${await describeWith(files.file("key"))}`, /client\.key is mounted/);
  assert.equal(await describeWith(files.path), undefined);
});

test("in a container, only a certificate from the image is a copy", async (t) => {
  const files = await written();
  const { dev } = statSync(files.path);
  const image = { type: 0x794c7630, dev, birthtimeMs: 2_000, ctimeMs: 9_000 };
  let root = image;
  t.mock.method(fs, "statfs", async () => root);
  t.mock.method(fs, "stat", async (path: string) => (path === "/" ? root : statSync(path)));

  for (const { reason, changes, writtenSec, isCopy } of [
    { reason: "it is older than the container", changes: {}, writtenSec: 1, isCopy: true },
    { reason: "the container has written it", changes: {}, writtenSec: 3, isCopy: false },
    { reason: "the creation is unknown", changes: { birthtimeMs: 0 }, writtenSec: 3, isCopy: true },
    { reason: "it is on a volume", changes: { dev: -1 }, writtenSec: 1, isCopy: false },
    { reason: "the root is a host's", changes: { type: 0xef53 }, writtenSec: 1, isCopy: false },
  ]) {
    root = { ...image, ...changes };
    utimesSync(files.file("cert"), writtenSec, writtenSec);
    assert.equal((await describeCopy(files, [])) !== undefined, isCopy, reason);
  }
});

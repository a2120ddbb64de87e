// Replacing the files of a client's credentials.
import assert from "node:assert/strict";
import { chmodSync, readdirSync, statSync, utimesSync } from "node:fs";
import fs from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { CredentialFiles, type Credentials } from "../../src/setup/credentialFiles.ts";

const needsLinks = { skip: process.platform === "win32" && "needs symbolic links" };
const version = (n: number): Credentials => ({ ca: `ca ${n}`, cert: `cert ${n}`, key: `key ${n}` });

async function written(): Promise<CredentialFiles> {
  const files = new CredentialFiles(tempDir());
  await files.write(version(1));
  return files;
}

test(
  "after an interruption at any rename, the files match and can be replaced",
  needsLinks,
  async (t) => {
    const { rename } = fs;
    let left = Infinity;
    t.mock.method(fs, "rename", (from: string, to: string) =>
      left-- > 0 ? rename(from, to) : Promise.reject(new Error("killed")),
    );
    let renames = 0;
    for (let isComplete = false; !isComplete; renames++) {
      const files = await written();
      left = renames;
      isComplete = await files.replace(version(2)).then(
        () => true,
        () => false,
      );
      left = Infinity;
      assert.deepEqual(files.read(), version(isComplete ? 2 : 1));
      await files.replace(version(3));
      assert.deepEqual(files.read(), version(3));
    }
    assert.ok(renames > 3);
  },
);

test("the files keep their mode, and old keys are removed", needsLinks, async () => {
  const files = await written();
  chmodSync(files.file("key"), 0o640);
  const versions = (): string[] =>
    readdirSync(files.path).filter((name) => name.startsWith(".version-"));
  for (const n of [2, 3, 4]) {
    for (const name of versions()) utimesSync(join(files.path, name), 0, 0);
    await files.replace(version(n));
  }
  assert.equal(versions().length, 2);
  const modes = (["key", "cert"] as const).map((part) => statSync(files.file(part)).mode & 0o777);
  assert.deepEqual(modes, [0o640, 0o600]);
});

test("a copy that followed the links can be renewed", needsLinks, async () => {
  const [files, copy] = [await written(), await written()];
  await files.replace(version(2));
  await fs.cp(join(files.path, ".current/"), join(copy.path, ".current"), {
    recursive: true,
    dereference: true,
  });
  await copy.replace(version(3));
  assert.deepEqual(copy.read(), version(3));
});

// Encrypted backups: keys, damage, and mixing with plain files.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { openDestination } from "../../../src/backup/destination/open.ts";
import { readAll, testDestination } from "./contract.ts";

const key = await generateIdentity();
const otherKey = await generateIdentity();

function open(directory: string, keyText?: string | Buffer) {
  const keyFile = keyText === undefined ? undefined : join(tempDir(), "key.txt");
  if (keyFile) writeFileSync(keyFile, keyText ?? "");
  return openDestination(directory, { write: true, keyFile });
}

testDestination(() => open(tempDir(), key));

test("an object is unreadable without its key, which may be any key of the file", async () => {
  const directory = tempDir();
  await (await open(directory, `# created: today\n${key}\n`)).create("a", [Buffer.from("secret")]);
  assert.ok(!readFileSync(join(directory, "a")).includes("secret"));

  const read = async (keyText?: string | Buffer) => readAll(await open(directory, keyText), "a");
  const kind = "configuration";
  await assert.rejects(read(), { kind, message: /is encrypted; pass its key with --key-file/ });
  await assert.rejects(read(otherKey), { kind, message: /not encrypted with a key in .*key\.txt/ });

  for (const encoding of ["utf8", "utf16le"] as const) {
    const text = Buffer.from(`\uFEFF${otherKey}\r\n${key}\r\n`, encoding);
    assert.equal(String(await read(text)), "secret");
  }
});

test("a plain object is rejected when a key is given", async () => {
  const directory = tempDir();
  await (await open(directory)).create("a", [Buffer.from("plain")]);
  await assert.rejects(async () => readAll(await open(directory, key), "a"), {
    kind: "configuration",
    message: /is not encrypted/,
  });
});

test("an unusable key file is reported without its contents", async () => {
  for (const [text, message] of [
    ["", /contains none$/],
    [await identityToRecipient(key), /line 1 is a public key$/],
    [`#\n${key.slice(0, -1)}`, /line 2 is invalid$/],
  ] as const) {
    await assert.rejects(open(tempDir(), text), message);
  }

  await assert.rejects(openDestination(tempDir(), { keyFile: "" }), /cannot read the key file/);
});

test("a changed byte or a truncation is reported as damage", async () => {
  const destination = await open(tempDir(), key);
  const content = randomBytes(200_000);
  await destination.create("a", [content]);
  assert.ok(content.equals(await readAll(destination, "a")));

  const file = join(destination.location, "a");
  const stored = readFileSync(file);
  for (const at of [0, 40, 100, 150, 70_000, stored.length - 1]) {
    const changed = Buffer.from(stored);
    changed.writeUInt8(changed.readUInt8(at) ^ 1, at);
    for (const bytes of [changed, stored.subarray(0, at)]) {
      writeFileSync(file, bytes);
      await assert.rejects(readAll(destination, "a"), { kind: "damaged", message: /^a in / });
    }
  }
});

test("a damaged header in the first object that is read is not mistaken for a wrong key", async () => {
  const directory = tempDir();
  await (await open(directory, key)).create("intact", []);
  writeFileSync(join(directory, "zeroed"), Buffer.alloc(200));
  await assert.rejects(readAll(await open(directory, key), "zeroed"), { kind: "damaged" });
});

// Backups in a directory: permissions, leftovers of a crash, and unusable paths.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import fs from "node:fs";
import path from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { openDestination } from "../../../src/backup/destination/open.ts";
import { namesIn, testDestination } from "./contract.ts";

testDestination(() => openDestination(tempDir(), { write: true }));

test("a new directory and its files are private to their owner", async () => {
  const directory = path.join(tempDir(), "new", "backups");
  await (await openDestination(directory, { write: true })).create("a", []);
  assert.equal(fs.statSync(directory).mode & 0o777, 0o700);
  assert.equal(fs.statSync(path.join(directory, "a")).mode & 0o777, 0o600);
});

test("a write removes abandoned partial files and keeps those of another writer", async () => {
  const destination = await openDestination(tempDir(), { write: true });
  const partials = path.join(destination.location, ".partial");
  fs.mkdirSync(path.join(destination.location, "folder"));
  const old = randomUUID();
  const recent = randomUUID();
  const foreign = "of-another-program";
  for (const name of [old, recent, foreign]) fs.writeFileSync(path.join(partials, name), "x");
  for (const name of [old, foreign]) fs.utimesSync(path.join(partials, name), 0, 0);

  await destination.create("a", []);

  assert.deepEqual(fs.readdirSync(partials).sort(), [recent, foreign]);
  assert.deepEqual(await namesIn(destination), ["a"]);
});

test("a directory that disappears is reported, and is not created again", async () => {
  const destination = await openDestination(tempDir(), { write: true });
  fs.rmSync(destination.location, { recursive: true });
  await assert.rejects(destination.create("a", []), { kind: "unavailable", message: /write a to/ });
  assert.ok(!fs.existsSync(destination.location));
});

test("a missing directory, a file and an unknown URL are rejected", async () => {
  const missing = path.join(tempDir(), "missing");
  await assert.rejects(openDestination(missing), { message: `${missing} does not exist` });
  await assert.rejects(openDestination(import.meta.filename, { write: true }), /not a directory/);
  await assert.rejects(openDestination("gs://bucket", { write: true }), /must be a directory/);
});

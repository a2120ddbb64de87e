// Files of a log: when one is put aside, under which name, and which are kept.
import assert from "node:assert/strict";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { gunzipSync } from "node:zlib";
import { checkEveryMs, RotatedFile } from "../../src/telemetry/logFile.ts";
import type { LogRotation } from "../../src/telemetry/outputs.ts";

const usual: LogRotation = {
  maxsize: 1,
  maxage: 0,
  maxbackups: 0,
  localtime: false,
  compress: false,
};
const rotatedName = /^etcd-\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}\.log$/;
/** Two of them do not fit in a megabyte. */
const large = (letter: string): Buffer => Buffer.from(`${letter.repeat(600_000)}\n`);

function folderFor(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), "quorlet-log-"));
  t.after(() => rmSync(folder, { recursive: true }));
  return folder;
}

function firstLetters(folder: string): readonly string[] {
  const names = readdirSync(folder).sort();
  return names.map((name) => readFileSync(join(folder, name), "latin1")[0] ?? "");
}

test("a file at its size limit is rotated to a timestamped name without splitting lines", async (t) => {
  const folder = join(folderFor(t), "made");
  const file = new RotatedFile(join(folder, "etcd.log"), usual);

  for (const letter of "abc") await file.write(large(letter));

  const [first = "", second = "", last] = readdirSync(folder).sort();
  assert.match(first, rotatedName);
  assert.match(second, rotatedName);
  assert.equal(last, "etcd.log");
  assert.deepEqual(firstLetters(folder), ["a", "b", "c"]);
});

test("rotation counts the existing file size and leaves no empty file", async (t) => {
  const folder = folderFor(t);
  const path = join(folder, "etcd.log");
  writeFileSync(path, large("a"));
  await new RotatedFile(path, usual).write(large("b"));
  assert.deepEqual(firstLetters(folder), ["a", "b"]);

  const other = join(folderFor(t), "etcd.log");
  await new RotatedFile(other, usual).write(Buffer.alloc(3 << 20, "x"));
  assert.equal(readFileSync(other).length, 3 << 20);
});

test("without rotation, the log file keeps growing and its directory must exist", async (t) => {
  const folder = folderFor(t);
  const file = new RotatedFile(join(folder, "etcd.log"));

  for (const letter of "abc") await file.write(large(letter));
  assert.deepEqual(readdirSync(folder), ["etcd.log"]);

  assert.throws(() => RotatedFile.check(join(folder, "none", "etcd.log")), { code: "ENOENT" });
  assert.throws(() => RotatedFile.check(join(folder, "etcd.log", "below")), { code: "ENOTDIR" });
});

test("a moved log file is recreated at the next check", async (t) => {
  t.mock.timers.enable({ apis: ["Date"], now: Date.now() });
  const folder = folderFor(t);
  const path = join(folder, "etcd.log");
  const file = new RotatedFile(path);
  await file.write(Buffer.from("a"));

  renameSync(path, `${path}.1`);
  await file.write(Buffer.from("b"));
  assert.deepEqual(readdirSync(folder), ["etcd.log.1"]);

  t.mock.timers.tick(checkEveryMs);
  await file.write(Buffer.from("c"));
  assert.equal(readFileSync(`${path}.1`, "utf8"), "ab");
  assert.equal(readFileSync(path, "utf8"), "c");
});

test("rotated files are limited by count and age, and compressed if configured", async (t) => {
  const folder = folderFor(t);
  const beside = ["etcd-notes.log", "other-2001-01-01T00-00-00.000.log"];
  for (const name of [...beside, "etcd-2001-01-01T00-00-00.000.log"]) {
    writeFileSync(join(folder, name), "old");
  }
  const file = new RotatedFile(join(folder, "etcd.log"), {
    ...usual,
    maxage: 30,
    maxbackups: 2,
    compress: true,
  });

  for (const letter of "abcd") await file.write(large(letter));
  await file.pruning;

  const names = readdirSync(folder).sort();
  const aside = names.filter((name) => name.endsWith(".gz"));
  assert.deepEqual(
    names.filter((name) => !aside.includes(name)),
    [...beside, "etcd.log"].sort(),
  );
  const texts = aside.map((name) => gunzipSync(readFileSync(join(folder, name))));
  assert.deepEqual(texts, [large("b"), large("c")]);
});

test("a directory at the log file's path is reported as an error", async (t) => {
  const folder = folderFor(t);
  mkdirSync(join(folder, "etcd.log"));
  const file = new RotatedFile(join(folder, "etcd.log"));
  await assert.rejects(file.write(large("a")), { code: "EISDIR" });
});

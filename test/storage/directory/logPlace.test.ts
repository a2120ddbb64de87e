// Logs on a separate disk are found and moved, and a missing one is never replaced by a new one.
import assert from "node:assert/strict";
import fs from "node:fs";
import path from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { MemberId } from "../../../src/base/brand.ts";
import { claimDataDir } from "../../../src/storage/directory/claim.ts";
import type { ClaimedDataDir } from "../../../src/storage/directory/claimedDataDir.ts";
import { DataDirError } from "../../../src/storage/directory/dataDirError.ts";
import type { DataMarker } from "../../../src/storage/directory/markerFile.ts";

const root = tempDir();
let folders = 0;
const freshPath = (): string => path.join(root, `${++folders}`);

const id = MemberId(1n);
const markerOf = (name: string): DataMarker => ({ clusterId: 7n, members: [{ name, id }] });
const segment = "0000000001.wal";

/** One incarnation of m1: reads what the previous one wrote to its log, and writes its own text. */
async function live(
  dataDir: string,
  { logDirectory, text }: { logDirectory?: string; text: string },
): Promise<{ found: string; at: string }> {
  const claimed = await claimDataDir(dataDir, markerOf("m1"));
  try {
    const boot = await claimed.boot(id, { logDirectory });
    const file = path.join(boot.logDirectory, segment);
    assert.ok(boot.mayCreate || fs.existsSync(file), "the log is there");
    const found = fs.existsSync(file) ? fs.readFileSync(file, "utf8") : "";
    fs.mkdirSync(boot.logDirectory, { recursive: true });
    fs.writeFileSync(file, text);
    await boot.markStarted();
    return { found, at: boot.logDirectory };
  } finally {
    await claimed.release();
  }
}

async function rejected(run: Promise<unknown>, kind: string): Promise<string> {
  const error = await run.then(
    () => assert.fail("the log was taken"),
    (thrown: unknown) => thrown,
  );
  assert.ok(error instanceof DataDirError, String(error));
  assert.equal(error.failure.kind, kind, error.message);
  return error.message;
}

test("the data directory records the location of the log", async () => {
  const dataDir = freshPath();
  const fast = path.join(freshPath(), "fast", "wal");

  assert.deepEqual(await live(dataDir, { logDirectory: fast, text: "one" }), {
    found: "",
    at: fast,
  });
  assert.deepEqual(await live(dataDir, { logDirectory: fast, text: "two" }), {
    found: "one",
    at: fast,
  });
  assert.deepEqual(await live(dataDir, { text: "three" }), { found: "two", at: fast });
});

test("a log moves to another disk and back, and leaves nothing behind", async () => {
  const dataDir = freshPath();
  const fast = freshPath();
  const faster = freshPath();
  const { at: backend } = await live(dataDir, { text: "one" });
  const places = [fast, faster, backend, fast];

  let last = "one";
  for (const [i, logDirectory] of places.entries()) {
    const text = `life ${i}`;
    const incarnation = await live(dataDir, { logDirectory, text });
    assert.deepEqual(incarnation, { found: last, at: logDirectory });
    for (const other of [backend, fast, faster]) {
      const left = fs.existsSync(other) ? fs.readdirSync(other) : [];
      const logs = left.filter((name) => !name.startsWith("."));
      if (other !== logDirectory) assert.deepEqual(logs, [], `${i}: ${other}`);
    }
    last = text;
  }
});

test("an unmounted log disk is reported, and no new log is created in its place", async () => {
  const dataDir = freshPath();
  const fast = freshPath();
  const away = freshPath();
  await live(dataDir, { logDirectory: fast, text: "one" });

  fs.renameSync(fast, away);
  for (const logDirectory of [undefined, fast, freshPath()]) {
    const preference = { text: "lost", ...(logDirectory && { logDirectory }) };
    const reason = await rejected(live(dataDir, preference), "noLog");
    assert.match(reason, new RegExp(`log of m1 is missing in ${fast}`));
  }

  fs.mkdirSync(fast);
  await rejected(live(dataDir, { text: "lost" }), "noLog");

  fs.rmdirSync(fast);
  fs.renameSync(away, fast);
  assert.equal((await live(dataDir, { text: "two" })).found, "one");
});

test("a manually moved log directory is accepted, and an outdated copy is rejected", async () => {
  const dataDir = freshPath();
  const fast = freshPath();
  const moved = freshPath();
  const copy = freshPath();
  await live(dataDir, { logDirectory: fast, text: "one" });
  fs.cpSync(fast, copy, { recursive: true });
  await live(dataDir, { text: "two" });
  fs.renameSync(fast, moved);

  const reason = await rejected(live(dataDir, { logDirectory: copy, text: "lost" }), "oldLog");
  assert.match(reason, /old copy of the log of m1/);
});

test("each member has its own log directory", async () => {
  const one = freshPath();
  const two = freshPath();
  const fast = freshPath();
  const second = { clusterId: 7n, members: [{ name: "m2", id: MemberId(2n) }] };
  const boot = (claimed: ClaimedDataDir) => claimed.boot(MemberId(2n), { logDirectory: fast });

  const claimed = await claimDataDir(two, second);
  const first = await claimDataDir(one, markerOf("m1"));
  const { logDirectory } = await first.boot(id, { logDirectory: fast });
  await rejected(boot(claimed), "inUse");

  fs.writeFileSync(path.join(logDirectory, segment), "one");
  await first.release();
  assert.match(await rejected(boot(claimed), "foreignLog"), /holds the log of member m1/);
  await claimed.release();

  // The same member with a new data directory: its promises are in the old log.
  await rejected(live(freshPath(), { logDirectory: fast, text: "lost" }), "foreignLog");
});

test("a log directory with unrelated files is rejected, and the error names one", async () => {
  const dataDir = freshPath();
  const photos = freshPath();
  fs.mkdirSync(path.join(photos, "lost+found"), { recursive: true });
  fs.writeFileSync(path.join(photos, "sea.png"), "");
  const preference = { logDirectory: photos, text: "one" };

  assert.match(await rejected(live(dataDir, preference), "foreignLog"), /holds sea.png/);
  await rejected(live(dataDir, { logDirectory: dataDir, text: "one" }), "foreignLog");

  fs.rmSync(path.join(photos, "sea.png"));
  assert.equal((await live(dataDir, preference)).at, photos);
});

test("an interrupted log move restarts, and the partial copy is never used", async () => {
  const dataDir = freshPath();
  const fast = freshPath();
  const { at: backend } = await live(dataDir, { text: "one" });

  // A directory where a segment should be: copying fails when half is done.
  const obstacle = path.join(backend, "0000000002.wal");
  fs.mkdirSync(obstacle);
  await rejected(live(dataDir, { logDirectory: fast, text: "lost" }), "io");
  assert.ok(fs.existsSync(path.join(fast, segment)));

  fs.rmdirSync(obstacle);
  const aside = freshPath();
  fs.renameSync(backend, aside);
  await rejected(live(dataDir, { logDirectory: fast, text: "lost" }), "oldLog");

  fs.renameSync(aside, backend);
  assert.deepEqual(await live(dataDir, { logDirectory: fast, text: "two" }), {
    found: "one",
    at: fast,
  });
});

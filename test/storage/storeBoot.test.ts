// Which store a member uses after a crash, and what happens to a damaged or missing one.
import assert from "node:assert/strict";
import fs from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { tempDir } from "../../bench/harness/tempDir.ts";
import { LogIndex, Term } from "../../src/base/brand.ts";
import { EngineFault } from "../../src/storage/engineFault.ts";
import { openLmdbBackend } from "../../src/storage/lmdb/lmdbBackend.ts";
import {
  currentStoreFile,
  hasIncomingStore,
  prepareStore,
  recoverStoreFiles,
} from "../../src/storage/lmdb/lmdbBoot.ts";
import type { SwapDone } from "../../src/storage/storeBackend.ts";
import { trackUnsynced } from "../support/unsynced.ts";
import { backendOptions, finished, numbered, submit } from "./lmdb/storeFixture.ts";

const logBase = { index: LogIndex(9), term: Term(2) };
const accepted = JSON.stringify(logBase);

function memberWith(files: Readonly<Record<string, string | undefined>>) {
  const root = tempDir();
  for (const [name, text] of Object.entries(files)) {
    fs.mkdirSync(dirname(join(root, name)), { recursive: true });
    if (text !== undefined) fs.writeFileSync(join(root, name), text);
  }
  const options = backendOptions(join(root, "store"), { logBase });
  return { root, options, names: (): string[] => fs.readdirSync(root).sort() };
}

test("an incoming store is used only if it is complete and the log begins at it", () => {
  const rejectedMarkers = [
    undefined,
    "{",
    "null",
    '{"index":8,"term":2}',
    '{"index":9,"term":1}',
    '{"index":"9","term":2}',
  ];
  const rows = [
    { marker: accepted, data: "new", expected: "new" },
    { marker: accepted, data: undefined, expected: "old" },
    ...rejectedMarkers.map((marker) => ({ marker, data: "new", expected: "old" })),
  ];

  for (const { marker, data, expected } of rows) {
    const { options, names } = memberWith({
      "store/data.mdb": "old",
      "store.incoming-1/data.mdb": data,
      "store.incoming-1/complete.json": marker,
    });

    for (const find of [currentStoreFile, recoverStoreFiles]) {
      assert.equal(hasIncomingStore(options.directory), true);
      assert.equal(fs.readFileSync(find(options).file, "utf8"), expected, marker);
    }

    assert.deepEqual(names(), ["store"]);
    assert.equal(hasIncomingStore(options.directory), false);
  }
});

test("the newest incoming store gets a durable name, even without an earlier store", (t) => {
  const files = ["9", "10"].flatMap((n) => [
    [`store.incoming-${n}/data.mdb`, n],
    [`store.incoming-${n}/complete.json`, accepted],
  ]);
  const { root, options } = memberWith(Object.fromEntries(files));
  const unsynced = trackUnsynced(t, root);

  for (const find of [currentStoreFile, recoverStoreFiles]) {
    assert.equal(fs.readFileSync(find(options).file, "utf8"), "10");
  }
  assert.doesNotMatch(`${unsynced()}`, /name of/);
});

test("a missing store is accepted only with a complete log, or if it can be rebuilt", () => {
  for (const data of [undefined, ""]) {
    const { options } = memberWith({ "store/data.mdb": data });
    assert.throws(() => openLmdbBackend({ ...options, mayRebuild: false }), EngineFault);
    assert.equal(prepareStore(options), false);
    assert.equal(prepareStore(backendOptions(options.directory, { mayRebuild: false })), false);
  }
});

test("a damaged store is set aside only if it can be rebuilt, and replaces earlier ones", (t) => {
  const { root, options, names } = memberWith({
    "store/data.mdb": "damaged",
    "store.damaged-9/data.mdb": "",
    "store.damaged-10/data.mdb": "",
  });
  const unsynced = trackUnsynced(t, root);

  assert.throws(() => prepareStore({ ...options, mayRebuild: false }), EngineFault);
  assert.deepEqual(names(), ["store", "store.damaged-10", "store.damaged-9"]);

  assert.equal(prepareStore(options), false);
  assert.deepEqual(names(), ["store.damaged-11"]);
  assert.equal(fs.readFileSync(join(root, "store.damaged-11/data.mdb"), "utf8"), "damaged");
  assert.ok(!unsynced().includes("name of store.damaged-11"));
});

test("a failed sync fails the opening, the completion or the installation of a store", async (t) => {
  const error = Object.assign(new Error("EIO"), { code: "EIO" });
  const failSyncs = (): void => {
    t.mock.method(fs, "fsync", (_fd: number, done: fs.NoParamCallback) => done(error));
    t.mock.method(fs, "fsyncSync", () => {
      throw error;
    });
  };

  for (const failing of ["open", "finish", "commit"]) {
    let step = "";
    const begin = (name: string): void => {
      step = name;
      if (step === failing) failSyncs();
    };

    await assert.rejects(async () => {
      begin("open");
      const backend = openLmdbBackend(memberWith({}).options);
      t.after(() => backend.close());
      const incoming = backend.begin();
      await finished((done) => incoming.add(numbered({ from: 0, to: 1, valueBytes: 1 }), done));
      begin("finish");
      await finished((done) => incoming.finish(logBase, done));
      begin("commit");
      await finished((done) => incoming.commit(done));
    }, EngineFault);

    assert.equal(step, failing);
    t.mock.reset();
  }
});

test("the old store stays in use if its copy cannot be renamed, unless the disk fails", async (t) => {
  for (const code of ["EXDEV", "ENOSPC", "EIO"]) {
    const { options, names } = memberWith({});
    const backend = openLmdbBackend(options);
    const incoming = backend.begin();
    await finished((done) => incoming.finish(logBase, done));

    t.mock.method(fs, "renameSync", () => {
      throw Object.assign(new Error(code), { code });
    });
    const [error, isOldStoreInUse] = await new Promise<Parameters<SwapDone>>((resolve) =>
      incoming.replace((...result) => resolve(result)),
    );
    t.mock.reset();
    assert.ok(error instanceof EngineFault);
    assert.equal(isOldStoreInUse === true, code !== "EIO");

    if (isOldStoreInUse) {
      await submit(backend.engine, { puts: numbered({ from: 0, to: 1, valueBytes: 1 }) });
      backend.begin().abandon();
    }
    await backend.close();
    if (isOldStoreInUse) assert.deepEqual(names(), ["store"]);
  }
});

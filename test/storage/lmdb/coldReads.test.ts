// The detection of a store that is not in memory, and the loading of its pages.
import assert from "node:assert/strict";
import fs from "node:fs";
import path from "node:path";
import { type TestContext, test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { runBytes, Table } from "../../../src/storage/engine.ts";
import {
  type ColdReadsOptions,
  LmdbColdReads,
  warmRowsMin,
} from "../../../src/storage/lmdb/coldReads.ts";
import { PageFetcher } from "../../../src/storage/lmdb/fetchPages.ts";
import { FetchThreads } from "../../../src/storage/lmdb/fetchThreads.ts";
import { LmdbEngine } from "../../../src/storage/lmdb/lmdbEngine.ts";
import { Preload } from "../../../src/storage/lmdb/preload.ts";
import { engines } from "./storeFixture.ts";

type DetectorOptions = Partial<ColdReadsOptions & { countPerPage: number; file: string }>;

const defaults: ColdReadsOptions = { mode: "auto", memoryBytes: 0 };

/**
 * A detector with a simulated clock and disk. `read` and `fetch` return whether the store is cold.
 */
function detector(
  t: TestContext,
  { countPerPage = 8, file = "missing.mdb", ...options }: DetectorOptions = {},
) {
  let nowMs = 0;
  let diskReads = 0;
  const cold = new LmdbColdReads(
    file,
    { ...defaults, ...options },
    { nowMs: () => nowMs, diskReads: () => diskReads },
  );
  t.after(() => cold.close());

  const readDisk = (pages: number): void => {
    diskReads += countPerPage * pages;
  };
  const read = ({ ms, pages }: { ms: number; pages: number }): boolean => {
    cold.timed(() => {
      nowMs += ms;
      readDisk(pages);
    });
    return cold.isCold;
  };
  const fetch = async ({ rows, pages = 0 }: { rows: number; pages?: number }): Promise<boolean> => {
    readDisk(pages);
    await new Promise<void>((resolve) => cold.fetch(new Uint8Array(12 * rows), 12, resolve));
    return cold.isCold;
  };

  return { cold, read, fetch, readDisk };
}

const diskRead = { ms: 2, pages: 1 };
const memoryRead = { ms: 0, pages: 0 };

test("a store is cold after two slow reads from the disk, and warm after fetches without one", async (t) => {
  const { read, fetch } = detector(t);

  assert.equal(read({ ms: 50, pages: 0 }), false, "pauses of the thread");
  assert.equal(read({ ms: 50, pages: 0 }), false, "pauses of the thread");

  assert.equal(read(diskRead), false);
  assert.equal(read(memoryRead), false);
  assert.equal(read(diskRead), true);

  assert.equal(await fetch({ rows: warmRowsMin - 1 }), true);
  assert.equal(await fetch({ rows: 1 }), false);
});

test("pauses of the thread and disk reads between the store's reads leave it warm", (t) => {
  const { read, readDisk } = detector(t);
  for (let round = 0; round < 1_000; round++) {
    readDisk(1);
    assert.equal(read({ ms: 5, pages: 0 }), false, `round ${round}`);
  }
});

const waitPatterns = [
  { title: "one page every 400 reads", pages: [1, 1, 1], reads: 400, isCold: false },
  { title: "one page, long after a large read", pages: [128, 1], reads: 400, isCold: false },
  { title: "one page every minute", pages: [1, 1], reads: 1, pauseMs: 60_000, isCold: false },
  { title: "one page every 100 reads", pages: [1, 1], reads: 100, isCold: true },
  { title: "128 kB of read-ahead every 400 reads", pages: [32, 32], reads: 400, isCold: true },
];

for (const { title, pages, reads, pauseMs = 0, isCold } of waitPatterns) {
  test(`a store that waits for ${title} is ${isCold ? "cold" : "warm"}`, (t) => {
    const { read } = detector(t);

    const states = pages.map((count) => {
      for (let done = 0; done < reads; done++) read({ ms: pauseMs, pages: 0 });
      return read({ ms: 2, pages: count });
    });

    assert.equal(states.includes(true), isCold);
  });
}

test("a store that waits every 100 reads is cold if the system counts only page faults", (t) => {
  const { read } = detector(t, { countPerPage: 1 });
  assert.equal(read(diskRead), false);
  for (let done = 0; done < 100; done++) read(memoryRead);
  assert.equal(read(diskRead), true);
});

test("a store stays cold while fetches often read from the disk, but not if they rarely do", async (t) => {
  const { read, fetch } = detector(t);
  assert.equal(read(diskRead), false);
  assert.equal(read(diskRead), true);

  for (let round = 0; round < 10; round++) {
    assert.equal(await fetch({ rows: 1_000, pages: 1 }), true);
  }

  assert.equal(await fetch({ rows: warmRowsMin, pages: 100 }), true);
  assert.equal(await fetch({ rows: warmRowsMin, pages: 100 }), false);
});

test("the modes always and never override the detection", async (t) => {
  const always = detector(t, { mode: "always" });
  assert.equal(always.read(memoryRead), true);
  assert.equal(await always.fetch({ rows: warmRowsMin }), true);

  const never = detector(t, { mode: "never" });
  assert.equal(never.read(diskRead), false);
  assert.equal(never.read(diskRead), false);
  assert.equal(never.cold.waitCount, 1);
});

const storeBytes = 2_500_000;

function storeFile(): string {
  const file = path.join(tempDir(), "data.mdb");
  fs.writeFileSync(file, Buffer.alloc(storeBytes));
  return file;
}

test("a cold store that fits in memory is preloaded, and is warm afterwards", async (t) => {
  const { cold, read } = detector(t, { file: storeFile(), memoryBytes: 2 * storeBytes });
  assert.equal(read(diskRead), false);
  assert.equal(read(diskRead), true);

  while (cold.isCold) await nextTurn();
  assert.equal(cold.preloadedBytes, storeBytes);
});

test("a store that takes more than half of the memory is not preloaded", async () => {
  const preload = new Preload(storeFile(), 2 * storeBytes - 2, () => 0);
  assert.equal(await preload.run(), false);
  assert.equal(preload.bytes, 0);
});

test("preloads run one at a time, pause nine times their duration, and can be stopped", async () => {
  let nowMs = 0;
  const preload = new Preload(storeFile(), 2 * storeBytes, () => nowMs);

  const first = preload.run();
  const concurrent = preload.run();
  nowMs = 1_000;
  assert.equal(await first, true);
  assert.equal(await concurrent, false);

  nowMs = 9_999;
  assert.equal(await preload.run(), false);

  nowMs = 10_000;
  assert.equal(await preload.run(), true);

  nowMs = 20_000;
  const stopped = preload.run();
  preload.stop();
  assert.equal(await stopped, false);
  assert.equal(preload.bytes, 2 * storeBytes);
});

test("a fetch reads all pages of a row in the newest state, into the same buffers", async (t) => {
  const directory = tempDir();
  const engine = new LmdbEngine({ directory, mapBytes: 1 << 26 });
  t.after(() => engine.close());
  const keyOf = (i: number): Buffer => Buffer.from(String(i).padStart(12, "0"));
  const write = async (first: number): Promise<void> => {
    const puts = Array.from({ length: 500 }, (_, i) => ({
      table: Table.key,
      key: keyOf(first + i),
      value: Buffer.alloc(i === 300 ? 600_000 : 1_000, `<${first + i}>`),
    }));
    assert.ifError(await new Promise((done) => engine.submit({ puts, deletes: [] }, done)));
  };

  const fetcher = new PageFetcher(path.join(directory, "data.mdb"));
  const readSync = t.mock.method(fs, "readSync");
  const fetch = (
    i: number,
    { version }: { version: number },
  ): { bytes: number; buffer: Buffer } => {
    readSync.mock.resetCalls();
    fetcher.fetch({ keys: keyOf(i), keyBytes: 12, version });
    const buffer = readSync.mock.calls.at(-1)?.arguments[1];
    assert.ok(Buffer.isBuffer(buffer) && buffer.includes(`<${i}><${i}>`));
    return { bytes: readSync.mock.calls.reduce((sum, { result = 0 }) => sum + result, 0), buffer };
  };

  await write(0);
  const small = fetch(7, { version: 1 });
  const long = fetch(300, { version: 1 });
  assert.ok(small.bytes < 600_000 && long.bytes >= 600_000);

  await write(500);
  assert.equal(fetch(507, { version: 2 }).buffer, small.buffer);
  assert.equal(fetch(800, { version: 2 }).buffer, long.buffer);
});

test("a scan notices each wait for the disk before it ends", () => {
  let nowMs = 0;
  let diskReads = 0;
  const cold = new LmdbColdReads("missing.mdb", defaults, {
    nowMs: () => nowMs,
    diskReads: () => diskReads,
  });

  const waitCounts = cold.timedScan((onRow) =>
    [1, 0, 1, 0, 1].map((pages) => {
      nowMs += 2 * pages;
      diskReads += pages;
      onRow(new Uint8Array(65_536));
      return cold.waitCount;
    }),
  );

  assert.deepEqual(waitCounts, [0, 0, 1, 1, 2]);
});

for (const name of engines) {
  test(`the threads fetch a table in runs, also after its file was reopened (${name})`, async (t) => {
    const engine = new LmdbEngine({ directory: tempDir(), mapBytes: 1 << 26, engine: name });
    t.after(() => engine.close());
    const value = Buffer.alloc(runBytes / 4);
    const puts = Array.from({ length: 9 }, (_, i) => ({
      table: Table.key,
      key: Buffer.of(i + 1),
      value,
    }));

    assert.equal(
      await new Promise((done) => engine.submit({ puts, deletes: [] }, done)),
      undefined,
    );

    const endOf = (from: number): Promise<number | undefined> =>
      new Promise((done) => engine.cold.fetchRun(Buffer.of(from), (end) => done(end?.[0])));
    const interrupted = endOf(0);
    engine.reopen(() => {});
    assert.equal(await interrupted, undefined);

    assert.deepEqual(await Promise.all([0, 4, 7].map(endOf)), [4, 7, undefined]);
  });
}

test("fetches end even if no thread can start", async (t) => {
  const threads = new FetchThreads("missing.mdb", 0, new URL("missing.js", import.meta.url));
  t.after(() => threads.close());
  const fetch = (): Promise<unknown> =>
    new Promise((done) => threads.run({ from: Buffer.of(0) }, done));

  assert.deepEqual(await Promise.all([fetch(), fetch()]), [undefined, undefined]);
  assert.equal(await fetch(), undefined);
});

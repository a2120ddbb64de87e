// One suite for every log: segments on real files, segments on a disk in memory, memory alone.
import assert from "node:assert/strict";
import path from "node:path";
import { test } from "node:test";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { AssertionFailure } from "../../../src/base/assert.ts";
import { LogIndex, MemberId, Term } from "../../../src/base/brand.ts";
import { FaultyDisk } from "../../../src/simulator/storage/faultyDisk.ts";
import { FsLogDisk } from "../../../src/storage/wal/diskFs.ts";
import type { RaftLog } from "../../../src/storage/wal/log.ts";
import { MemoryLog } from "../../../src/storage/wal/memoryLog.ts";
import { openRaftLog } from "../../../src/storage/wal/raftLog.ts";
import { contentsOf, entries, entry, hardState, membership, options } from "../wal/logFixture.ts";

interface Subject {
  readonly name: string;
  /** A new log, and how to open it again after a close. */
  make(): { log: RaftLog; reopen: () => RaftLog };
}

const folder = tempDir();
let folders = 0;

const subjects: readonly Subject[] = [
  { name: "segments on files, inline", make: () => onFiles("inline") },
  { name: "segments on files, pooled", make: () => onFiles("pooled") },
  {
    name: "segments in memory, nothing cached",
    make: () => {
      const disk = new FaultyDisk();
      const changed = { segmentBytesMax: 8192, recentBytesMax: 0 };
      return {
        log: openRaftLog(options(disk, changed)),
        reopen: () => openRaftLog(options(disk.clone(), { ...changed, mayCreate: false })),
      };
    },
  },
  {
    name: "memory",
    make: () => {
      const log = new MemoryLog({ membership });
      return { log, reopen: () => log.afterCrash() };
    },
  },
  {
    name: "memory, delayed",
    make: () => {
      const log = new MemoryLog({ membership, delay: (run) => void setImmediate(run) });
      return { log, reopen: () => log.afterCrash() };
    },
  },
];

function onFiles(sync: "inline" | "pooled"): { log: RaftLog; reopen: () => RaftLog } {
  const directory = path.join(folder, `${++folders}`);
  const open = (mayCreate: boolean): RaftLog =>
    openRaftLog(options(new FsLogDisk(directory), { sync, mayCreate }));
  return { log: open(true), reopen: () => open(false) };
}

/** Saves and waits until it is durable. */
function save(log: RaftLog, write: Parameters<RaftLog["save"]>[0], mustSync = true): Promise<void> {
  return new Promise((resolve, reject) => {
    const done = (error?: Error): void => (error ? reject(error) : resolve());
    if (log.save(write, mustSync, done)) resolve();
  });
}

/** One test per log. */
function onEach(title: string, run: (made: ReturnType<Subject["make"]>) => unknown): void {
  for (const subject of subjects) {
    test(`${subject.name}: ${title}`, async () => {
      await run(subject.make());
    });
  }
}

onEach("a new log is empty and knows its members", ({ log }) => {
  assert.equal(log.firstIndex(), 1);
  assert.equal(log.lastIndex(), 0);
  assert.equal(log.term(LogIndex(0)), 0);
  assert.equal(log.term(LogIndex(1)), undefined);

  const repair = undefined;
  assert.deepEqual(log.initialState(), {
    hardState: hardState({ term: 0, vote: 0n, commit: 0 }),
    membership,
    repair,
  });
  log.close();
});

onEach("a saved repair floor survives a restart", async ({ log, reopen }) => {
  const repair = { index: LogIndex(9), term: Term(2) };
  await save(log, {
    hardState: hardState({ term: 1, vote: 0n, commit: 0 }),
    entries: entries({ from: 1, to: 4 }),
  });
  await save(log, {
    hardState: hardState({ term: 2, vote: 0n, commit: 3 }),
    entries: [entry(4, { term: 2, bytes: 0 })],
    repair,
  });

  log.close();
  const again = reopen();

  assert.deepEqual(again.initialState().repair, repair);
  assert.equal(again.lastIndex(), 4);
  again.close();
});

onEach("saved entries are readable immediately and after a restart", async ({ log, reopen }) => {
  await save(log, {
    hardState: hardState({ term: 2, vote: 0xa2n, commit: 0 }),
    entries: entries({ from: 1, to: 4 }),
  });
  await save(log, {
    entries: [entry(4, { term: 2, bytes: 0 }), entry(5, { term: 2, bytes: 3000 })],
  });
  await save(log, {
    hardState: hardState({ term: 3, vote: 0xffffffffffffffffn, commit: 4 }),
    entries: [],
  });

  const picture = contentsOf(log);
  assert.equal(log.term(LogIndex(3)), 1);
  assert.equal(log.term(LogIndex(4)), 2);
  assert.equal(log.term(LogIndex(6)), undefined);

  log.close();
  const again = reopen();
  assert.deepEqual(contentsOf(again), picture);
  assert.equal(again.initialState().hardState.vote, MemberId(0xffffffffffffffffn));
  again.close();
});

onEach(
  "saved entries replace existing entries from their first index on",
  async ({ log, reopen }) => {
    await save(log, { entries: entries({ from: 1, to: 10 }) });

    await save(log, { entries: [entry(4, { term: 2 }), entry(5, { term: 2 })] });
    assert.equal(log.lastIndex(), 5);
    assert.equal(log.term(LogIndex(4)), 2);

    await save(log, { entries: [entry(6, { term: 3 })] });
    const picture = contentsOf(log);

    log.close();
    const again = reopen();
    assert.deepEqual(contentsOf(again), picture);
    again.close();
  },
);

onEach("reads stop at the byte limit, but give one entry at least", async ({ log }) => {
  const entryBytes = 100;
  await save(log, { entries: entries({ from: 1, to: 11, term: 1, bytes: entryBytes }) });
  const rows = [
    { from: 1, to: 11, bytesMax: 250, want: 2, reason: "the third would pass the limit" },
    { from: 1, to: 11, bytesMax: 300, want: 3, reason: "the limit is inclusive" },
    { from: 5, to: 11, bytesMax: 0, want: 1, reason: "never below one" },
    { from: 3, to: 3, bytesMax: 100, want: 0, reason: "an empty range" },
    { from: 11, to: 11, bytesMax: 100, want: 0, reason: "empty at the end" },
  ];

  for (const { from, to, bytesMax, want, reason } of rows) {
    const got = log.entries({ from: LogIndex(from), to: LogIndex(to), bytesMax });
    assert.equal(got.length, want, reason);
  }

  for (const [from, to] of [
    [0, 1],
    [5, 12],
    [6, 5],
  ] as const) {
    const range = { from: LogIndex(from), to: LogIndex(to), bytesMax: 1 };
    assert.throws(() => log.entries(range), AssertionFailure, `[${from}, ${to})`);
  }
  log.close();
});

onEach("non-contiguous entries fail an assertion", async ({ log }) => {
  await save(log, { entries: entries({ from: 1, to: 4, term: 2 }) });
  const rows = [
    { add: [entry(5, { term: 2 })], reason: "a gap" },
    { add: [entry(4, { term: 1 })], reason: "an older term" },
    { add: [entry(4, { term: 2 }), entry(6, { term: 2 })], reason: "a gap within" },
    { add: [entry(4, { term: 3 }), entry(5, { term: 2 })], reason: "terms go back within" },
    { add: [entry(0, { term: 2 })], reason: "before the first index" },
  ];

  for (const { add, reason } of rows) {
    assert.throws(() => log.save({ entries: add }, true, () => {}), AssertionFailure, reason);
  }
  assert.equal(log.lastIndex(), 3);
  log.close();
});

onEach("a snapshot replaces the log", async ({ log, reopen }) => {
  await save(log, {
    hardState: hardState({ term: 1, vote: 0n, commit: 3 }),
    entries: entries({ from: 1, to: 6 }),
  });
  const members = { ...membership, outgoing: [MemberId(9n)] };
  const snapshot = { index: LogIndex(100), term: Term(4), membership: members };

  await save(log, {
    snapshot,
    hardState: hardState({ term: 5, vote: 0n, commit: 100 }),
    entries: [entry(101, { term: 5 })],
  });

  assert.equal(log.firstIndex(), 101);
  assert.equal(log.lastIndex(), 101);
  assert.equal(log.term(LogIndex(100)), 4);
  assert.equal(log.term(LogIndex(99)), undefined);

  const picture = contentsOf(log);
  log.close();
  const again = reopen();
  assert.deepEqual(contentsOf(again), picture);
  assert.deepEqual(again.initialState().membership, members);
  again.close();
});

onEach("compaction removes the oldest entries and keeps the rest", async ({ log, reopen }) => {
  for (let i = 1; i < 60; i++) await save(log, { entries: [entry(i, { term: 1, bytes: 400 })] });
  await save(log, { hardState: hardState({ term: 1, vote: 0n, commit: 59 }), entries: [] });

  log.compact(LogIndex(40), { voters: [MemberId(7n)], outgoing: [], learners: [] });
  assert.equal(log.firstIndex(), 41);
  assert.equal(log.lastIndex(), 59);
  assert.equal(log.term(LogIndex(40)), 1);
  assert.equal(log.term(LogIndex(39)), undefined);

  log.compact(LogIndex(10), membership);
  assert.equal(log.firstIndex(), 41, "a second, lower compaction changes nothing");
  assert.throws(() => log.compact(LogIndex(60), membership), AssertionFailure);

  const picture = contentsOf(log);
  log.close();
  const again = reopen();
  assert.deepEqual(contentsOf(again), picture);

  await save(again, { entries: [entry(60)] });
  again.compact(LogIndex(60), membership);
  assert.equal(again.firstIndex(), 61);
  assert.equal(again.lastIndex(), 60);
  again.close();
});

onEach("saves complete in the order in which they were issued", async ({ log }) => {
  const finished: number[] = [];
  const saves = [1, 2, 3, 4, 5, 6].map((i) => {
    // The fourth only moves the commit: it may be lost, but it must not overtake.
    const commitOnly = i === 4;
    const write = commitOnly
      ? { hardState: hardState({ term: 0, vote: 0n, commit: 2 }), entries: [] }
      : { entries: [entry(i < 4 ? i : i - 1)] };
    return save(log, write, !commitOnly).then(() => finished.push(i));
  });

  await Promise.all(saves);
  assert.deepEqual(finished, [1, 2, 3, 4, 5, 6]);
  log.close();
});

onEach("a commit-only save survives a clean close", async ({ log, reopen }) => {
  await save(log, {
    hardState: hardState({ term: 1, vote: 0n, commit: 0 }),
    entries: entries({ from: 1, to: 4 }),
  });
  await save(log, { hardState: hardState({ term: 1, vote: 0n, commit: 3 }), entries: [] }, false);
  assert.equal(log.initialState().hardState.commit, 3);

  log.close();
  const again = reopen();
  assert.equal(again.initialState().hardState.commit, 3);
  again.close();
});

onEach(
  "a term or a vote is stored even if the caller says that no sync is needed",
  async ({ log, reopen }) => {
    const voted = hardState({ term: 7, vote: 0xa2n, commit: 0 });
    await save(log, { hardState: voted, entries: [] }, false);
    log.close();
    const again = reopen();
    assert.deepEqual(
      again.initialState().hardState,
      hardState({ term: 7, vote: 0xa2n, commit: 0 }),
    );
    again.close();
  },
);

for (const { name, make } of subjects) {
  test(`${name}: entry sizes are visited in order, also after compaction and restart`, async () => {
    const { log, reopen } = make();
    for (let index = 1; index <= 40; index++) {
      const one = entry(index, { term: 1, bytes: index % 2 ? 100 : 2000 });
      await new Promise<void>((resolve) => {
        if (log.save({ entries: [one] }, true, () => resolve())) resolve();
      });
    }
    log.compact(LogIndex(10), membership);

    const sizesOf = (each: RaftLog): Map<number, number> => {
      const sizes = new Map<number, number>();
      each.visitSizes((index, bytes) => sizes.set(index, bytes));
      return sizes;
    };

    const sizes = sizesOf(log);
    assert.deepEqual(
      [...sizes.keys()],
      Array.from({ length: 30 }, (_, i) => 11 + i),
    );
    const sum = [...sizes.values()].reduce((a, b) => a + b, 0);
    // Ends of segments are not known; heads and sectors come on top of the data.
    assert.ok(sum > 15 * 2000 && sum < 30 * 4096, `${sum} bytes`);

    log.close();
    assert.deepEqual(sizesOf(reopen()), sizes);
  });
}

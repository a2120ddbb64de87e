// The rules by which a log discards entries, one by one: bytes, peers, and what the store holds
// durably.
import assert from "node:assert/strict";
import test from "node:test";
import { LogIndex, MemberId, Term } from "../../../src/base/brand.ts";
import { spaceRules } from "../../../src/member/space/spaceRules.ts";
import { LogCompaction } from "../../../src/member/store/logCompaction.ts";
import type { PeerStatus } from "../../../src/raft/node.ts";
import { type Entry, EntryKind, type Membership } from "../../../src/raft/types.ts";
import { MemoryLog } from "../../../src/storage/wal/memoryLog.ts";

const mebibyte = 1 << 20;
const membership: Membership = { voters: [MemberId(1n)], outgoing: [], learners: [] };
const bounds = {
  snapshotEntries: 100,
  catchUpEntries: 10,
  snapshotBytes: 20 * mebibyte,
  catchUpBytes: 4 * mebibyte,
};

const entry = (index: number, bytes: number): Entry => ({
  index: LogIndex(index),
  term: Term(1),
  kind: EntryKind.normal,
  data: new Uint8Array(bytes),
});

class Fixture {
  readonly log = new MemoryLog({ membership });
  peers: PeerStatus[] = [];
  compaction: LogCompaction;

  constructor() {
    this.compaction = this.start(0);
  }

  /** An incarnation of the member, whose store holds what was applied up to there. */
  start(applied: number): LogCompaction {
    const raft = {
      membershipAt: () => membership,
      peers: () => this.peers,
      preferSnapshots: () => {},
    };
    const parts = { raft, log: this.log, bounds, idleTicksMax: 5, applied: LogIndex(applied) };
    this.compaction = new LogCompaction({ ...parts, rules: spaceRules });
    return this.compaction;
  }

  /** Saved and applied, not in the store. */
  append(count: number, bytes = 1): void {
    const first = this.log.lastIndex() + 1;
    const entries = Array.from({ length: count }, (_, i) => entry(first + i, bytes));
    this.log.save({ entries }, true, () => {});
    this.compaction.onApplied(entries);
  }

  flush(): void {
    this.compaction.onFlushed(this.log.lastIndex());
  }

  /** What the log begins behind after a tick. */
  base(keepFrom = Number.POSITIVE_INFINITY): number {
    this.compaction.tick(keepFrom);
    return this.log.firstIndex() - 1;
  }
}

test("the log is compacted up to a margin before the second-to-last store batch", () => {
  const fixture = new Fixture();
  fixture.append(110);
  assert.equal(fixture.base(), 0, "nothing is in the store");

  fixture.flush();
  assert.equal(fixture.base(), 0, "a power cut may undo the last batch");

  fixture.append(50);
  fixture.flush();
  assert.equal(fixture.base(), 100);
  assert.equal(fixture.log.lastIndex(), 160);

  fixture.append(50);
  fixture.flush();
  assert.equal(fixture.base(), 100, "a little at a time is not worth a sync");
});

test("a few large entries trigger log compaction by their size", () => {
  const fixture = new Fixture();
  fixture.append(23, mebibyte);
  fixture.flush();
  fixture.flush();
  assert.equal(fixture.base(), 0);

  fixture.append(2, mebibyte);
  fixture.flush();
  fixture.flush();
  assert.equal(fixture.base(), 21, "a margin of 4 MiB stays");
});

test("only a snapshot in progress or a slightly lagging peer delays log compaction", () => {
  const rows = [
    { reason: "a snapshot continues from 70", keepFrom: 70, peers: [], base: 70 },
    { reason: "an older snapshot", keepFrom: 20, peers: [], base: 0 },
    { reason: "a peer lags", peers: [{ match: 80, silentTicks: 0 }], base: 80 },
    { reason: "a peer that is silent", peers: [{ match: 80, silentTicks: 6 }], base: 290 },
    { reason: "a peer too far behind", peers: [{ match: 60, silentTicks: 0 }], base: 290 },
    {
      reason: "the slowest of two",
      base: 90,
      peers: [120, 90].map((match) => ({ match, silentTicks: 0 })),
    },
  ];

  for (const { reason, keepFrom, peers, base } of rows) {
    const fixture = new Fixture();
    fixture.append(300);
    fixture.flush();
    fixture.flush();
    fixture.peers = peers.map(({ match, silentTicks }, i) => {
      const id = MemberId(BigInt(i + 2));
      return { id, state: "replicate", match: LogIndex(match), silentTicks };
    });

    assert.equal(fixture.base(keepFrom), base, reason);
  }
});

test("trap: entries of earlier incarnations are compacted, however often the member restarts", () => {
  const fixture = new Fixture();
  for (let incarnation = 0; incarnation < 6; incarnation++) {
    fixture.append(8, mebibyte);
    fixture.flush();
    assert.ok(
      fixture.base() >= (incarnation < 3 ? 0 : 8),
      `life ${incarnation} begins at ${fixture.base()}`,
    );
    fixture.start(fixture.log.lastIndex());
  }

  // What a start found in the store is sure as soon as a batch followed.
  fixture.append(1, mebibyte);
  fixture.flush();
  assert.equal(fixture.base(), 44);
});

test("the last store batch counts only after a successful sync of the store", () => {
  const fixture = new Fixture();
  const completions: ((isSynced: boolean) => void)[] = [];
  const backend = { sync: (done: (isSynced: boolean) => void) => void completions.push(done) };
  fixture.append(110);
  fixture.flush();

  fixture.compaction.syncStore(backend);
  assert.equal(fixture.base(), 0, "the sync is in progress");

  completions.shift()?.(false);
  assert.equal(fixture.base(), 0, "the sync has failed");

  fixture.compaction.syncStore(backend);
  completions.shift()?.(true);
  assert.equal(fixture.base(), 100);
});

test("after a snapshot is installed, log compaction counts from its index", () => {
  const fixture = new Fixture();
  fixture.append(109);
  fixture.flush();
  fixture.flush();

  const snapshot = { index: LogIndex(500), term: Term(1), membership };
  fixture.log.save({ entries: [], snapshot }, true, () => {});
  fixture.compaction.onRestored(LogIndex(500));
  assert.equal(fixture.base(), 500);

  fixture.append(109);
  fixture.flush();
  fixture.flush();
  assert.equal(fixture.base(), 500);

  fixture.append(1);
  fixture.flush();
  fixture.flush();
  assert.equal(fixture.base(), 600);
});

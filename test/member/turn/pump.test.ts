// While a snapshot is installed, Raft receives messages but the pump defers the resulting work.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LogIndex, MemberId, Term } from "../../../src/base/brand.ts";
import { Prng } from "../../../src/base/prng.ts";
import { decodeFrame } from "../../../src/member/peer/frame.ts";
import { Outbox } from "../../../src/member/turn/outbox.ts";
import { Pump } from "../../../src/member/turn/pump.ts";
import type { Message } from "../../../src/raft/message.ts";
import { RaftNode } from "../../../src/raft/node.ts";
import { type Entry, EntryKind } from "../../../src/raft/types.ts";
import { MemoryLog } from "../../../src/storage/wal/memoryLog.ts";
import { defaults } from "../../raft/testMember.ts";

const self = MemberId(1n);
const leader = MemberId(2n);
const term = Term(3);
const membership = { voters: [self, leader], outgoing: [], learners: [] };
const meta = { index: LogIndex(10), term, membership };
const from = { from: leader, to: self, term };

const entry = (index: number): Entry => {
  return { index: LogIndex(index), term, kind: EntryKind.normal, data: Buffer.from(`${index}`) };
};

/** Entry `index`, and word that it is committed. */
const append = (index: number): Message => {
  const prevIndex = LogIndex(index - 1);
  const commit = LogIndex(index);
  return { kind: "append", ...from, prevIndex, prevTerm: term, commit, entries: [entry(index)] };
};

/** @param delay see `MemoryLog`. */
function follower(delay?: (complete: () => void) => void, committedBytesMax = 1 << 20) {
  const log = new MemoryLog({ membership, delay });
  const raft = new RaftNode(
    { ...defaults, id: self, applied: LogIndex(0), committedBytesMax },
    log,
    new Prng(1),
  );

  /** What the pump did, in order. */
  const done: string[] = [];
  const wakes: true[] = [];
  const failures: Error[] = [];
  const link = {
    send: (to: MemberId, bytes: Uint8Array) => {
      const frame = decodeFrame({ from: self, to, bytes });
      assert.ok(frame.kind !== "bad");
      for (const message of frame.messages) done.push(`${message.kind} ${indexOf(message)}`);
      return true;
    },
    sendBulk: () => true,
    onFrame: undefined,
    connected: () => true,
    close: () => {},
  };
  const outbox = new Outbox(link, () => {});
  const pump = new Pump({
    raft,
    log,
    outbox,
    hooks: {
      apply: (entries) => void done.push(...entries.map(({ index }) => `apply ${index}`)),
      onReads: ({ readsLost }) => void done.push(...readsLost.map((id) => `lost read ${id}`)),
      onAppended: () => {},
      onSnapshotSaved: () => void done.push(`saved ${log.base().index}`),
      wake: () => void wakes.push(true),
      fail: (error) => void failures.push(error),
    },
  });

  const turn = (hasTime?: () => boolean): readonly string[] => {
    pump.drain(hasTime);
    outbox.flush();
    assert.deepEqual(failures, []);
    return done.splice(0);
  };
  return { raft, log, pump, turn, wakes, failures };
}

const indexOf = (message: Message): number | string => ("index" in message ? message.index : "");

test("potentially large messages use separate frames if the link supports it", () => {
  const sent: string[] = [];
  const send = (to: MemberId, bytes: Uint8Array, isLong = false): boolean => {
    const frame = decodeFrame({ from: self, to, bytes });
    assert.ok(frame.kind !== "bad");
    sent.push(`${isLong ? "long" : "short"}: ${frame.messages.map(({ kind }) => kind)}`);
    return true;
  };

  const to = leader;
  const commit = LogIndex(0);
  const messages: readonly Message[] = [
    { ...append(1), from: self, to },
    { kind: "heartbeat", from: self, to, term, commit, readId: 0 },
    { kind: "forward", from: self, to, term: Term(0), datas: [Buffer.from("a")] },
  ];
  const plain = {
    send,
    sendBulk: () => true,
    onFrame: undefined,
    connected: () => true,
    close: () => {},
  };

  for (const link of [plain, { ...plain, separatesLongFrames: true }]) {
    const outbox = new Outbox(link, () => {});
    outbox.add(messages);
    outbox.flush();
  }

  assert.deepEqual(sent, [
    "short: append,heartbeat,forward",
    "short: heartbeat",
    "long: append,forward",
  ]);
});

test("nothing is saved, sent or applied until a received snapshot is installed", () => {
  const { raft, log, pump, turn } = follower();

  raft.step({ kind: "snapshot", ...from, meta });
  assert.deepEqual(turn(), ["saved 10", "appendReply 10"]);
  assert.ok(pump.isHeld);

  for (const index of [11, 12]) {
    raft.step(append(index));
    assert.deepEqual(turn(), [], `entry ${index}`);
    assert.equal(log.lastIndex(), 10, "its write would be one of the state of before");
  }

  // A second one, as a leader sends that has not heard of the first.
  raft.step({ kind: "snapshot", ...from, meta });
  assert.deepEqual(turn(), []);

  raft.applied(meta.index);
  pump.resume();
  assert.deepEqual(turn(), ["apply 11", "apply 12", "appendReply 12"]);
});

test("processing pauses when the write of a snapshot starts, not when it completes", () => {
  const writes: (() => void)[] = [];
  const { raft, log, pump, turn } = follower((complete) => void writes.push(complete));

  raft.step({ kind: "snapshot", ...from, meta });
  raft.step(append(11));
  assert.deepEqual(turn(), []);
  raft.step(append(12));
  assert.deepEqual(turn(), []);
  assert.deepEqual(
    { lastIndex: log.lastIndex(), writes: writes.length },
    { lastIndex: 11, writes: 1 },
    "one write, of what came with it",
  );

  for (const complete of writes.splice(0)) complete();
  assert.deepEqual(turn(), ["saved 10", "appendReply 11"]);

  raft.applied(meta.index);
  pump.resume();
  assert.deepEqual(turn(), ["apply 11"]);

  for (const complete of writes.splice(0)) complete();
  assert.deepEqual(turn(), ["apply 12", "appendReply 12"]);
});

test("a backlog is applied over several turns, and messages are handled between them", () => {
  const { raft, turn, wakes } = follower(undefined, 1);
  const entries = [1, 2, 3, 4].map(entry);
  const start = { prevIndex: LogIndex(0), prevTerm: Term(0), commit: LogIndex(4) };
  raft.step({ kind: "append", ...from, ...start, entries });
  const noTime = (): boolean => false;

  const done = [...turn(noTime)];
  assert.ok(!done.includes("apply 4"));

  for (let turns = 1; turns <= 6; turns++) {
    raft.step({ kind: "heartbeat", ...from, commit: LogIndex(4), readId: turns });
    const received = turn(noTime);
    assert.ok(
      received.some((what) => what.startsWith("heartbeatReply")),
      `turn ${turns}: ${received}`,
    );
    done.push(...received);
  }

  assert.deepEqual(
    done.filter((what) => what.startsWith("apply")),
    ["apply 1", "apply 2", "apply 3", "apply 4"],
  );
  assert.ok(wakes.length >= 3, "somebody has to go on");
});

test("entries are not acknowledged after a failed write, even if a later write succeeds", (t) => {
  const { raft, log, turn, failures } = follower();
  const save = log.save.bind(log);
  const writes: ((error?: Error) => void)[] = [];
  t.mock.method(log, "save", (...[write, mustSync, done]: Parameters<typeof save>) => {
    save(write, mustSync, done);
    writes.push(done);
    return false;
  });

  const uncommitted = { kind: "append", ...from, commit: LogIndex(0) } as const;
  raft.step({ ...uncommitted, prevIndex: LogIndex(0), prevTerm: Term(0), entries: [entry(1)] });
  assert.deepEqual(turn(), []);
  raft.step({ ...uncommitted, prevIndex: LogIndex(1), prevTerm: term, entries: [entry(2)] });
  assert.deepEqual(turn(), []);
  assert.equal(writes.length, 2);

  const error = new Error("EIO");
  writes[0]?.(error);
  writes[1]?.();
  assert.deepEqual(failures.splice(0), [error]);
  assert.deepEqual(turn(), []);
});

test("a repeated append is not acknowledged before the first one is durable", () => {
  const writes: (() => void)[] = [];
  const { raft, turn } = follower((complete) => void writes.push(complete));
  const start = { prevIndex: LogIndex(0), prevTerm: Term(0), commit: LogIndex(0) };

  for (let i = 0; i < 2; i++) {
    raft.step({ kind: "append", ...from, ...start, entries: [entry(1)] });
    assert.deepEqual(turn(), []);
  }
  assert.equal(writes.length, 1);

  writes[0]?.();
  assert.deepEqual(turn(), ["appendReply 1", "appendReply 1"]);
});

test("a read that no leader can confirm is reported as lost", () => {
  const { raft, turn } = follower();
  raft.readIndex(7);
  assert.deepEqual(turn(), ["lost read 7"]);
});

test("the log is asked to cache the entries that are applied next, unless applying is paused", () => {
  const cacheAfter = (mayApply: boolean): LogIndex => {
    const config = { ...defaults, id: self, applied: LogIndex(0), mayApply: () => mayApply };
    const raft = new RaftNode(config, new MemoryLog({ membership }), new Prng(1));
    const start = { prevIndex: LogIndex(0), prevTerm: Term(0), commit: LogIndex(3) };
    raft.step({ kind: "append", ...from, ...start, entries: [1, 2, 3, 4].map(entry) });
    return raft.ready().cacheAfter;
  };

  assert.equal(cacheAfter(true), 0, "the committed entries are not durable here yet");
  assert.equal(cacheAfter(false), 3);
});

// A member begins only where its log and its store meet.

import assert from "node:assert/strict";
import test from "node:test";
import { LogIndex, MemberId, Term } from "../../src/base/brand.ts";
import { silentLog } from "../../src/base/ports.ts";
import { Prng } from "../../src/base/prng.ts";
import { bootMember } from "../../src/member/boot.ts";
import type { Member } from "../../src/member/member.ts";
import { defaultMemberSettings } from "../../src/member/settings.ts";
import { type Entry, EntryKind } from "../../src/raft/types.ts";
import { encodeSavedState, freshState, savedStateKey } from "../../src/state/mvcc/savedState.ts";
import { Table } from "../../src/storage/engine.ts";
import { MemoryBackend } from "../../src/storage/memory/memoryBackend.ts";
import { MemoryEngine } from "../../src/storage/memory/memoryEngine.ts";
import { LogFault } from "../../src/storage/wal/log.ts";
import { MemoryLog } from "../../src/storage/wal/memoryLog.ts";

const id = MemberId(1n);
const membership = { voters: [id], outgoing: [], learners: [] };

/** A log of entries (compacted, last]. */
function logOf({ compacted, last }: { compacted: number; last: number }): MemoryLog {
  const log = new MemoryLog({ membership });
  const entries: Entry[] = [];
  for (let i = 1; i <= last; i++) {
    const data = new Uint8Array(0);
    entries.push({ term: Term(1), index: LogIndex(i), kind: EntryKind.barrier, data });
  }
  log.save({ entries }, true, () => assert.fail("it is durable at once"));
  log.compact(LogIndex(compacted), membership);
  return log;
}

function storeAt(applied: number): MemoryEngine {
  const deferred: (() => void)[] = [];
  const engine = new MemoryEngine({ defer: (run) => void deferred.push(run) });
  if (applied === 0) return engine;

  const saved = { ...freshState, applied: { index: LogIndex(applied), term: Term(1) } };
  const row = { table: Table.meta, key: savedStateKey, value: encodeSavedState(saved) };
  engine.submit({ puts: [row], deletes: [] }, (error) => assert.equal(error, undefined));
  for (const run of deferred) run();
  return engine;
}

function boot(raftLog: MemoryLog, engine: MemoryEngine): Member {
  const identity = { clusterId: 9n, id, incarnation: 1, members: [] };
  return bootMember(
    { identity, settings: defaultMemberSettings },
    {
      clock: { nowMs: () => 0 },
      random: new Prng(1),
      log: silentLog,
      link: {
        send: () => false,
        sendBulk: () => false,
        onFrame: undefined,
        connected: () => false,
        close: () => {},
      },
      raftLog,
      backend: new MemoryBackend({ defer: (run) => run() }, engine),
      requestTurn: () => {},
      fail: (error) => assert.fail(error),
    },
  );
}

test("a single member becomes leader without waiting for an election timeout", () => {
  const member = boot(logOf({ compacted: 0, last: 3 }), storeAt(0));
  // No tick in between.
  for (let turns = 0; turns < 4; turns++) member.turn();
  assert.equal(member.service.status().role, "leader");
});

test("a member that joined and knows no voters yet restarts during a log repair", () => {
  const log = new MemoryLog({ membership: { ...membership, voters: [] } });
  log.save({ entries: [], repair: { index: LogIndex(3), term: Term(1) } }, true, () => {});
  assert.equal(boot(log, storeAt(0)).internals.writeObstacle, "log repair");
});

test("the status tells whether the store or the log has caused a repair", () => {
  const voters = [id, MemberId(2n), MemberId(3n)];
  const base = { index: LogIndex(4), term: Term(1), membership: { ...membership, voters } };
  const causeOf = (log: MemoryLog, applied: number): string => {
    const { isRepairing, hasLostStore } = boot(log, storeAt(applied)).service.status();
    return isRepairing ? (hasLostStore ? "store" : "log") : "none";
  };

  const intact = new MemoryLog({ membership });
  const damaged = new MemoryLog({ membership });
  intact.save({ entries: [], snapshot: base }, true, () => {});
  damaged.restart(base, { index: LogIndex(9), term: Term(1) });

  assert.equal(causeOf(intact, 4), "none");
  assert.equal(causeOf(intact, 0), "store");
  assert.equal(causeOf(intact, 0), "store", "also after a restart during the repair");
  assert.equal(causeOf(damaged, 4), "log");
});

test("if the store is lost during a repair, the later of the old floor and the log's end is the floor", () => {
  const voters = [id, MemberId(2n), MemberId(3n)];
  const base = { index: LogIndex(4), term: Term(1), membership: { ...membership, voters } };
  const data = new Uint8Array(0);
  const kind = EntryKind.barrier;
  const entries = [5, 6, 7].map((i) => ({ term: Term(2), index: LogIndex(i), kind, data }));
  const at = (index: number, term: number) => ({ index: LogIndex(index), term: Term(term) });

  for (const { old, expected } of [
    { old: at(5, 2), expected: at(7, 2) },
    { old: at(9, 2), expected: at(9, 2) },
    // An idle leader of term 2 has no entry 9, and one of term 3 has no entry 7.
    { old: at(9, 1), expected: at(7, 2) },
    { old: at(5, 3), expected: at(5, 3) },
  ]) {
    const log = new MemoryLog({ membership });
    log.restart(base, old);
    log.save({ entries }, true, () => {});

    boot(log, storeAt(0));
    assert.deepEqual(log.initialState().repair, expected);
  }
});

const rows = [
  { compacted: 0, last: 9, applied: 0, reason: "the store is new: all of it comes from the log" },
  { compacted: 4, last: 9, applied: 4, reason: "the log begins right behind the store" },
  { compacted: 4, last: 9, applied: 9, reason: "the store holds the whole log" },
  { compacted: 0, last: 9, applied: 10, lost: /log has lost.*ends at 9.*holds entry 10/ },
  { compacted: 4, last: 9, applied: 3, lost: /store has lost.*ends at 3.*begins at 5/ },
  { compacted: 4, last: 9, applied: 0, lost: /store has lost.*ends at 0.*begins at 5/ },
];

for (const { compacted, last, applied, reason, lost } of rows) {
  test(`boot with log (${compacted}, ${last}] and store at ${applied}: ${reason ?? lost?.source}`, () => {
    const run = (): Member => boot(logOf({ compacted, last }), storeAt(applied));
    if (lost === undefined) {
      assert.equal(run().service.status().applied, applied);
      return;
    }

    assert.throws(run, (error: unknown) => {
      assert.ok(error instanceof LogFault, "a fault of the disk, not a mistake of ours");
      assert.equal(error.failure.kind, "unlikeStore");
      assert.match(error.message, lost);
      return true;
    });
  });
}

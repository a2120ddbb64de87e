// Defragmentation keeps serving, survives a crash at any step, and yields to an incoming snapshot.
import assert from "node:assert/strict";
import test from "node:test";
import { parseOperations } from "../../../src/admin/metrics/operations.ts";
import type { MemberId } from "../../../src/base/brand.ts";
import { Histogram } from "../../../src/base/collections/histogram.ts";
import { errStopped, errTooManyRequests } from "../../../src/base/errors.ts";
import { silentLog } from "../../../src/base/ports.ts";
import { Scheduler } from "../../../src/member/scheduler.ts";
import {
  copyRestartsMax,
  Defragment,
  defragmentsMax,
} from "../../../src/member/store/defragment.ts";
import { copyRowsMax } from "../../../src/member/store/storeCopy.ts";
import { StoreLocks } from "../../../src/member/store/storeLocks.ts";
import { writeOperations } from "../../../src/server/metrics/doctorFamilies.ts";
import { override } from "../../../src/simulator/doubles.ts";
import { Table } from "../../../src/storage/engine.ts";
import { MemoryBackend } from "../../../src/storage/memory/memoryBackend.ts";
import { MemoryEngine } from "../../../src/storage/memory/memoryEngine.ts";
import type { IncomingStore } from "../../../src/storage/storeBackend.ts";
import { MetricsText } from "../../../src/telemetry/metricsText.ts";
import { command } from "../../state/apply/support.ts";
import { numbered } from "../../storage/lmdb/storeFixture.ts";
import { assertEqualStates, compact, hashOf, kindOf, put } from "../support.ts";
import { ask, defragMetrics, putMany, type ReceivedChange, started } from "./defragmentSupport.ts";

test("the metrics show the progress of a compaction and a defragmentation", () => {
  const cluster = started(1);
  const leader = cluster.leader();
  putMany(cluster, 4 * copyRowsMax);

  const operations = (): ReturnType<typeof parseOperations> => {
    const text = new MetricsText();
    // Later, so that there is an estimate.
    const numbers = leader.internals.numbers();
    writeOperations(text, { ...numbers, nowMs: numbers.nowMs + 10_000 });
    return parseOperations(text.take());
  };
  const seen: ReturnType<typeof parseOperations>[number][] = [];
  cluster.onStep = () => void seen.push(...operations());

  ask(leader);
  cluster.tick(20);
  compact(leader, 4 * copyRowsMax);
  cluster.tick(20);

  for (const kind of ["defragment", "compaction"]) {
    const own = seen.filter((one) => one.kind === kind && one.ratio > 0 && one.ratio < 1);
    assert.ok(new Set(own.map(({ ratio }) => ratio)).size > 1, kind);
    assert.ok(
      own.every(({ remainingSec = 0 }) => remainingSec > 0),
      kind,
    );
  }
  assert.deepEqual(operations(), []);
});

test("puts, reads and compaction continue during a defragmentation, and concurrent requests share it", () => {
  const cluster = started(1);
  const leader = cluster.leader();
  putMany(cluster, 3 * copyRowsMax);

  const first = ask(leader);
  let isOver = false;
  let during = 0;
  let second: ReceivedChange | undefined;
  const results = [compact(leader, 2 * copyRowsMax)];
  cluster.onStep = () => {
    isOver ||= first.done > 0;
    if (isOver || defragMetrics(leader).inFlight !== 1 || during >= 40) return;
    second ??= ask(leader);
    results.push(put(leader, `key${during}`, `during ${during++}`));
    // Time passes, so that batches leave.
    cluster.pass(100);
  };
  cluster.tick(20);
  cluster.onStep = () => {};

  assert.deepEqual(
    [first, second],
    [
      { done: 1, error: undefined },
      { done: 1, error: undefined },
    ],
  );
  assert.ok(during > 5, `${during} puts meanwhile`);
  for (const result of results) assert.ok(["put", "compact"].includes(kindOf(result)));
  assert.deepEqual(defragMetrics(leader), { inFlight: 0, completed: 1 });
  assertEqualStates(cluster);

  // And what is in the store is the whole of it.
  const { id } = leader;
  const hash = hashOf(cluster, id);
  cluster.tick(5);
  cluster.crash(id);
  cluster.start(id);
  cluster.tick(40);
  assert.deepEqual(hashOf(cluster, id), hash);
});

test("a defragmentation completes while a large deletion is partly written", () => {
  const cluster = started(1);
  const leader = cluster.leader();
  for (let i = 0; i < 4 * copyRowsMax; i++) put(leader, `key${i}`, "v");
  cluster.tick(5);

  const requested = ask(leader);
  const { kind, body } = command.delete("k", "l");
  leader.service.propose(kind, body, { onOutcome() {}, onRejected: assert.fail });
  cluster.tick(20);
  assert.deepEqual(requested, { done: 1, error: undefined });

  cluster.crash(leader.id);
  cluster.start(leader.id);
  cluster.tick(40);
  assertEqualStates(cluster);
});

test("a crash at any step of a defragmentation loses no data", () => {
  let died = 0;
  for (let step = 1, isOver = false; !isOver; step += 3) {
    const cluster = started(2);
    putMany(cluster, copyRowsMax + 100);
    const { id } = cluster.leader();
    const requested = ask(cluster.leader());
    const results = [put(cluster.leader(), "late", "1"), compact(cluster.leader(), 100)];

    let steps = 0;
    cluster.onStep = () => {
      if (++steps !== step) return;
      isOver = requested.done > 0;
      died++;
      cluster.crash(id);
      cluster.start(id);
    };
    cluster.tick(60);
    cluster.onStep = () => {};

    assert.deepEqual(cluster.faults, []);
    assert.equal(results.length, 2);
    assertEqualStates(cluster);
  }

  assert.ok(died > 5, `${died} times`);
});

test("an incoming snapshot takes priority over a defragmentation, which restarts afterwards", () => {
  const compaction = { snapshotEntries: 4, catchUpEntries: 2 };
  const cluster = started(3, { compaction });
  const away = cluster.ids.find((id) => id !== cluster.leader().id) as MemberId;
  putMany(cluster, 3 * copyRowsMax);
  cluster.cut.add(away);
  for (let i = 0; i < 20; i++) putMany(cluster, 1);
  cluster.cut.clear();

  const requested = ask(cluster.member(away));
  // The offer comes while the rows are read.
  let wasUnderWay = false;
  let gaveWay = false;
  cluster.onStep = () => {
    const { isDefragmenting, receivingFrom } = cluster.member(away).internals.numbers();
    assert.ok(!isDefragmenting || receivingFrom === undefined, "one store beside the one in use");
    wasUnderWay ||= isDefragmenting;
    gaveWay ||= wasUnderWay && receivingFrom !== undefined && requested.done === 0;
  };
  cluster.tick(40);
  cluster.onStep = () => {};

  assert.ok(gaveWay);
  assert.deepEqual(requested, { done: 1, error: undefined });
  assert.deepEqual(cluster.faults, []);
  assertEqualStates(cluster);
});

test("a store copy waits for one compaction, restarts after too many changes, and finally pauses store writes", () => {
  const deferred: (() => void)[] = [];
  const backend = new MemoryBackend({ defer: (run) => void deferred.push(run) });
  const runDeferred = (): void => {
    for (const run of deferred.splice(0)) run();
  };
  const rows = numbered({ from: 0, to: 3 * copyRowsMax, valueBytes: 10 });
  backend.engine.submit({ puts: rows, deletes: [] }, () => {});
  runDeferred();

  const current = { store: { compactedRevision: 5, sweptRevision: 4 } };
  const scheduler = new Scheduler({ clock: { nowMs: () => 0 }, requestTurn() {} });
  const locks = new StoreLocks({
    isWriterIdle: () => true,
    isPinned: () => false,
    isReceiving: () => false,
  });
  const run = (): void => {
    scheduler.turn();
    scheduler.turn();
  };
  const defragment = new Defragment({
    backend,
    clock: { nowMs: () => 0 },
    log: silentLog,
    scheduler,
    locks,
    changedKeysMax: 10,
    fail: (error) => assert.fail(error),
    state: { current },
    tookSec: new Histogram([1]),
  });

  let done = 0;
  defragment.add({ onResult: () => void done++, onRejected: (error) => assert.fail(error) });
  run();

  // Others come before its rows are gone, all the time.
  current.store = { compactedRevision: 9, sweptRevision: 4 };
  run();
  assert.equal(defragment.isRunning, false);

  current.store = { compactedRevision: 12, sweptRevision: 5 };
  run();
  assert.equal(defragment.isRunning, true);

  current.store = { compactedRevision: 12, sweptRevision: 12 };
  const batch = { puts: rows.slice(0, 10), deletes: [] };
  for (let times = 0; times < copyRestartsMax; times++) {
    run();
    assert.equal(defragment.isRunning, true);
    defragment.onBatch(batch);
    assert.deepEqual(
      { isRunning: defragment.isRunning, pausesWrites: !locks.canWrite() },
      { isRunning: false, pausesWrites: false },
    );
  }

  run();
  defragment.onBatch(batch);
  runDeferred();
  run();
  assert.deepEqual(
    { isRunning: defragment.isRunning, pausesWrites: !locks.canWrite() },
    { isRunning: true, pausesWrites: true },
  );

  for (let i = 0; i < 20 && done === 0; i++) {
    runDeferred();
    run();
  }
  assert.equal(done, 1);
  assert.equal(backend.engine.rowCount(Table.key), rows.length);
});

test("a defragmentation fails on a full disk, and the member keeps running", () => {
  let isFull = false;
  class Tight extends MemoryEngine {}
  const cluster = started(4, {
    engineOf: (options: ConstructorParameters<typeof MemoryEngine>[0]) => new Tight(options),
  });
  putMany(cluster, 10);
  const member = cluster.leader();

  const { submit } = MemoryEngine.prototype;
  // What is built beside is no engine of this test.
  MemoryEngine.prototype.submit = function (batch, done) {
    if (!isFull || this instanceof Tight) submit.call(this, batch, done);
    else submit.call(this, { puts: [], deletes: [] }, () => done(new Error("ENOSPC")));
  };

  try {
    isFull = true;
    const requested = ask(member);
    cluster.tick(3);
    assert.equal(requested.error?.message, "etcdserver: cannot defragment: ENOSPC");
    isFull = false;
    const again = ask(member);
    cluster.tick(3);
    assert.equal(again.done, 1);
  } finally {
    MemoryEngine.prototype.submit = submit;
  }

  assert.deepEqual(cluster.faults, []);
  putMany(cluster, 10);
  assertEqualStates(cluster);
});

test("a member continues if a failed replacement has left its store in use", (t) => {
  const cluster = started(4);
  putMany(cluster, 10);
  const { begin } = MemoryBackend.prototype;
  t.mock.method(MemoryBackend.prototype, "begin", function (this: MemoryBackend): IncomingStore {
    const incoming = begin.call(this);
    return override(incoming, {
      replace: (done) => {
        incoming.abandon();
        done(new Error("EXDEV"), true);
      },
    });
  });

  const requested = ask(cluster.leader());
  cluster.tick(3);
  assert.equal(requested.error?.message, "etcdserver: cannot defragment: EXDEV");
  assert.deepEqual(cluster.faults, []);
  putMany(cluster, 10);
  assertEqualStates(cluster);
});

test("pending defragmentation requests are limited, and rejected when the member stops", () => {
  const cluster = started(5);
  const member = cluster.leader();
  putMany(cluster, 10);

  const requested = Array.from({ length: defragmentsMax + 1 }, () => ask(member));
  assert.equal(requested.at(-1)?.error, errTooManyRequests);

  member.handle({ kind: "stop" });
  assert.equal(requested[0]?.error, errStopped);
  assert.equal(ask(member).error, errStopped);

  // Nor does any other long work keep its caller waiting.
  const reported: unknown[] = [];
  member.service.hashKv(0, {
    onResult: () => {},
    onRejected: (error) => void reported.push(error),
  });
  member.service.compactionSettled(1, () => void reported.push("settled"));
  assert.deepEqual(reported, [errStopped, "settled"]);
});

test("a physical compaction does not wait for a later compaction", () => {
  const cluster = started(11);
  const leader = cluster.leader();
  putMany(cluster, 200);
  const release = leader.internals.applier.store.hold(100);
  const settled: number[] = [];
  for (const revision of [100, 200]) compact(leader, revision);
  cluster.settle();

  for (const at of [100, 200]) leader.service.compactionSettled(at, () => void settled.push(at));
  cluster.tick(5);
  assert.deepEqual(settled, [100]);

  release();
  cluster.tick(5);
  assert.deepEqual(settled, [100, 200]);
});

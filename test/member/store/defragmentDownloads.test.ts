// Snapshot downloads keep the old store open. A defragmentation waits for them, within limits.
import assert from "node:assert/strict";
import test from "node:test";
import { type EtcdError, errDownloadInterrupted } from "../../../src/base/errors.ts";
import { copyRowsMax, heldMsMax } from "../../../src/member/store/storeCopy.ts";
import {
  AlarmAction,
  AlarmKind,
  encodeAlarmRequest,
} from "../../../src/protocol/proto/maintenanceCodec.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { CommandKind } from "../../../src/state/apply/command.ts";
import { Table } from "../../../src/storage/engine.ts";
import { MemoryEngine } from "../../../src/storage/memory/memoryEngine.ts";
import { DownloadReceiver } from "../../support/downloadReceiver.ts";
import { assertEqualStates, compact, kindOf, put } from "../support.ts";
import { ask, defragMetrics, putMany, started } from "./defragmentSupport.ts";

test("a defragmentation waits for an outgoing snapshot and keeps its copy up to date", () => {
  const cluster = started(6);
  const leader = cluster.leader();
  putMany(cluster, 2 * copyRowsMax, "v".repeat(1_000));
  const taken = { bytes: 0, wanted: 0, error: "", isOver: false };
  const run = leader.service.downloads.open({
    onBegin: (fileBytes) => {
      taken.wanted = fileBytes;
    },
    onBytes: ({ length }) => {
      taken.bytes += length;
      return false;
    },
    onEnd: () => {
      taken.isOver = true;
    },
    onRejected: ({ message }) => {
      taken.error = message;
    },
  });
  cluster.tick(5);
  assert.ok(taken.bytes > 0 && taken.bytes < taken.wanted, `${taken.bytes} of ${taken.wanted}`);

  const requested = ask(leader);
  for (let i = 0; i < 40; i++) {
    const result = put(leader, `beside${i}`, "1");
    cluster.tick(1);
    assert.equal(kindOf(result), "put");
  }
  assert.deepEqual(
    { inFlight: defragMetrics(leader).inFlight, done: requested.done, error: taken.error },
    { inFlight: 1, done: 0, error: "" },
  );

  for (let i = 0; i < 1_000 && !taken.isOver; i++) {
    run.resume();
    cluster.settle();
  }
  assert.deepEqual(
    { bytes: taken.bytes, error: taken.error, isOver: taken.isOver },
    { bytes: taken.wanted, error: "", isOver: true },
  );

  cluster.tick(10);
  assert.deepEqual(requested, { done: 1, error: undefined });
  assertEqualStates(cluster);
});

test("a defragmentation interrupts a slow reader after a timeout and does not wait for it again", () => {
  const cluster = started(7);
  const leader = cluster.leader();
  putMany(cluster, 2 * copyRowsMax, "v".repeat(1_000));
  const rejected: EtcdError[] = [];
  const run = leader.service.downloads.open({
    onBegin: () => {},
    onBytes: () => false,
    onEnd: () => assert.fail("ended"),
    onRejected: (error) => void rejected.push(error),
  });
  cluster.tick(5);
  assert.equal(leader.internals.numbers().openDownloads, 1);

  const requested = ask(leader);
  // It takes a piece now and then: never long enough without to be given up for that alone.
  for (let passed = 0; passed < heldMsMax - 120_000; passed += 60_000) {
    run.resume();
    cluster.tick(1);
    cluster.pass(60_000);
  }
  assert.deepEqual({ done: requested.done, rejected }, { done: 0, rejected: [] });

  cluster.pass(120_000);
  cluster.tick(5);
  assert.equal(requested.done, 1);

  // It has not been notified, because it is not reading, but its snapshot is gone.
  assert.equal(leader.internals.numbers().openDownloads, 0);
  const again = ask(leader);
  cluster.tick(5);
  assert.equal(again.done, 1);

  run.resume();
  cluster.tick(1);
  assert.deepEqual(rejected, [errDownloadInterrupted]);
  assertEqualStates(cluster);
});

test("compacted rows are removed before the copy starts, and while it waits for a download", () => {
  const engines: MemoryEngine[] = [];
  const cluster = started(8, {
    engineOf: (options: ConstructorParameters<typeof MemoryEngine>[0]) => {
      const engine = new MemoryEngine(options);
      engines.push(engine);
      return engine;
    },
  });
  const leader = cluster.leader();
  const rows = (): number => engines[cluster.ids.indexOf(leader.id)]?.rowCount(Table.key) ?? 0;
  const many = 4 * copyRowsMax;
  putMany(cluster, many);
  assert.ok(rows() >= many);

  /** Rows in the store while it is rebuilt. */
  const seen: number[] = [];
  cluster.onStep = () => {
    if (leader.internals.numbers().isDefragmenting) seen.push(rows());
  };

  assert.equal(kindOf(compact(leader, many)), "waiting");
  cluster.settle();
  const behind = ask(leader);
  cluster.tick(20);
  assert.equal(behind.done, 1);
  assert.ok(seen.length > 0);
  assert.ok(Math.max(...seen) < 100, `${Math.max(...seen)} rows`);

  putMany(cluster, many);

  // A reader lets it last.
  const run = leader.service.downloads.open({
    onBegin: () => {},
    onBytes: () => false,
    onEnd: () => {},
    onRejected: (error) => assert.fail(error),
  });

  cluster.tick(5);
  const before = ask(leader);
  cluster.tick(1);
  const dropping = compact(leader, leader.service.status().revision);
  cluster.tick(30);
  assert.deepEqual(
    { dropping: kindOf(dropping), done: before.done },
    { dropping: "compact", done: 0 },
  );
  assert.ok(rows() < 100, `${rows()} rows`);

  const after = ask(leader);
  run.cancel();
  cluster.tick(1);
  assert.deepEqual({ before: before.done, after: after.done }, { before: 1, after: 1 });
  assert.deepEqual(
    defragMetrics(leader),
    { inFlight: 0, completed: 3 },
    "the request after the compaction gets a new copy",
  );
  assertEqualStates(cluster);
});

test("a download that starts at any step of a defragmentation is complete", () => {
  for (let step = 1, isOver = false; !isOver; step++) {
    const cluster = started(9);
    const leader = cluster.leader();
    putMany(cluster, 10, "v".repeat(50_000));

    const requested = ask(leader);
    let steps = 0;
    let taker: DownloadReceiver | undefined;
    cluster.onStep = () => {
      if (++steps !== step) return;
      isOver = requested.done > 0;
      taker = new DownloadReceiver(leader.service);
    };
    cluster.tick(5);

    assert.deepEqual(
      { isEnded: taker?.isEnded, done: requested.done },
      { isEnded: true, done: 1 },
      `step ${step}`,
    );
  }
});

test("a stalled download does not block a defragmentation during a NOSPACE alarm", () => {
  const cluster = started(10);
  const leader = cluster.leader();
  putMany(cluster, 10, "v".repeat(50_000));
  leader.service.downloads.open({
    onBegin() {},
    onBytes: () => false,
    onEnd() {},
    onRejected() {},
  });

  const requested = ask(leader);
  cluster.tick(40);
  assert.equal(requested.done, 0);

  const alarm = { action: AlarmAction.activate, memberId: leader.id, alarm: AlarmKind.noSpace };
  const body = encodeAlarmRequest(new Writer(), alarm);
  leader.service.propose(CommandKind.alarm, body, { onOutcome() {}, onRejected: assert.fail });
  cluster.tick(5);
  assert.equal(requested.done, 1);
});

test("a stalled download is interrupted only once the store has grown beyond its quota", () => {
  const quota = { bytes: 2 ** 30 };
  const cluster = started(10, { quota });
  const leader = cluster.leader();
  const errors: EtcdError[] = [];
  const onRejected = (error: EtcdError): void => void errors.push(error);
  const grow = (): void => {
    putMany(cluster, 10, "v".repeat(50_000));
    cluster.tick(20);
  };

  grow();
  quota.bytes = 1_000;
  cluster.tick(20);
  leader.service.downloads.open({ onBegin() {}, onBytes: () => false, onEnd() {}, onRejected });
  cluster.tick(40);
  assert.deepEqual(errors, [], "the store has not grown");

  quota.bytes = 2 ** 30;
  cluster.tick(5);
  grow();
  assert.deepEqual(errors, [], "the store is within its quota");

  quota.bytes = 1_000;
  cluster.tick(1);
  assert.deepEqual(
    { errors, openDownloads: leader.internals.numbers().openDownloads },
    { errors: [errDownloadInterrupted], openDownloads: 0 },
  );
});

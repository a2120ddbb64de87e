// Linearizable reads: one round per turn, fresh ids, served at the applied index.
import assert from "node:assert/strict";
import test from "node:test";
import { LogIndex } from "../../../src/base/brand.ts";
import {
  type EtcdError,
  errStopped,
  errTimeout,
  errTooManyRequests,
} from "../../../src/base/errors.ts";
import type { Reads } from "../../../src/member/reads/reads.ts";
import { runningScansMax, scansMax } from "../../../src/member/reads/scans.ts";
import type { ReadCompletion } from "../../../src/member/service.ts";
import { newReads } from "./newReads.ts";

class Reader implements ReadCompletion {
  served = 0;
  error: EtcdError | undefined;

  onReady(): void {
    this.served++;
  }

  onRejected(error: EtcdError): void {
    this.error = error;
  }
}

const always = (): boolean => true;

function setUp(incarnation = 0): { reads: Reads; requested: number[] } {
  const requested: number[] = [];
  const requestReadIndex = (id: number): void => void requested.push(id);
  return { reads: newReads({ incarnation, requestReadIndex }), requested };
}

test("the timeout of a read includes the ticks before its round starts", () => {
  const { reads } = setUp();
  const reader = new Reader();
  reads.add(reader);

  for (let tick = 0; tick < 3; tick++) reads.tick();
  reads.startRound();
  for (let tick = 3; tick < 69; tick++) reads.tick();
  assert.equal(reads.count, 1);

  reads.tick();
  assert.equal(reader.error, errTimeout);
});

test("the reads of one turn share a ReadIndex round, and a turn without reads starts none", () => {
  const { reads, requested } = setUp();
  const readers = [new Reader(), new Reader(), new Reader()];
  for (const reader of readers) reads.add(reader);

  reads.startRound();
  reads.startRound();
  assert.deepEqual(requested, [1]);

  reads.onConfirmed({ requestId: 1, index: LogIndex(4) }, LogIndex(4));
  reads.serveDue(always);
  assert.deepEqual(
    readers.map((reader) => reader.served),
    [1, 1, 1],
  );
  assert.equal(reads.count, 0);
});

test("a confirmed read waits until its index is applied", () => {
  const { reads } = setUp();
  const reader = new Reader();
  reads.add(reader);
  reads.startRound();

  reads.onConfirmed({ requestId: 1, index: LogIndex(9) }, LogIndex(8));
  reads.serveDue(always);
  assert.equal(reader.served, 0);

  reads.onApplied(LogIndex(8));
  reads.serveDue(always);
  assert.equal(reader.served, 0);

  reads.onApplied(LogIndex(9));
  reads.serveDue(always);
  assert.equal(reader.served, 1);
});

test("a lost ReadIndex round is retried with a new ID at the next tick", () => {
  const { reads, requested } = setUp();
  const reader = new Reader();
  reads.add(reader);
  reads.startRound();

  reads.onLost(1);
  assert.deepEqual(requested, [1]);

  reads.tick();
  assert.deepEqual(requested, [1, 2]);

  reads.onConfirmed({ requestId: 1, index: LogIndex(1) }, LogIndex(1));
  reads.serveDue(always);
  assert.equal(reader.served, 0, "an answer to the old id counts for nothing");

  reads.onConfirmed({ requestId: 2, index: LogIndex(1) }, LogIndex(1));
  reads.serveDue(always);
  assert.equal(reader.served, 1);
});

test("a ReadIndex round without a response is retried every five ticks until it times out", () => {
  const { reads, requested } = setUp();
  const reader = new Reader();
  reads.add(reader);
  reads.startRound();

  for (let tick = 1; tick <= 69; tick++) reads.tick();
  assert.equal(requested.length, 1 + 13);
  assert.equal(new Set(requested).size, requested.length, "ids are never used twice");
  assert.equal(reader.error, undefined);

  reads.tick();
  assert.equal(reader.error, errTimeout);
});

test("ReadIndex request IDs differ between incarnations and are safe integers", () => {
  const requested = [1, 2, 3, 2 ** 20 - 1, 2 ** 20, 2 ** 41, 2 ** 48 - 1].map((incarnation) => {
    const { reads, requested: ids } = setUp(incarnation);
    reads.add(new Reader());
    reads.startRound();
    const [id = 0] = ids;
    assert.ok(Number.isSafeInteger(id) && id > 0, `incarnation ${incarnation}`);
    return id;
  });

  // A round lasts a few seconds at most, far fewer incarnations than it takes to wrap around.
  assert.equal(new Set(requested.slice(0, 5)).size, 5);
});

// Simulator, seed 5: the log's disk stood still for minutes, and so did reads that were confirmed.
test("a confirmed read times out if its index is not applied", () => {
  const { reads } = setUp();
  const reader = new Reader();
  reads.add(reader);
  reads.startRound();

  for (let tick = 1; tick <= 3; tick++) reads.tick();
  reads.onConfirmed({ requestId: 1, index: LogIndex(9) }, LogIndex(8));
  reads.serveDue(always);
  for (let tick = 4; tick <= 69; tick++) reads.tick();
  assert.equal(reader.error, undefined);

  reads.tick();
  assert.equal(reader.error, errTimeout);

  reads.onApplied(LogIndex(9));
  reads.serveDue(always);
  assert.equal(reader.served, 0, "answered once");
  assert.equal(reads.count, 0);
});

test("pending reads are sent to a new leader immediately", () => {
  const { reads, requested } = setUp();
  reads.add(new Reader());
  reads.startRound();
  reads.resend();
  assert.deepEqual(requested, [1, 2]);
});

test("stopping rejects queued, requested and confirmed reads", () => {
  const { reads } = setUp();
  const readers = [new Reader(), new Reader(), new Reader()];
  const [confirmed, requested, collected] = readers;
  assert.ok(confirmed && requested && collected);

  reads.add(confirmed);
  reads.startRound();
  reads.onConfirmed({ requestId: 1, index: LogIndex(5) }, LogIndex(0));
  reads.serveDue(always);

  reads.add(requested);
  reads.startRound();

  reads.add(collected);

  reads.rejectAll(errStopped);

  assert.deepEqual(
    readers.map((reader) => reader.error),
    [errStopped, errStopped, errStopped],
  );
  assert.equal(reads.count, 0);
});

test("reads are served in order within the turn's time budget, and the rest in the next turn", () => {
  const { reads, requested } = setUp();
  const order: number[] = [];
  for (let i = 0; i < 5; i++) {
    reads.add({ onReady: () => void order.push(i), onRejected: (error) => assert.fail(error) });
  }
  reads.startRound();
  reads.onConfirmed({ requestId: requested[0] ?? 0, index: LogIndex(1) }, LogIndex(1));

  let budget = 2;
  assert.equal(
    reads.serveDue(() => --budget > 0),
    true,
    "some are left",
  );
  assert.deepEqual(order, [0, 1]);

  assert.equal(
    reads.serveDue(() => false),
    true,
    "one is served even without time",
  );

  assert.equal(reads.serveDue(always), false, "nothing is left");
  assert.deepEqual(order, [0, 1, 2, 3, 4]);
  assert.equal(reads.count, 0);
});

test("long reads run one at a time without blocking short reads", () => {
  const { reads, requested } = setUp();
  const turn = (): boolean => reads.serveDue(always) || !reads.serveLong().next().done;
  const order: string[] = [];
  const read = (name: string, steps: number): ReadCompletion => ({
    onReady() {
      order.push(name);
      steps--;
    },
    get hasMore() {
      return steps > 0;
    },
    onRejected: (error) => assert.fail(error),
  });

  reads.add(read("a", 3));
  reads.add(read("b", 2));
  reads.startRound();
  reads.onConfirmed({ requestId: requested[0] ?? 0, index: LogIndex(1) }, LogIndex(1));
  assert.equal(turn(), true);
  assert.deepEqual(order, ["a", "b", "a"]);

  reads.add(read("short", 1));
  reads.startRound();
  reads.onConfirmed({ requestId: requested[1] ?? 0, index: LogIndex(1) }, LogIndex(1));
  assert.equal(reads.count, 3);
  assert.equal(turn(), true);
  assert.deepEqual(order.slice(3), ["short", "a"]);

  assert.equal(turn(), false);
  assert.deepEqual(order.slice(5), ["b"]);
  assert.equal(reads.count, 0);

  // One that began without a round, and the end of everything.
  const rejected: string[] = [];
  reads.addLong({
    onReady: () => {},
    hasMore: true,
    onRejected: (error) => void rejected.push(error.message),
  });
  assert.equal(turn(), true);

  reads.rejectAll(errStopped);
  assert.deepEqual(rejected, [errStopped.message]);
  assert.equal(reads.hasLong, false);
});

test("the parts of a streamed response do not wait for reads that came earlier, nor stop them", () => {
  const { reads } = setUp();
  const lists = Array.from({ length: 3 }, () =>
    Object.assign(new Reader(), { hasMore: true, keysToVisit: 400 }),
  );
  const parts = Array.from({ length: 3 }, () =>
    Object.assign(new Reader(), { isPart: true, keysToVisit: 400 }),
  );
  for (const read of [...lists, ...parts]) reads.addLong(read);

  const task = reads.serveLong();
  for (let turn = 0; turn < 2; turn++) task.next();

  assert.deepEqual(
    { lists: lists.map(({ served }) => served), parts: parts.map(({ served }) => served) },
    { lists: [2, 0, 0], parts: [1, 1, 0] },
  );

  reads.rejectAll(errStopped);
  assert.deepEqual(parts[2]?.error, errStopped);
  assert.equal(reads.count, 0);
  assert.equal(reads.hasLong, false);
});

const endlessScan = (address: string, user = ""): Reader =>
  Object.assign(new Reader(), {
    hasMore: true,
    isScan: true,
    user,
    call: { cancelled: false, address },
  });

test("the client with the most scans runs one at a time, and makes space for another client", () => {
  const { reads } = setUp();
  const heavy = Array.from({ length: scansMax + 1 }, () => endlessScan("a:1", "app"));
  const others = [endlessScan("a:2", "app"), endlessScan("b:1", "operator")];

  for (const scan of [...heavy, ...others]) reads.addLong(scan);
  const rejected = heavy.filter(({ error }) => error === errTooManyRequests);
  assert.deepEqual(rejected, heavy.slice(-3));

  const task = reads.serveLong();
  for (let turn = 0; turn < 40; turn++) task.next();
  const steps = [...heavy.slice(0, 2), ...others].map(({ served }) => served);
  assert.deepEqual(steps, [10, 0, 10, 20]);

  Object.assign(heavy[0] ?? {}, { hasMore: false });
  for (let turn = 0; turn < 12; turn++) task.next();
  assert.ok((heavy[1]?.served ?? 0) > 0);

  reads.rejectAll(errStopped);
  assert.equal(reads.count, 0);
});

test("scans take turns beside a long read, and those above the limit wait", () => {
  const { reads } = setUp();
  const scans = Array.from({ length: runningScansMax + 1 }, (_, i) => endlessScan(`a:${i}`));
  const long = Object.assign(new Reader(), { hasMore: true });
  for (const read of [...scans, long]) reads.addLong(read);

  const task = reads.serveLong();
  for (let turn = 0; turn < 2 * runningScansMax; turn++) task.next();
  assert.equal(long.served, 2 * runningScansMax);
  assert.deepEqual(
    scans.map(({ served }) => served),
    [...Array(runningScansMax).fill(2), 0],
  );

  reads.rejectAll(errStopped);
  assert.ok(scans.every(({ error }) => error === errStopped));
  assert.equal(reads.count, 0);
});

// Linearizable reads: one round per turn, fresh ids, served at the applied index.
import assert from "node:assert/strict";
import test from "node:test";
import { LogIndex } from "../../src/base/brand.ts";
import { type EtcdError, errStopped, errTimeout } from "../../src/base/errors.ts";
import type { ReadCompletion } from "../../src/member/service.ts";
import { Reads } from "../../src/member/turn/reads.ts";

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

function setUp(incarnation = 0): { reads: Reads; asked: number[] } {
  const asked: number[] = [];
  const ask = (id: number): void => void asked.push(id);
  return { reads: new Reads({ incarnation, waitTicksMax: 70, retryTicks: 5, ask }), asked };
}

test("reads of one turn share a round; a turn without reads asks nothing", () => {
  const { reads, asked } = setUp();
  const readers = [new Reader(), new Reader(), new Reader()];
  for (const reader of readers) reads.add(reader);
  reads.startRound();
  reads.startRound();
  assert.deepEqual(asked, [1]);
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

test("a lost round is asked again with a fresh id, at the next tick and not within the turn", () => {
  const { reads, asked } = setUp();
  const reader = new Reader();
  reads.add(reader);
  reads.startRound();
  reads.onLost(1);
  assert.deepEqual(asked, [1]);
  reads.tick();
  assert.deepEqual(asked, [1, 2]);
  reads.onConfirmed({ requestId: 1, index: LogIndex(1) }, LogIndex(1));
  reads.serveDue(always);
  assert.equal(reader.served, 0, "an answer to the old id counts for nothing");
  reads.onConfirmed({ requestId: 2, index: LogIndex(1) }, LogIndex(1));
  reads.serveDue(always);
  assert.equal(reader.served, 1);
});

test("a silent round is retried every five ticks and refused after its time", () => {
  const { reads, asked } = setUp();
  const reader = new Reader();
  reads.add(reader);
  reads.startRound();
  for (let tick = 1; tick <= 69; tick++) reads.tick();
  assert.equal(asked.length, 1 + 13);
  assert.equal(new Set(asked).size, asked.length, "ids are never used twice");
  assert.equal(reader.error, undefined);
  reads.tick();
  assert.equal(reader.error, errTimeout);
});

test("ids of one life are not those of another, and pass as safe integers", () => {
  const asked = [1, 2, 3, 2 ** 20 - 1, 2 ** 20, 2 ** 41, 2 ** 48 - 1].map((incarnation) => {
    const { reads, asked: ids } = setUp(incarnation);
    reads.add(new Reader());
    reads.startRound();
    const [id = 0] = ids;
    assert.ok(Number.isSafeInteger(id) && id > 0, `incarnation ${incarnation}`);
    return id;
  });
  // Rounds outlive a few seconds at most, so far fewer lives than it takes to come round.
  assert.equal(new Set(asked.slice(0, 5)).size, 5);
});

// Simulator, seed 5: the log's disk stood still for minutes, and so did reads that were confirmed.
test("a confirmed read whose index is not applied is refused after its time", () => {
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

test("a new leader is asked at once", () => {
  const { reads, asked } = setUp();
  reads.add(new Reader());
  reads.startRound();
  reads.resend();
  assert.deepEqual(asked, [1, 2]);
});

test("stopping refuses collected, asked and confirmed reads", () => {
  const { reads } = setUp();
  const readers = [new Reader(), new Reader(), new Reader()];
  const [confirmed, asked, collected] = readers;
  assert.ok(confirmed && asked && collected);
  reads.add(confirmed);
  reads.startRound();
  reads.onConfirmed({ requestId: 1, index: LogIndex(5) }, LogIndex(0));
  reads.serveDue(always);
  reads.add(asked);
  reads.startRound();
  reads.add(collected);
  reads.rejectAll(errStopped);
  assert.deepEqual(
    readers.map((reader) => reader.error),
    [errStopped, errStopped, errStopped],
  );
  assert.equal(reads.count, 0);
});

test("reads are served within the time of a turn, in order, the rest in the next", () => {
  const { reads, asked } = setUp();
  const order: number[] = [];
  for (let i = 0; i < 5; i++) {
    reads.add({ onReady: () => void order.push(i), onRejected: (error) => assert.fail(error) });
  }
  reads.startRound();
  reads.onConfirmed({ requestId: asked[0] ?? 0, index: LogIndex(1) }, LogIndex(1));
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

test("reads that take several turns go on one after the other, beside short ones", () => {
  const { reads, asked } = setUp();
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
  reads.onConfirmed({ requestId: asked[0] ?? 0, index: LogIndex(1) }, LogIndex(1));
  assert.equal(turn(), true);
  assert.deepEqual(order, ["a", "b", "a"]);
  reads.add(read("short", 1));
  reads.startRound();
  reads.onConfirmed({ requestId: asked[1] ?? 0, index: LogIndex(1) }, LogIndex(1));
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

// One client's writes and reads do not delay or displace those of the others.

import assert from "node:assert/strict";
import test from "node:test";
import { MemberId, noLease, Revision } from "../../src/base/brand.ts";
import { errCanceled, errTimeout, errTooManyRequests } from "../../src/base/errors.ts";
import { fullMemoryLimits } from "../../src/base/memory/memoryLimits.ts";
import { reservedReadsPerClient } from "../../src/member/reads/reads.ts";
import { ReadyReads } from "../../src/member/reads/readyReads.ts";
import type { ReadCompletion } from "../../src/member/service.ts";
import { completeAll, Pending } from "../../src/member/turn/pending.ts";
import { WriteQueue } from "../../src/member/turn/writeQueue.ts";
import type { WindowBounds } from "../../src/member/turn/writeWindow.ts";
import { encodePutRequest } from "../../src/protocol/proto/encodeRequests.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { Applier } from "../../src/state/apply/applier.ts";
import { CommandKind } from "../../src/state/apply/command.ts";
import type { HeldRows } from "../../src/state/mvcc/queries/rowSource.ts";
import { LocalCluster } from "../support/localCluster.ts";
import { newReads } from "./reads/newReads.ts";

const large = new Uint8Array(500_000);
const small = new Uint8Array(10);

interface TestCall {
  cancelled: boolean;
  readonly address: string;
  remainingMs?: () => number;
}

/** A member whose batches are applied one at a time, on request. */
class Writes {
  readonly applied: string[] = [];
  readonly rejected = new Map<string, Error>();
  readonly #proposed: Uint8Array[] = [];
  readonly pending: Pending;
  /** The space in the backlog of the store. */
  readonly space = { isLow: true, smallBytesMax: 0 };
  readonly #queue: WriteQueue;

  constructor(window?: WindowBounds) {
    this.pending = new Pending({
      propose: (batches) => this.#proposed.push(...batches) > 0,
      self: MemberId(1n),
      incarnation: 1,
      waitTicksMax: 70,
      window,
      tickMs: 100,
      resendTicksMin: 20,
    });
    this.#queue = new WriteQueue({
      pending: this.pending,
      limits: fullMemoryLimits,
      space: { admitsAny: () => this.space.isLow, smallBytesMax: () => this.space.smallBytesMax },
      valueBytes: () => 0,
    });
  }

  /** @param address undefined for the member's own command. */
  add(
    name: string,
    body: Uint8Array,
    address?: string,
    user = "",
    kind: CommandKind = CommandKind.put,
  ): TestCall {
    const call: TestCall = { cancelled: false, address: address ?? "" };
    this.#queue.add(kind, body, {
      ...(address !== undefined && { call, user }),
      onOutcome: () => void this.applied.push(name),
      onRejected: (error) => void this.rejected.set(name, error),
    });
    return call;
  }

  flood(count: number): readonly string[] {
    const names = Array.from({ length: count }, (_, i) => `greedy ${i}`);
    for (const name of names) this.add(name, large, "greedy");
    return names;
  }

  tick(count: number): void {
    for (let i = 0; i < count; i++) this.#queue.tick();
  }

  applyOne(): void {
    this.pending.proposeTurn();
    const batch = this.#proposed.shift() ?? assert.fail("no batch is in progress");
    for (const completion of this.pending.take(batch) ?? []) {
      completion?.onOutcome({ kind: "rejected", error: errCanceled });
    }
    this.#queue.admit();
  }

  applyAll(): void {
    while (this.pending.commands > 0) this.applyOne();
  }
}

test("other writes pass the queue of a greedy client, whose own writes stay in order", () => {
  const writes = new Writes();
  const greedy = writes.flood(40);
  writes.add("greedy small", small, "greedy");
  writes.add("small", small, "a");
  writes.add("large", large, "b");
  writes.add("own", small);

  writes.applyAll();

  for (const name of ["small", "own"]) assert.ok(writes.applied.indexOf(name) <= 4, name);
  assert.ok(writes.applied.indexOf("large") <= 7);
  assert.deepEqual(
    writes.applied.filter((name) => name.startsWith("greedy")),
    [...greedy, "greedy small"],
  );
});

test("the connections of one user share one place in the queue", () => {
  const writes = new Writes();
  for (let i = 0; i < 20; i++) writes.add("alice", large, `connection ${i}`, "alice");
  writes.add("bob", large, "connection 0", "bob");

  writes.applyAll();
  assert.ok(writes.applied.indexOf("bob") <= 4);
});

test("a full queue rejects the newest writes of the heaviest client", () => {
  const writes = new Writes();
  const greedy = writes.flood(Math.ceil(fullMemoryLimits.queuedWriteBytes / large.length) + 4);
  assert.deepEqual([...writes.rejected], [[greedy.at(-1), errTooManyRequests]]);

  writes.add("other", large, "other");
  writes.add("own", small);
  assert.deepEqual([...writes.rejected.keys()], [greedy.at(-1), greedy.at(-2)]);
});

test("one connection of a user does not delay the user's other connections", () => {
  const writes = new Writes();
  for (let i = 0; i < 20; i++) writes.add("loader", large, "first", "app");

  writes.add("replica", large, "second", "app");
  writes.applyAll();
  assert.ok(writes.applied.indexOf("replica") <= 4);
});

test("a queued write is rejected only shortly before its own timeout", () => {
  const writes = new Writes();
  const greedy = writes.flood(5);
  writes.tick(40);
  writes.add("later", large, "greedy");
  writes.add("impatient", large, "greedy").remainingMs = () => 10;

  writes.tick(25);
  assert.equal(writes.rejected.size, 0);

  writes.tick(3);
  writes.applyAll();
  assert.deepEqual(writes.applied, [...greedy.slice(0, 3), "later"]);
  assert.deepEqual(
    [...writes.rejected],
    [...greedy.slice(3), "impatient"].map((name) => [name, errTooManyRequests]),
  );
});

test("each command of a batch has its own timeout", () => {
  const writes = new Writes();
  writes.add("old", small, "a");
  writes.tick(50);
  writes.add("new", small, "b");
  writes.pending.proposeTurn();

  writes.tick(69);
  assert.deepEqual([...writes.rejected], [["old", errTimeout]]);

  writes.applyAll();
  assert.deepEqual(writes.applied, ["new"]);
});

test("the rows that were kept for the response of a timed-out command are released", () => {
  let releases = 0;
  const held = { release: (): void => void releases++ } as HeldRows;
  completeAll([undefined], [{ kind: "put", revision: Revision(2), prevRow: undefined, held }]);
  assert.equal(releases, 1);
});

test("a queued write that its client has abandoned is not proposed", () => {
  const writes = new Writes();
  const greedy = writes.flood(5);
  writes.add("abandoned", small, "greedy").cancelled = true;

  writes.applyAll();

  assert.deepEqual(writes.applied, greedy);
  assert.deepEqual([...writes.rejected], [["abandoned", errCanceled]]);
});

test("while the store is behind, large writes wait or expire, and small ones are served", (t) => {
  const cluster = new LocalCluster(1, 1);
  cluster.tick(30);

  const results: string[] = [];
  const put = (address: string, value: Uint8Array): void => {
    const options = { lease: noLease, prevKv: false, ignoreValue: false, ignoreLease: false };
    const body = encodePutRequest(new Writer(), { key: Buffer.from("k"), value, ...options });
    cluster.leader().service.propose(CommandKind.put, body, {
      call: { address, cancelled: false },
      onOutcome: () => void results.push(address),
      onRejected: (error) => void results.push(`${address}: ${error.message}`),
    });
  };

  const behind = t.mock.getter(
    Applier.prototype,
    "unflushedBytes",
    () => fullMemoryLimits.storeBacklogBytes - 1,
  );

  put("expired", large);
  put("bystander", small);
  cluster.tick(70);
  put("delayed", large);
  cluster.tick(5);

  assert.deepEqual(results.splice(0), ["bystander", `expired: ${errTooManyRequests.message}`]);
  assert.equal(cluster.leader().internals.numbers().pendingCommands, 1);

  behind.mock.restore();
  cluster.leader().turn();
  cluster.settle();
  assert.deepEqual(results, ["delayed"]);
});

test("a light client passes the queue while the store is behind, and so does a deletion", () => {
  const writes = new Writes();
  Object.assign(writes.space, { isLow: false, smallBytesMax: small.length });
  for (let i = 0; i < 40; i++) writes.add("light", small, "a");
  writes.add("medium", new Uint8Array(1_000), "b");
  writes.add("deletion", new Uint8Array(1_000), "c", "", CommandKind.deleteRange);

  for (let i = 0; i < 3; i++) {
    writes.applyAll();
    writes.tick(1);
  }

  assert.equal(writes.applied.length, 41);
  assert.equal(writes.applied.includes("medium"), false);
});

test("a small window does not keep a light client waiting for the store", () => {
  const writes = new Writes({ costMin: 1_000, costMax: 1_000 });
  Object.assign(writes.space, { isLow: false, smallBytesMax: small.length });
  writes.flood(3);
  writes.add("light", small, "a");

  writes.tick(1);
  writes.applyAll();

  assert.deepEqual(writes.applied, ["light"]);
});

test("commands that need no window are rejected while too many of their bytes are in progress", () => {
  const writes = new Writes();

  writes.add("first", new Uint8Array(fullMemoryLimits.queuedWriteBytes + (1 << 20)));
  writes.add("rejected", small);
  writes.applyAll();
  writes.add("later", small);

  assert.deepEqual([...writes.rejected], [["rejected", errTooManyRequests]]);
});

function readOf(
  address: string,
  served: string[],
  { keysToVisit, steps = 1 }: { keysToVisit?: number; steps?: number } = {},
): ReadCompletion {
  let left = steps;
  return {
    call: { address, cancelled: false },
    keysToVisit,
    get hasMore() {
      return left > 0;
    },
    onReady: () => void (--left === 0 && served.push(address)),
    onRejected: (error) => assert.fail(error),
  };
}

test("reads that do not fit into a turn are shared between clients by their time", () => {
  const served: string[] = [];
  let nowMs = 0;
  const ready = new ReadyReads(() => nowMs);
  const turn = (): void => {
    const endMs = nowMs + 10;
    const serve = (read: ReadCompletion): void => {
      read.onReady();
      nowMs += read.call?.address === "slow" ? 2 : 0.125;
    };
    ready.serve(serve, () => nowMs < endMs);
  };

  ready.add(Array.from({ length: 100 }, () => readOf("slow", served)));
  ready.add(Array.from({ length: 32 }, () => readOf("quick", served)));

  turn();
  turn();
  assert.equal(served.filter((name) => name === "quick").length, 32);

  while (!ready.isEmpty) turn();
  assert.equal(served.length, 132);
});

test("at the limit of unanswered reads, a client that has sent few is still served", () => {
  const reads = newReads();
  const rejected: string[] = [];
  const add = (address: string, count: number): void => {
    const call = { address, cancelled: false };
    const read = { call, onReady: () => {}, onRejected: () => void rejected.push(address) };
    for (let i = 0; i < count; i++) reads.add(read);
  };

  add("greedy", fullMemoryLimits.waitingRequests + reservedReadsPerClient + 1);
  add("bystander", reservedReadsPerClient);

  assert.deepEqual(rejected, ["greedy"]);
});

test("a moderate read does not wait for large ones, and clients take turns with those", () => {
  const served: string[] = [];
  const reads = newReads();
  const largeRead = { keysToVisit: 100_000, steps: 50 };
  for (let i = 0; i < 3; i++) reads.addLong(readOf("greedy", served, largeRead));
  reads.addLong(readOf("other", served, largeRead));
  reads.addLong(readOf("moderate", served, { keysToVisit: 2_000, steps: 8 }));

  Array.from(reads.serveLong());

  assert.deepEqual(served, ["moderate", "greedy", "other", "greedy", "greedy"]);
  assert.equal(reads.count, 0);
});

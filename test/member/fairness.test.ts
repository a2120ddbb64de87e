// One client's writes and reads do not delay or displace those of the others.
import assert from "node:assert/strict";
import test from "node:test";
import { MemberId, noLease } from "../../src/base/brand.ts";
import { errCanceled, errTooManyRequests } from "../../src/base/errors.ts";
import { backlogBytesMax } from "../../src/member/appliedState.ts";
import type { ReadCompletion } from "../../src/member/service.ts";
import { Pending } from "../../src/member/turn/pending.ts";
import { Reads } from "../../src/member/turn/reads.ts";
import { ReadyReads } from "../../src/member/turn/readyReads.ts";
import { queuedBytesMax } from "../../src/member/turn/writeQueue.ts";
import { defaultWindowBounds, WriteWindow } from "../../src/member/turn/writeWindow.ts";
import { encodePutRequest } from "../../src/protocol/proto/encodeRequests.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { Applier } from "../../src/state/apply/applier.ts";
import { CommandKind } from "../../src/state/apply/command.ts";
import { LocalCluster } from "../support/localCluster.ts";

const large = new Uint8Array(500_000);
const small = new Uint8Array(10);

/** A member whose batches are applied one at a time, on request. */
class Writes {
  readonly applied: string[] = [];
  readonly rejected = new Map<string, Error>();
  readonly #proposed: Uint8Array[] = [];
  readonly pending = new Pending({
    propose: (batches) => this.#proposed.push(...batches) > 0,
    self: MemberId(1n),
    incarnation: 1,
    waitTicksMax: 70,
    queueTicksMax: 50,
    resendTicksMin: 20,
  });

  /** @param address undefined for the member's own command. */
  add(name: string, body: Uint8Array, address?: string, user = ""): { cancelled: boolean } {
    const call = { cancelled: false, address: address ?? "" };
    this.pending.add(CommandKind.put, body, {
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

  applyOne(): void {
    this.pending.proposeTurn();
    const batch = this.#proposed.shift() ?? assert.fail("no batch is in progress");
    for (const completion of this.pending.take(batch) ?? [])
      completion.onOutcome({ kind: "rejected", error: errCanceled });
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
  const greedy = writes.flood(Math.ceil(queuedBytesMax / large.length) + 4);
  assert.deepEqual([...writes.rejected], [[greedy.at(-1), errTooManyRequests]]);
  writes.add("other", large, "other");
  writes.add("own", small);
  assert.deepEqual([...writes.rejected.keys()], [greedy.at(-1), greedy.at(-2)]);
});

test("a write is rejected behind a slow queue, and after a long wait in it", () => {
  const writes = new Writes();
  const greedy = writes.flood(5);
  for (let tick = 0; tick < 26; tick++) writes.pending.tick();
  writes.add("late", small, "greedy");
  writes.add("other", large, "other");
  assert.deepEqual([...writes.rejected], [["late", errTooManyRequests]]);
  for (let tick = 26; tick < 50; tick++) writes.pending.tick();
  writes.applyAll();
  assert.deepEqual(writes.applied, [...greedy.slice(0, 3), "other"]);
  for (const name of greedy.slice(3)) assert.equal(writes.rejected.get(name), errTooManyRequests);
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
  const behind = t.mock.getter(Applier.prototype, "unflushedBytes", () => backlogBytesMax - 1);
  put("expired", large);
  put("bystander", small);
  cluster.tick(60);
  put("delayed", large);
  cluster.tick(5);
  assert.deepEqual(results.splice(0), ["bystander", `expired: ${errTooManyRequests.message}`]);
  assert.equal(cluster.leader().internals.numbers().pendingCommands, 1);
  behind.mock.restore();
  cluster.leader().turn();
  cluster.settle();
  assert.deepEqual(results, ["delayed"]);
});

test("the write window settles where queueing adds little to the latency", () => {
  const cost = defaultWindowBounds.costMin / 4;
  /** @returns the latency after many rounds on a path that carries `costPerMs`. */
  const settle = (window: WriteWindow, baseMs: number, costPerMs: number): number => {
    let [batches, latencyMs] = [0, 0];
    for (let i = 0; i < 3_000; i++) {
      for (; window.isOpen; batches++) window.take(cost);
      latencyMs = Math.max(baseMs, (batches-- * cost) / costPerMs);
      window.release(cost);
      window.adapt({ cost, latencyMs, isLimiting: true });
    }
    for (; batches > 0; batches--) window.release(cost);
    return latencyMs;
  };
  const window = new WriteWindow();
  assert.ok(settle(window, 2, 200_000) < 30);
  // A latency above that of the path shows that the window fills it.
  const distantMs = settle(window, 100, 200_000);
  assert.ok(distantMs > 100 && distantMs < 160, `${distantMs}`);
});

test("the write window follows a change of latency also while no command waits for it", () => {
  const { costMin } = defaultWindowBounds;
  const window = new WriteWindow();
  const adapt = (batches: number, latencyMs: number, isLimiting: boolean): boolean => {
    for (let i = 0; i < batches; i++) window.adapt({ cost: costMin, latencyMs, isLimiting });
    return window.isOpen;
  };
  window.take(2 * costMin);
  assert.equal(adapt(16, 2, true), true);
  assert.equal(adapt(50, 200, false), false, "a flood that fits into the window shrinks it");
  assert.equal(adapt(5, 200, true), true, "the slower path is known before the next burst");
});

function readOf(
  address: string,
  served: string[],
  keysToVisit?: number,
  steps = 1,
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

test("a moderate read does not wait for large ones, and clients take turns with those", () => {
  const served: string[] = [];
  const reads = new Reads({
    incarnation: 0,
    waitTicksMax: 70,
    retryTicks: 5,
    nowMs: () => 0,
    requestReadIndex: () => {},
  });
  for (let i = 0; i < 3; i++) reads.addLong(readOf("greedy", served, 100_000, 50));
  reads.addLong(readOf("other", served, 100_000, 50));
  reads.addLong(readOf("moderate", served, 2_000, 8));
  Array.from(reads.serveLong());
  assert.deepEqual(served, ["moderate", "greedy", "other", "greedy", "greedy"]);
  assert.equal(reads.count, 0);
});

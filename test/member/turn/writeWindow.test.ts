// The write windows of one or more members, on a model of a shared log in virtual time.
import assert from "node:assert/strict";
import test from "node:test";
import {
  defaultWindowBounds,
  type WindowMark,
  WriteWindow,
} from "../../../src/member/turn/writeWindow.ts";

const commandCost = 100_000;

interface Batch {
  readonly window: WriteWindow;
  readonly mark: WindowMark;
  readonly startMs: number;
  readonly endMs: number;
}

/** A link with a limited rate, followed by a delay and by syncs that run one at a time. */
class Path {
  costPerMs = 100_000;
  delayMs = 1;
  syncMs = 0;
  nowMs = 0;
  readonly windows = Array.from({ length: 3 }, () => new WriteWindow(defaultWindowBounds, 3_500));
  /** The commands of each member that were applied. */
  readonly doneCounts = new Map<WriteWindow, number>();
  readonly #batches: Batch[] = [];
  #linkFreeMs = 0;
  #syncStartMs = 0;

  /**
   * The first `memberCount` members send all that their windows allow.
   * @returns the highest latency in the second half, and the duration.
   */
  flood(
    commands: number,
    { memberCount = 1, onDone }: { memberCount?: number; onDone?: (count: number) => void } = {},
  ): { latencyMs: number; tookMs: number } {
    const startMs = this.nowMs;
    let sent = 0;
    let latencyMs = 0;

    for (let done = 0; done < commands; done++) {
      for (const window of this.windows.slice(0, memberCount)) {
        for (; sent < commands && window.cost < window.limit; sent++) this.#send(window);
      }
      const tookMs = this.#complete();
      onDone?.(done);
      if (2 * done > commands) latencyMs = Math.max(latencyMs, tookMs);
    }

    return { latencyMs, tookMs: this.nowMs - startMs };
  }

  #send(window: WriteWindow): void {
    const { cost, deliveredCost } = window;
    window.cost += commandCost;
    this.#linkFreeMs = Math.max(this.#linkFreeMs, this.nowMs) + commandCost / this.costPerMs;
    const arrivalMs = this.#linkFreeMs + this.delayMs;
    if (arrivalMs > this.#syncStartMs) {
      this.#syncStartMs = Math.max(arrivalMs, this.#syncStartMs + this.syncMs);
    }
    const mark = { costBefore: cost, costAfter: window.cost, deliveredCost };
    const endMs = this.#syncStartMs + this.syncMs;
    this.#batches.push({ window, mark, startMs: this.nowMs, endMs });
  }

  #complete(): number {
    const { window, mark, startMs, endMs } =
      this.#batches.shift() ?? assert.fail("nothing was sent");
    this.nowMs = Math.max(this.nowMs, endMs);

    for (const each of this.windows) {
      each.deliveredCost += commandCost;
      each.logIndex++;
    }
    window.cost -= commandCost;
    this.doneCounts.set(window, (this.doneCounts.get(window) ?? 0) + 1);
    window.adapt({
      mark,
      cost: commandCost,
      startMs,
      endMs: this.nowMs,
      memberCount: 3,
      isLimiting: true,
    });
    return this.nowMs - startMs;
  }
}

function assertBelow(value: number, limit: number): void {
  assert.ok(value < limit, `${value} is not below ${limit}`);
}

test("a flood between nearby members uses the whole rate and adds about 15 ms", () => {
  const { latencyMs, tookMs } = new Path().flood(5_000);
  assertBelow(latencyMs, 30);
  assertBelow(tookMs, 5_050);
});

test("a burst between distant members reaches the whole rate within a few round trips", () => {
  const path = new Path();
  path.delayMs = 80;
  for (let i = 0; i < 10; i++) path.flood(1);
  assertBelow(path.flood(200).tookMs, 200 + 3 * 80);
  assertBelow(path.flood(20_000).latencyMs, 5 * 80);
});

test("a burst on a disk that has become slow needs only a few syncs", () => {
  const path = new Path();
  path.flood(1_000);
  path.syncMs = 400;
  assertBelow(path.flood(240).tookMs, 9 * 400);
});

test("the windows of several members recover when the disks slow down during a flood", () => {
  const path = new Path();
  const slowDown = (done: number): void => {
    if (done === 1_000) path.syncMs = 100;
  };
  // The link alone takes 6 s.
  assertBelow(path.flood(6_000, { memberCount: 3, onDone: slowDown }).tookMs, 9_000);
});

test("members that flood the log together do not take each other's queues for the base latency", () => {
  assertBelow(new Path().flood(50_000, { memberCount: 3 }).latencyMs, 60);
});

test("a member that joins a flood on a slow log gets a similar share", () => {
  for (const costPerMs of [2_000, 10_000, 30_000]) {
    const path = new Path();
    path.costPerMs = costPerMs;
    path.flood(2_000, { memberCount: 2 });

    path.doneCounts.clear();
    path.flood(6_000, { memberCount: 3 });

    const counts = [...path.doneCounts.values()];
    assert.equal(counts.length, 3);
    assertBelow(Math.max(...counts), 1.25 * Math.min(...counts));
  }
});

test("a member with a low estimate of the base latency keeps a share of the log", () => {
  const path = new Path();
  const [first] = path.windows;
  path.delayMs = 200;
  path.flood(3, { memberCount: 3 });

  const mark = { costBefore: 0, costAfter: 0, deliveredCost: first?.deliveredCost ?? 0 };
  first?.adapt({ mark, cost: 0, startMs: 0, endMs: 1, memberCount: 3, isLimiting: false });

  path.flood(6_000, { memberCount: 3 });
  const counts = [...path.doneCounts.values()];
  assertBelow(Math.max(...counts), 3 * Math.min(...counts));
});

test("a link that has become slow shrinks the window, so that requests finish in time", () => {
  const path = new Path();
  path.flood(1_000);
  path.costPerMs = 400;
  assertBelow(path.flood(200).latencyMs, 4_000);
});

test("the window shrinks when the disks recover during a flood", () => {
  const path = new Path();
  path.syncMs = 200;
  const recover = (done: number): void => {
    if (done === 1_000) path.syncMs = 0;
  };
  assertBelow(path.flood(60_000, { onDone: recover }).latencyMs, 30);
});

test("one slow round trip does not raise the latency that queued commands expect", () => {
  const path = new Path();
  const [window] = path.windows;
  path.flood(10);

  path.delayMs = 3_000;
  path.flood(3);
  assertBelow(window?.expectedLatencyMs ?? Number.NaN, 20);

  path.flood(3);
  assert.ok((window?.expectedLatencyMs ?? 0) > 3_000);
});

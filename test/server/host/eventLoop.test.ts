// When the event loop runs a turn, and the single timer that serves the requests for a later one.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { setImmediate as nextIteration } from "node:timers/promises";
import { systemClock } from "../../../src/base/system.ts";
import { busyRuns, EventLoop, lightRequestsMax } from "../../../src/server/host/eventLoop.ts";

/** A loop that records its work, in a thread that sleeps only when the test says so. */
function recordingLoop(t: TestContext, onTurn: (loop: EventLoop) => void = () => {}) {
  const work: string[] = [];
  const timing = { idleTime: 0 };
  const turn = (): void => {
    work.push("turn");
    onTurn(loop);
  };
  const flush = (): void => void work.push("flush");
  const onError = (error: unknown): void => void work.push(String(error));
  const loop = new EventLoop({ turn, flush, onError }, timing);
  t.after(() => loop.stop());
  /** @returns whether the turn ran before the next iteration. */
  const request = async ({ count = 1, hasSlept = true } = {}): Promise<boolean> => {
    if (hasSlept) timing.idleTime++;
    const before = work.length;
    for (let i = 0; i < count; i++) loop.requestTurn();
    await Promise.resolve();
    const isDirect = work.length > before;
    await nextIteration();
    return isDirect;
  };
  return { loop, work, request };
}

/** Replaces the clock and the timers. `fire` moves the clock and runs the last timer. */
function manualTimers(t: TestContext) {
  let nowMs = 1_000;
  t.mock.method(systemClock, "nowMs", () => nowMs);
  const { mock } = t.mock.method(globalThis, "setTimeout", () => ({ unref() {} }));
  return {
    delays: (): unknown[] => mock.calls.map((call) => call.arguments[1]),
    fire: (afterMs: number): void => {
      nowMs += afterMs;
      mock.calls.at(-1)?.arguments[0]?.();
    },
  };
}

test("a turn follows its event directly only once per sleep", async (t) => {
  const { request, work } = recordingLoop(t);
  assert.deepEqual([await request(), await request({ hasSlept: false })], [true, false]);
  assert.deepEqual(work, ["turn", "flush", "turn", "flush"]);
});

test("after many requests for one turn, events are collected until the load is light again", async (t) => {
  const { request } = recordingLoop(t);
  await request({ count: lightRequestsMax + 1 });
  for (let run = 0; run < busyRuns; run++) assert.equal(await request(), false);
  assert.equal(await request(), true);
});

test("a flush causes no turn, and a flush that a turn requests causes no second run", async (t) => {
  const { loop, work, request } = recordingLoop(t, ({ requestFlush }) => requestFlush());
  loop.requestFlush();
  await nextIteration();
  await request();
  await nextIteration();
  assert.deepEqual(work, ["flush", "turn", "flush"]);
});

test("an exception in a turn is reported instead of a flush, also if the turn runs in a microtask", async (t) => {
  for (const hasSlept of [true, false]) {
    let isBroken = false;
    const { request, work } = recordingLoop(t, () => {
      if (isBroken) throw new Error("broken");
    });
    await request();
    isBroken = true;
    assert.equal(await request({ hasSlept }), hasSlept);
    assert.deepEqual(work, ["turn", "flush", "turn", "Error: broken"]);
  }
});

test("the timer is replaced only by an earlier deadline, and its delay is at least 1 ms", (t) => {
  const { delays } = manualTimers(t);
  const { loop } = recordingLoop(t);
  for (const ms of [20, 50, 19.5, 4.2, 20, -3]) loop.requestTurnIn(ms);
  assert.deepEqual(delays(), [20, 5, 1]);
});

test("a timer causes a turn only at the deadline that the last turn requested", async (t) => {
  const { delays, fire } = manualTimers(t);
  const requestsMs = [5, 15, 30];
  const { work, request } = recordingLoop(t, (loop) => {
    const ms = requestsMs.shift();
    if (ms !== undefined) loop.requestTurnIn(ms);
  });
  const turnsAfter = async (ms: number): Promise<number> => {
    work.length = 0;
    fire(ms);
    await nextIteration();
    return work.length / 2;
  };
  await request();
  await request();
  assert.deepEqual([await turnsAfter(5), await turnsAfter(10)], [0, 1]);
  await request();
  assert.equal(await turnsAfter(30), 0);
  assert.deepEqual(delays(), [5, 10, 30]);
});

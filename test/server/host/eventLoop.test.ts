// When the event loop runs a turn, and the single timer that serves the requests for a later one.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { setImmediate as nextIteration } from "node:timers/promises";
import { systemClock } from "../../../src/base/system.ts";
import { EventLoop } from "../../../src/server/host/eventLoop.ts";

/** A loop that records its work. */
function recordingLoop(t: TestContext, onTurn: (loop: EventLoop) => void = () => {}) {
  const work: string[] = [];
  const turn = (): void => {
    work.push("turn");
    onTurn(loop);
  };
  const flush = (): void => void work.push("flush");
  const loop = new EventLoop({ turn, flush });
  t.after(() => loop.stop());

  const request = async (): Promise<void> => {
    loop.requestTurn();
    await nextIteration();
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

test("the requests of one iteration share one turn", async (t) => {
  const { loop, request, work } = recordingLoop(t);

  loop.requestTurn();
  await Promise.resolve();
  loop.requestFlush();
  await request();

  assert.deepEqual(work, ["turn", "flush"]);
});

test("a flush causes no turn, and a flush that a turn requests causes no second run", async (t) => {
  const { loop, work, request } = recordingLoop(t, ({ requestFlush }) => requestFlush());

  loop.requestFlush();
  await nextIteration();
  await request();
  await nextIteration();

  assert.deepEqual(work, ["flush", "turn", "flush"]);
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
  assert.equal(await turnsAfter(5), 0);
  assert.equal(await turnsAfter(10), 1);

  await request();
  assert.equal(await turnsAfter(30), 0);
  assert.deepEqual(delays(), [5, 10, 30]);
});

// The single timer that serves a member's requests for a later turn.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { EventLoop } from "../../../src/server/host/eventLoop.ts";

/** The delays of the timers that these requests set, while time stands still. */
function timersFor(t: TestContext, requestsMs: readonly number[]): unknown[] {
  const now = t.mock.method(performance, "now", () => 1_000);
  const timers = t.mock.method(globalThis, "setTimeout");
  const loop = new EventLoop(() => {});
  for (const ms of requestsMs) loop.requestTurnIn(ms);
  loop.stop();
  const delays = timers.mock.calls.map((call) => call.arguments[1]);
  timers.mock.restore();
  now.mock.restore();
  return delays;
}

test("outside a turn, the timer is replaced only by an earlier deadline", (t) => {
  assert.deepEqual(timersFor(t, [20, 50, 19.5, 4.2, 20]), [20, 5]);
});

test("a turn that requests a much later deadline postpones the timer", async (t) => {
  const timers = t.mock.method(globalThis, "setTimeout");
  t.mock.method(performance, "now", () => 1_000);
  const requestsMs = [500, 503, 600];
  const loop = new EventLoop(() => loop.requestTurnIn(requestsMs.shift() ?? 0));
  while (requestsMs.length > 0) {
    loop.requestTurn();
    await new Promise(setImmediate);
  }
  loop.stop();
  assert.deepEqual(
    timers.mock.calls.map((call) => call.arguments[1]),
    [500, 600],
  );
});

test("an overdue request sets no negative delay, which Node would warn about", (t) => {
  assert.deepEqual(timersFor(t, [-3]), [1]);
});

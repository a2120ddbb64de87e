// The scheduler's budget, fairness, conditions and cancellation.
import assert from "node:assert/strict";
import test from "node:test";
import { nextEvent, type Task } from "../../src/base/task.ts";
import { backgroundBudgetMs, type Job, Scheduler } from "../../src/member/scheduler.ts";

function setUp() {
  const world = { nowMs: 0, requested: [] as number[] };
  const scheduler = new Scheduler({
    clock: { nowMs: () => world.nowMs },
    requestTurn: () => void world.requested.push(0),
    requestTurnIn: (ms) => void world.requested.push(ms),
  });
  return { world, scheduler };
}

test("a turn without tasks neither reads the clock nor requests another", () => {
  const never = (): never => assert.fail("called");
  assert.doesNotThrow(() => new Scheduler({ clock: { nowMs: never }, requestTurn: never }).turn());
});

test("tasks share one budget equally", () => {
  const { world, scheduler } = setUp();
  const ends: number[] = [];
  function* greedy(): Task {
    while (scheduler.hasTime()) world.nowMs += 0.25;
    ends.push(world.nowMs);
    yield;
  }
  scheduler.job(greedy).start();
  scheduler.job(greedy).start();
  scheduler.turn();
  assert.deepEqual(ends, [backgroundBudgetMs / 2, backgroundBudgetMs]);
});

test("a turn is requested only for a task that can continue", () => {
  const { world, scheduler } = setUp();
  function* waits(): Task {
    for (const wait of [undefined, 3, nextEvent, () => true, () => false]) yield wait;
    assert.fail("continued");
  }
  scheduler.job(waits).start();
  const requested = Array.from({ length: 6 }, () => {
    world.requested = [];
    scheduler.turn();
    return world.requested;
  });
  assert.deepEqual(requested, [[0], [3], [], [0], [], []]);
});

test("of two tasks that wait for the same lock, one gets it", () => {
  const { scheduler } = setUp();
  let holders = 0;
  function* lock(): Task {
    yield () => holders === 0;
    holders++;
  }
  scheduler.job(lock).start();
  scheduler.job(lock).start();
  for (let i = 0; i < 3; i++) scheduler.turn();
  assert.equal(holders, 1);
});

for (const how of ["outside", "inside", "stop"]) {
  test(`a cancelled task releases what it holds: ${how}`, () => {
    const { scheduler } = setUp();
    let released = 0;
    const job: Job = scheduler.job(function* () {
      try {
        if (how === "inside") job.cancel();
        yield;
        assert.fail("continued");
      } finally {
        released++;
      }
    });
    job.start();
    job.start();
    scheduler.turn();
    if (how === "outside") job.cancel();
    if (how === "stop") scheduler.stop();
    assert.equal(released, 1);
    scheduler.turn();
  });
}

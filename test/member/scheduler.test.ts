// The scheduler's budget, fairness, conditions and cancellation.
import assert from "node:assert/strict";
import test from "node:test";
import { nextEvent, type Task } from "../../src/base/task.ts";
import {
  activeMs,
  type Demand,
  longStepMs,
  pauseMsMax,
  shortStepMs,
  stepMsMax,
} from "../../src/member/backgroundPace.ts";
import { type Job, type JobOptions, Scheduler } from "../../src/member/scheduler.ts";

function setUp() {
  const world = { nowMs: 0, requested: [] as number[], demand: "none" as Demand };
  const scheduler = new Scheduler({
    clock: { nowMs: () => world.nowMs },
    requestTurn: () => void world.requested.push(0),
    requestTurnIn: (ms) => void world.requested.push(ms),
  });
  scheduler.demand = () => world.demand;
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

  assert.deepEqual(ends, [longStepMs / 2, longStepMs]);
});

test("a sleeping task takes no step in earlier turns, and each of them repeats its timer", () => {
  const { world, scheduler } = setUp();
  scheduler.job(() => scheduler.sleep(8)).start();

  const timers = [0, 3, 7].map((nowMs) => {
    world.nowMs = nowMs;
    scheduler.turn();
    return world.requested.at(-1);
  });
  assert.deepEqual(timers, [8, 5, 1]);

  world.nowMs = 8;
  scheduler.turn();
  assert.equal(scheduler.hasTasks, false);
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

const rowMs = 1 / 64;

/** Starts a task that always has work. `takeTurn` returns the duration of its step. */
function setUpEndlessTask(options?: JobOptions) {
  const { world, scheduler } = setUp();
  function* endless(): Task {
    for (;;) {
      while (scheduler.hasTime()) world.nowMs += rowMs;
      yield;
    }
  }
  scheduler.job(endless, options).start();

  function takeTurn(demand: Demand): number {
    const startMs = world.nowMs;
    world.demand = demand;
    world.requested = [];
    scheduler.turn();
    return world.nowMs - startMs;
  }
  return { world, scheduler, takeTurn };
}

const isShortStep = (ms: number): boolean => ms >= shortStepMs && ms < shortStepMs + rowMs;

test("steps are short after a request, and long again when the member is idle", () => {
  const { world, takeTurn } = setUpEndlessTask();
  assert.equal(takeTurn("none"), longStepMs);

  const idleFromMs = world.nowMs + activeMs;
  assert.ok(isShortStep(takeTurn("served")));
  while (world.nowMs < idleFromMs) assert.ok(isShortStep(takeTurn("none")));

  assert.equal(takeTurn("none"), longStepMs);
});

test("steps are long under a heavy load", () => {
  const { takeTurn } = setUpEndlessTask();

  assert.equal(takeTurn("heavy"), longStepMs);
  assert.equal(takeTurn("waiting"), longStepMs);
});

test("maintenance pauses during a request, and sets a timer for the end of the pause", () => {
  const { world, takeTurn } = setUpEndlessTask();

  assert.equal(takeTurn("waiting"), 0);
  assert.deepEqual(world.requested, [pauseMsMax]);

  world.nowMs += pauseMsMax;
  assert.ok(isShortStep(takeTurn("waiting")));
});

test("a task that serves clients does not pause during a request", () => {
  const { takeTurn } = setUpEndlessTask({ servesClients: true });

  assert.ok(isShortStep(takeTurn("waiting")));
});

for (const { kind, wait } of [
  { kind: "maintenance", wait: undefined },
  // A snapshot transfer does this while writes are pending.
  { kind: "maintenance that requests no turns of its own", wait: nextEvent },
]) {
  test(`${kind} keeps its share beside large reads and other requests`, () => {
    const { world, scheduler } = setUp();
    const usedMs = { reads: 0, maintenance: 0 };
    function* endless(name: keyof typeof usedMs): Task {
      for (;;) {
        while (scheduler.hasTime()) {
          world.nowMs += rowMs;
          usedMs[name] += rowMs;
        }
        yield name === "maintenance" ? wait : undefined;
      }
    }
    scheduler.job(() => endless("reads"), { servesClients: true }).start();
    scheduler.job(() => endless("maintenance")).start();

    world.demand = "waiting";
    while (world.nowMs < 10_000) {
      world.nowMs += 1;
      scheduler.turn();
    }

    assert.ok(usedMs.maintenance > 0.39 * world.nowMs, JSON.stringify(usedMs));
    assert.ok(usedMs.maintenance > 0.9 * usedMs.reads, JSON.stringify(usedMs));
  });
}

test("a large read keeps its short steps while maintenance waits for a condition", () => {
  const { world, scheduler, takeTurn } = setUpEndlessTask({ servesClients: true });
  function* waitingCompaction(): Task {
    yield () => false;
  }
  scheduler.job(waitingCompaction).start();

  let longestStepMs = 0;
  while (world.nowMs < 1_000) longestStepMs = Math.max(longestStepMs, takeTurn("waiting"));

  assert.ok(longestStepMs <= shortStepMs, `a step took ${longestStepMs} ms`);
});

test("a pause does not make a task miss a condition that holds for only one turn", () => {
  const { world, scheduler } = setUp();
  let isStoreIdle = false;
  function* pin(): Task {
    yield () => isStoreIdle;
  }
  scheduler.job(pin).start();
  scheduler.turn();

  isStoreIdle = true;
  world.demand = "waiting";
  scheduler.turn();

  assert.equal(scheduler.hasTasks, false);
});

test("a paused task does not miss the event that it was waiting for", () => {
  const { world, scheduler } = setUp();
  function* waits(): Task {
    yield nextEvent;
  }
  scheduler.job(waits).start();
  scheduler.turn();

  world.requested = [];
  world.demand = "waiting";
  scheduler.turn();

  assert.deepEqual(world.requested, [pauseMsMax]);
});

for (const { otherWorkMs, shareMin } of [
  { otherWorkMs: 0.1, shareMin: 0.39 },
  { otherWorkMs: 2, shareMin: 0.39 },
  { otherWorkMs: 60, shareMin: 0.19 },
]) {
  test(`background work keeps its share if requests never end and take ${otherWorkMs} ms per turn`, () => {
    const { world, takeTurn } = setUpEndlessTask();

    let backgroundMs = 0;
    while (world.nowMs < 10_000) {
      world.nowMs += otherWorkMs;
      backgroundMs += takeTurn("waiting");
    }

    const share = backgroundMs / world.nowMs;
    assert.ok(share >= shareMin, `the share is ${share}`);
  });
}

test("a step stays limited after the thread was blocked", () => {
  const { world, takeTurn } = setUpEndlessTask();
  takeTurn("none");

  world.nowMs += 60_000;

  assert.equal(takeTurn("waiting"), stepMsMax);
});

test("work with a fixed number of rows is repeated until the step's time has passed", () => {
  const { world, scheduler } = setUp();
  const rowsPerStep: number[] = [];
  function* sweep(): Task {
    for (;;) {
      let total = 0;
      scheduler.repeat((rows) => {
        total += rows;
        world.nowMs += rows / 256;
        return true;
      });
      rowsPerStep.push(total);
      yield;
    }
  }
  scheduler.job(sweep).start();

  scheduler.turn();
  world.demand = "served";
  scheduler.turn();

  assert.deepEqual(rowsPerStep, [1_280, 128]);
});

test("a filled task takes several steps per turn, and is cancelled with its job", () => {
  const { world, scheduler } = setUp();
  let isReleased = false;
  function* scan(): Task {
    try {
      for (;;) {
        world.nowMs += 1;
        yield;
      }
    } finally {
      isReleased = true;
    }
  }
  const job = scheduler.job(() => scheduler.fill(scan()));
  job.start();

  scheduler.turn();
  assert.equal(world.nowMs, longStepMs);

  job.cancel();
  assert.ok(isReleased);
});

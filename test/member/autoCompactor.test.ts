// Automatic compaction: retention periods below and above an hour, and which member compacts.
import assert from "node:assert/strict";
import { test } from "node:test";
import { type EtcdError, errCompacted, errTimeout } from "../../src/base/errors.ts";
import { silentLog } from "../../src/base/ports.ts";
import type { AutoCompaction } from "../../src/member/settings.ts";
import { AutoCompactor } from "../../src/member/store/autoCompactor.ts";

const minuteMs = 60_000;
const hours = (count: number): number => 60 * count;

/** A member with a write in each minute, and revision 1 at its start. */
class Scene {
  isLeader = true;
  /** What the next compactions end with. */
  errors: (EtcdError | undefined)[] = [];
  /** By minute: the revision that was to go. */
  readonly compactions: [minute: number, revision: number][] = [];
  #minute = 0;
  readonly #compactor: AutoCompactor;

  constructor(wanted: AutoCompaction) {
    this.#compactor = new AutoCompactor(wanted, {
      clock: { nowMs: () => this.#minute * minuteMs },
      log: silentLog,
      revision: () => this.#minute + 1,
      isLeader: () => this.isLeader,
      compact: (revision, done) => {
        this.compactions.push([this.#minute, revision]);
        done(this.errors.shift());
      },
    });
  }

  run(minutes: number): void {
    for (const end = this.#minute + minutes; this.#minute < end; ) {
      this.#minute++;
      this.#compactor.tick();
    }
  }
}

test("a window under an hour: after each window what is older than one", () => {
  const scene = new Scene({ mode: "periodic", periodMs: 10 * minuteMs });
  scene.run(9);
  assert.deepEqual(scene.compactions, []);
  scene.run(26);
  assert.deepEqual(scene.compactions, [
    [10, 1],
    [20, 10],
    [30, 20],
  ]);
});

test("a longer window: not before it has passed, then every hour", () => {
  const scene = new Scene({ mode: "periodic", periodMs: hours(24) * minuteMs });
  scene.run(hours(24) - 1);
  assert.deepEqual(scene.compactions, []);
  scene.run(hours(3));
  assert.deepEqual(scene.compactions, [
    [hours(24), 1],
    [hours(25), hours(1) - 5],
    [hours(26), hours(2) - 5],
  ]);
});

test("who begins to lead has noted the revisions, too", () => {
  const scene = new Scene({ mode: "periodic", periodMs: 10 * minuteMs });
  scene.isLeader = false;
  scene.run(33);
  assert.deepEqual(scene.compactions, []);
  scene.isLeader = true;
  scene.run(2);
  assert.deepEqual(scene.compactions, [[34, 24]]);
});

test("a failure is tried again after a tenth; what somebody else compacted counts as done", () => {
  const scene = new Scene({ mode: "periodic", periodMs: 10 * minuteMs });
  scene.errors = [errTimeout, errCompacted];
  scene.run(31);
  assert.deepEqual(scene.compactions, [
    [10, 1],
    [11, 1],
    [21, 11],
    [31, 21],
  ]);
});

test("revisions are counted every five minutes", () => {
  const scene = new Scene({ mode: "revision", revisions: 12 });
  scene.run(21);
  assert.deepEqual(scene.compactions, [
    [15, 4],
    [20, 9],
  ]);
  scene.isLeader = false;
  scene.run(10);
  assert.equal(scene.compactions.length, 2);
});

// Automatic compaction: retention periods below and above an hour, and which member compacts.
import assert from "node:assert/strict";
import { test } from "node:test";
import { type EtcdError, errCompacted, errTimeout } from "../../../src/base/errors.ts";
import { silentLog } from "../../../src/base/ports.ts";
import type { AutoCompaction } from "../../../src/member/settings.ts";
import { AutoCompactor } from "../../../src/member/store/autoCompactor.ts";

const minuteMs = 60_000;
const hours = (count: number): number => 60 * count;

/** A member with a write in each minute, and revision 1 at its start. */
class Fixture {
  isLeader = true;
  isSpaceShort = false;
  servingSinceMs = 0;
  /** By the stored times. */
  expiredRevision = 0;
  /** What the next compactions end with. */
  errors: (EtcdError | undefined)[] = [];
  /** By minute: the revision that was to go. */
  readonly compactions: { minute: number; revision: number }[] = [];
  #minute = 0;
  readonly #compactor: AutoCompactor;

  constructor(wanted: AutoCompaction) {
    this.#compactor = new AutoCompactor(wanted, {
      clock: { nowMs: () => this.#minute * minuteMs },
      log: silentLog,
      revision: () => this.#minute + 1,
      revisionOlderThan: () => this.expiredRevision,
      servingSinceMs: () => this.servingSinceMs,
      isSpaceShort: () => this.isSpaceShort,
      isLeader: () => this.isLeader,
      compact: (revision, done) => {
        this.compactions.push({ minute: this.#minute, revision });
        done(this.errors.shift());
      },
    });
  }

  run(minutes: number): void {
    for (const end = this.#minute + minutes; this.#minute < end;) {
      this.#minute++;
      this.#compactor.tick();
    }
  }
}

test("periodic compaction with a retention under an hour runs once per retention period", () => {
  const fixture = new Fixture({ mode: "periodic", periodMs: 10 * minuteMs });
  fixture.run(9);
  assert.deepEqual(fixture.compactions, []);

  fixture.run(26);
  assert.deepEqual(fixture.compactions, [
    { minute: 10, revision: 1 },
    { minute: 20, revision: 10 },
    { minute: 30, revision: 20 },
  ]);
});

test("periodic compaction with a longer retention starts after that period and then runs hourly", () => {
  const fixture = new Fixture({ mode: "periodic", periodMs: hours(24) * minuteMs });
  fixture.run(hours(24) - 1);
  assert.deepEqual(fixture.compactions, []);

  fixture.run(hours(3));
  assert.deepEqual(fixture.compactions, [
    { minute: hours(24), revision: 1 },
    { minute: hours(25), revision: hours(1) - 5 },
    { minute: hours(26), revision: hours(2) - 5 },
  ]);
});

test("a new leader compacts using the revisions that it sampled as a follower", () => {
  const fixture = new Fixture({ mode: "periodic", periodMs: 10 * minuteMs });
  fixture.isLeader = false;
  fixture.run(33);
  assert.deepEqual(fixture.compactions, []);

  fixture.isLeader = true;
  fixture.run(2);
  assert.deepEqual(fixture.compactions, [{ minute: 34, revision: 24 }]);
});

test("a failed compaction is retried after a tenth of the period, unless the revision is already compacted", () => {
  const fixture = new Fixture({ mode: "periodic", periodMs: 10 * minuteMs });
  fixture.errors = [errTimeout, errCompacted];

  fixture.run(31);
  assert.deepEqual(fixture.compactions, [
    { minute: 10, revision: 1 },
    { minute: 11, revision: 1 },
    { minute: 21, revision: 11 },
    { minute: 31, revision: 21 },
  ]);
});

test("revision-based compaction checks the revision every five minutes", () => {
  const fixture = new Fixture({ mode: "revision", revisions: 12 });
  fixture.run(21);
  assert.deepEqual(fixture.compactions, [
    { minute: 15, revision: 4 },
    { minute: 20, revision: 9 },
  ]);

  fixture.isLeader = false;
  fixture.run(10);
  assert.equal(fixture.compactions.length, 2);
});

test("after an outage, watchers get time to resume, unless space is short", () => {
  for (const { periodMinutes, state, firstMinute } of [
    { periodMinutes: 5, state: {}, firstMinute: 5 },
    { periodMinutes: hours(24), state: {}, firstMinute: 10 },
    { periodMinutes: hours(24), state: { servingSinceMs: 7 * minuteMs }, firstMinute: 17 },
    { periodMinutes: hours(24), state: { isSpaceShort: true }, firstMinute: 1 },
  ]) {
    const fixture = new Fixture({ mode: "periodic", periodMs: periodMinutes * minuteMs });
    Object.assign(fixture, { expiredRevision: 1 }, state);
    fixture.run(20);
    assert.deepEqual(fixture.compactions[0], { minute: firstMinute, revision: 1 });
  }
});

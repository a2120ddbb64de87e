// The storage quota: rejected writes, the NOSPACE alarm and early warnings.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId, noMember } from "../../src/base/brand.ts";
import { type EtcdError, errNoSpace, errTimeout } from "../../src/base/errors.ts";
import { type Log, silentLog } from "../../src/base/ports.ts";
import type { QuotaSettings } from "../../src/member/settings.ts";
import { Quota, rejectedMax } from "../../src/member/store/quota.ts";
import { LocalCluster } from "../support/localCluster.ts";
import { compact, kindOf, put, remove } from "./support.ts";

const self = MemberId(1n);
const full = errNoSpace.message;

/** A member whose store and alarms the test sets. */
class Scene {
  storeBytes = 0;
  nowMs = 0;
  raised: MemberId[] = [];
  leftBehind: MemberId = noMember;
  /** What the next change of an alarm ends with. */
  error: EtcdError | undefined;
  /** Nobody leads who could change an alarm. */
  isLed = true;
  readonly said: string[] = [];
  readonly rejected: string[] = [];
  readonly quota: Quota;

  constructor(
    bytes: number,
    settings: Partial<QuotaSettings> = {},
    raised: readonly MemberId[] = [],
  ) {
    this.raised = [...raised];
    const log: Log = { ...silentLog, warn: (message) => void this.said.push(message) };
    this.quota = new Quota(
      { bytes, isManual: false, ...settings },
      {
        self,
        clock: { nowMs: () => this.nowMs },
        log,
        storeBytes: () => this.storeBytes,
        unflushedBytes: () => 0,
        raised: () => this.raised,
        isLeftBehind: (member) => member === this.leftBehind,
        setAlarm: ({ member, isOn }, done) => {
          if (!this.isLed) return;
          if (this.error === undefined) {
            this.raised = this.raised.filter((one) => one !== member);
            if (isOn) this.raised.push(member);
          }
          done(this.error);
        },
      },
    );
  }

  holds(storeBytes: number): this {
    this.storeBytes = storeBytes;
    this.quota.onWritten();
    this.quota.tick();
    return this;
  }

  ask(bytes: number): boolean {
    if (this.quota.hasSpace(bytes)) return true;
    this.quota.reject((error) => this.rejected.push(error.message));
    return false;
  }
}

test("what has no room raises the alarm, which ends below nine tenths of the quota", () => {
  const scene = new Scene(1_000).holds(900);
  assert.equal(scene.ask(99), true);
  assert.deepEqual(scene.raised, []);
  assert.equal(scene.ask(100), false);
  assert.deepEqual(scene.rejected, [full]);
  assert.deepEqual(scene.raised, [self]);
  assert.deepEqual(scene.holds(900).raised, [self], "nine tenths are not below them");
  assert.deepEqual(scene.holds(899).raised, []);
  assert.equal(scene.said.length, 2);
});

test("a store that came over its quota by itself raises the alarm without a request", () => {
  assert.deepEqual(new Scene(1_000).holds(1_000).raised, [self]);
});

test("what is too large for an empty store is refused alone, but by hand as in etcd", () => {
  const scene = new Scene(1_000);
  assert.equal(scene.ask(1_000), false);
  assert.deepEqual([scene.rejected, scene.raised], [[full], []]);
  const manual = new Scene(1_000, { isManual: true });
  manual.ask(1_000);
  assert.deepEqual([manual.rejected, manual.raised], [[full], [self]]);
  assert.deepEqual(manual.holds(0).raised, [self], "an operator ends it");
});

test("a caller is refused also when the alarm cannot be raised, and the next one tries again", () => {
  const scene = new Scene(1_000).holds(950);
  scene.error = errTimeout;
  scene.ask(100);
  assert.deepEqual([scene.rejected, scene.raised], [[full], []]);
  scene.error = undefined;
  scene.ask(100);
  assert.deepEqual([scene.rejected, scene.raised], [[full, full], [self]]);
});

test("so many calls wait for the alarm, and all are told when the member stops", () => {
  const scene = new Scene(1_000).holds(950);
  scene.isLed = false;
  for (let i = 0; i < rejectedMax; i++) scene.ask(100);
  assert.equal(scene.rejected.length, 0);
  scene.ask(100);
  assert.equal(scene.rejected.length, 1);
  scene.quota.rejectAll();
  assert.equal(scene.rejected.length, rejectedMax + 1);
});

test("the alarm of a removed member ends, one of another member stays", () => {
  const scene = new Scene(1_000);
  scene.raised = [MemberId(2n), MemberId(3n)];
  scene.leftBehind = MemberId(3n);
  scene.holds(0);
  assert.deepEqual(scene.raised, [MemberId(2n)]);
});

test("an hour ahead, once in a while, a member says that the quota will be reached", () => {
  const scene = new Scene(100_000);
  const minutes = (count: number, bytesEach: number): void => {
    for (let step = 0; step < 4 * count; step++) {
      scene.nowMs += 15_000;
      scene.holds(scene.storeBytes + bytesEach / 4);
    }
  };
  minutes(20, 1_000);
  assert.equal(scene.quota.numbers.secondsLeft, 80 * 60);
  assert.deepEqual(scene.said, []);
  minutes(21, 1_000);
  assert.equal(Math.round(scene.quota.numbers.secondsLeft), 59 * 60);
  assert.equal(scene.said.length, 1);
  minutes(10, 1_000);
  assert.equal(scene.said.length, 2, "again after 10 minutes");
  minutes(15, 0);
  assert.equal(scene.quota.numbers.secondsLeft, Number.POSITIVE_INFINITY);
});

test("who starts a member without its quota ends its alarm; one that is raised later stays", () => {
  const none = Number.POSITIVE_INFINITY;
  const scene = new Scene(none, {}, [self, MemberId(2n)]).holds(1);
  assert.deepEqual(scene.raised, [2n]);
  scene.raised.push(self);
  assert.deepEqual(scene.holds(1).raised, [2n, self]);
  assert.deepEqual(new Scene(none, { isManual: true }, [self]).holds(1).raised, [self]);
});

test("without a quota nothing is refused, and what doubles from 2 GiB on is said", () => {
  const scene = new Scene(Number.POSITIVE_INFINITY);
  for (const gib of [1, 2, 3, 4, 5, 9]) {
    scene.nowMs += 15_000;
    scene.holds(gib * 2 ** 30);
    assert.equal(scene.ask(2 ** 40), true);
  }
  assert.equal(scene.said.length, 3);
});

test("a cluster refuses writes while one member is full, and goes on when old history is gone", () => {
  const cluster = new LocalCluster(3, 1, { quota: { bytes: 60_000, isManual: false } });
  cluster.tick(30);
  const [first = noMember, second = noMember] = cluster.ids;
  const member = cluster.member(first);
  const value = Buffer.alloc(1_000);
  const write = (): string => {
    const result = put(member, "k", value);
    cluster.tick(1);
    return kindOf(result);
  };
  let written = 0;
  while (write() === "put") written++;
  assert.ok(written > 40 && written < 60, `${written} puts of 1000 bytes`);
  assert.deepEqual(
    member.service.alarms().map(({ memberId }) => memberId),
    [first],
    "on when the caller hears of it",
  );
  const other = put(cluster.member(second), "k", "small");
  const removed = remove(member, "none");
  cluster.tick(1);
  assert.equal(kindOf(other), "rejected");
  assert.equal(kindOf(removed), "deleteRange");
  const compacted = compact(member, written);
  cluster.tick(10);
  assert.equal(kindOf(compacted), "compact");
  assert.deepEqual(member.service.alarms(), []);
  assert.equal(write(), "put");
});

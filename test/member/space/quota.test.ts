// The storage quota: rejected writes, the NOSPACE alarm and early warnings.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId, noLease, noMember } from "../../../src/base/brand.ts";
import { type EtcdError, errNoSpace, errTimeout } from "../../../src/base/errors.ts";
import { type Log, silentLog } from "../../../src/base/ports.ts";
import type { QuotaSettings } from "../../../src/member/settings.ts";
import { NoSpaceAlarm, waitersMax } from "../../../src/member/space/noSpaceAlarm.ts";
import { Quota } from "../../../src/member/space/quota.ts";
import { judgeWrite } from "../../../src/member/space/writePolicy.ts";
import { encodeTxnRequest } from "../../../src/protocol/proto/encodeRequests.ts";
import type { RequestOp } from "../../../src/protocol/proto/kv.ts";
import {
  AlarmAction,
  AlarmKind,
  encodeAlarmRequest,
} from "../../../src/protocol/proto/maintenanceCodec.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { CommandKind } from "../../../src/state/apply/command.ts";
import { LocalCluster } from "../../support/localCluster.ts";
import { compact, kindOf, propose, put, remove } from "../support.ts";

const self = MemberId(1n);
const full = errNoSpace.message;

/** A member whose store and alarms the test sets. */
class Fixture {
  storeBytes = 0;
  nowMs = 0;
  raised: MemberId[] = [];
  leftBehind: MemberId = noMember;
  /** What the next change of an alarm ends with. */
  error: EtcdError | undefined;
  /** There is no leader that could change an alarm. */
  isLed = true;
  readonly text: string[] = [];
  readonly rejected: string[] = [];
  readonly quota: Quota;
  readonly alarm: NoSpaceAlarm;

  constructor(
    bytes: number,
    settings: Partial<QuotaSettings> = {},
    raised: readonly MemberId[] = [],
  ) {
    this.raised = [...raised];
    const log: Log = { ...silentLog, warn: (message) => void this.text.push(message) };
    this.quota = new Quota(
      { bytes, isManual: false, ...settings },
      {
        clock: { nowMs: () => this.nowMs },
        log,
        storeBytes: () => this.storeBytes,
        unflushedBytes: () => 0,
        creditBytes: () => 0,
      },
    );
    const limit = { name: "index", bytes: Infinity, usedBytes: 0 } as const;
    this.alarm = new NoSpaceAlarm({
      self,
      log,
      quota: this.quota,
      index: { limit, isFull: false, stopsWrites: false, wasNearlyFull: false },
      raised: () => this.raised,
      isOrphaned: (member) => member === this.leftBehind,
      setAlarm: ({ member, isOn }, done) => {
        if (!this.isLed) return;
        if (this.error === undefined) {
          this.raised = this.raised.filter((one) => one !== member);
          if (isOn) this.raised.push(member);
        }
        done(this.error);
      },
    });
  }

  holds(storeBytes: number): this {
    this.storeBytes = storeBytes;
    this.quota.measure();
    this.quota.tick();
    this.alarm.tick();
    return this;
  }

  request(bytes: number): boolean {
    const verdict = judgeWrite({ quota: this.quota.limit, isDiskShort: false }, bytes);
    if (verdict === "alarm") this.alarm.raise(() => this.rejected.push(full));
    if (verdict === "reject") this.rejected.push(full);
    return verdict === "admit";
  }
}

test("a write above the quota raises NOSPACE, which clears below 90% of the quota", () => {
  const fixture = new Fixture(1_000).holds(900);
  assert.equal(fixture.request(99), true);
  assert.deepEqual(fixture.raised, []);

  assert.equal(fixture.request(100), false);
  assert.deepEqual(fixture.rejected, [full]);
  assert.deepEqual(fixture.raised, [self]);

  assert.deepEqual(fixture.holds(900).raised, [self], "nine tenths are not below them");
  assert.deepEqual(fixture.holds(899).raised, []);
  assert.equal(fixture.text.length, 2);
});

test("a store that exceeds its quota raises NOSPACE without a request", () => {
  assert.deepEqual(new Fixture(1_000).holds(1_000).raised, [self]);
});

test("a write larger than the quota raises NOSPACE only in manual mode, as in etcd", () => {
  const fixture = new Fixture(1_000);
  assert.equal(fixture.request(1_000), false);
  assert.deepEqual(
    { rejected: fixture.rejected, raised: fixture.raised },
    { rejected: [full], raised: [] },
  );

  const manual = new Fixture(1_000, { isManual: true });
  manual.request(1_000);
  assert.deepEqual(
    { rejected: manual.rejected, raised: manual.raised },
    { rejected: [full], raised: [self] },
  );
  assert.deepEqual(manual.holds(0).raised, [self], "an operator ends it");
});

test("a write is rejected even if raising NOSPACE fails, and the next write retries the alarm", () => {
  const fixture = new Fixture(1_000).holds(950);

  fixture.error = errTimeout;
  fixture.request(100);
  assert.deepEqual(
    { rejected: fixture.rejected, raised: fixture.raised },
    { rejected: [full], raised: [] },
  );

  fixture.error = undefined;
  fixture.request(100);
  assert.deepEqual(
    { rejected: fixture.rejected, raised: fixture.raised },
    { rejected: [full, full], raised: [self] },
  );
});

test("calls waiting for NOSPACE are limited, and all complete when the member stops", () => {
  const fixture = new Fixture(1_000).holds(950);
  fixture.isLed = false;

  for (let i = 0; i < waitersMax; i++) fixture.request(100);
  assert.equal(fixture.rejected.length, 0);

  fixture.request(100);
  assert.equal(fixture.rejected.length, 1);

  fixture.alarm.releaseWaiters();
  assert.equal(fixture.rejected.length, waitersMax + 1);
});

test("the NOSPACE alarm of a removed member is cleared, but that of a current member is kept", () => {
  const fixture = new Fixture(1_000);
  fixture.raised = [MemberId(2n), MemberId(3n)];
  fixture.leftBehind = MemberId(3n);
  fixture.holds(0);
  assert.deepEqual(fixture.raised, [MemberId(2n)]);
});

test("the NOSPACE alarm of a removed member is also cleared without a quota", () => {
  const fixture = new Fixture(Number.POSITIVE_INFINITY, {}, [MemberId(3n)]);
  fixture.leftBehind = MemberId(3n);
  assert.deepEqual(fixture.holds(0).raised, []);
});

test("restarting without a quota clears the member's NOSPACE alarm, but not one raised later", () => {
  const none = Number.POSITIVE_INFINITY;
  const fixture = new Fixture(none, {}, [self, MemberId(2n)]).holds(1);
  assert.deepEqual(fixture.raised, [2n]);

  fixture.raised.push(self);
  assert.deepEqual(fixture.holds(1).raised, [2n, self]);

  assert.deepEqual(new Fixture(none, { isManual: true }, [self]).holds(1).raised, [self]);
});

test("without a quota no write is rejected, and each doubling of the store from 2 GiB is logged", () => {
  const fixture = new Fixture(Number.POSITIVE_INFINITY);
  for (const gib of [1, 2, 3, 4, 5, 9]) {
    fixture.nowMs += 15_000;
    fixture.holds(gib * 2 ** 30);
    assert.equal(fixture.request(2 ** 40), true);
  }
  assert.equal(fixture.text.length, 3);
});

test("a cluster rejects writes while one member is full, and accepts them after old history is removed", () => {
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

/** A transaction with a put in the failure branch of a transaction within a transaction. */
function nestedPut(valueBytes: number): Uint8Array {
  const options = { lease: noLease, prevKv: false, ignoreValue: false, ignoreLease: false };
  const request = { key: Buffer.from("k"), value: Buffer.alloc(valueBytes), ...options };
  const within = (op: RequestOp) => ({ compare: [], success: [], failure: [op] });
  const inner = within({ kind: "txn", request: within({ kind: "put", request }) });
  return encodeTxnRequest(new Writer(), within({ kind: "txn", request: inner }));
}

test("a put in a nested transaction is rejected at the quota and during an alarm, before it enters the log", () => {
  const cluster = new LocalCluster(3, 1, { quota: { bytes: 60_000, isManual: true } });
  cluster.tick(30);
  const member = cluster.leader();
  const write = (valueBytes: number): string => {
    const result = propose(member, CommandKind.txn, nestedPut(valueBytes));
    cluster.tick(1);
    return kindOf(result);
  };

  assert.equal(write(10), "txn");
  assert.equal(write(70_000), full);

  const alarm = { action: AlarmAction.activate, memberId: 9n, alarm: AlarmKind.noSpace };
  propose(member, CommandKind.alarm, encodeAlarmRequest(new Writer(), alarm));
  cluster.tick(1);
  const { applied } = member.service.status();
  assert.equal(write(10), full);
  assert.equal(member.service.status().applied, applied);
});

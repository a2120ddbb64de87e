// Voids and fences between members. The simulator tests them under random faults.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId, Term } from "../../../src/base/brand.ts";
import { errTooManyRequests } from "../../../src/base/errors.ts";
import { defaultTiming } from "../../../src/member/events.ts";
import type { Member } from "../../../src/member/member.ts";
import { FenceLimit, repeatedFencesPerSecMax } from "../../../src/member/ordering/fenceLimit.ts";
import { createEmptyBatch, firstSequence, voidAfter } from "../../../src/member/ordering/stamps.ts";
import { FrameWriter } from "../../../src/member/peer/frame.ts";
import { allCancelled, fencesPerSecMax } from "../../../src/protocol/ordering/fence.ts";
import { supportKeyOf } from "../../../src/state/apply/originRecords/memberSupport.ts";
import { isNewer } from "../../../src/state/apply/origins.ts";
import { LocalCluster } from "../../support/localCluster.ts";
import { assertEqualStates, kindOf, put } from "../support.ts";

const { electionTicks, tickMs } = defaultTiming;

/** The follower has written once, so the log shows its start. */
function start() {
  const cluster = new LocalCluster(3, 1, { release: "0.14.0" });
  cluster.tick(100);
  const leader = cluster.leader();
  const [follower, other] = [...cluster.members.values()].filter((member) => member !== leader);
  assert.ok(follower && other);

  const first = put(follower, "first", "");
  cluster.tick(2);
  assert.equal(kindOf(first), "put");

  const stampOf = (id: MemberId) => leader.internals.applier.lastBatchOf(id) ?? assert.fail();
  const voidStamp = voidAfter(stampOf(follower.id));
  const isVoided = (): boolean => !isNewer(voidStamp, stampOf(follower.id));
  return { cluster, leader, follower, other, stampOf, isVoided };
}

function fence(requester: Member, member: MemberId): { result: string } {
  const state = { result: "open" };
  requester.service.fence(
    { member, session: "name", cancelCount: allCancelled },
    {
      call: { cancelled: false, address: "client" },
      onResult: () => {
        state.result = "complete";
      },
      onRejected: ({ message }) => {
        state.result = message;
      },
    },
  );
  return state;
}

test("a leader voids a silent member once, and the member renews an awaited write", () => {
  const { cluster, leader, follower, isVoided } = start();
  cluster.isLost = ({ from, to }) => from === follower.id || to === follower.id;
  const awaited = put(follower, "awaited", "");

  cluster.tick(electionTicks - 2);
  assert.equal(isVoided(), false);
  cluster.tick(4);
  assert.equal(isVoided(), true);

  const applied = cluster.appliedOf(leader.id);
  cluster.tick(2 * electionTicks);
  assert.equal(cluster.appliedOf(leader.id), applied);

  cluster.isLost = () => false;
  cluster.tick(electionTicks);
  assert.equal(kindOf(awaited), "put");
  assertEqualStates(cluster);
});

test("a member is not voided while a long frame of the leader delays its heartbeats", () => {
  const { cluster, leader, follower, isVoided } = start();
  let longBytes = 0;
  cluster.isLost = ({ to }) => to === follower.id;
  cluster.receivedLongBytes = ({ from, to }) =>
    from === leader.id && to === follower.id ? longBytes : 0;

  for (let tick = 0; tick < 3 * electionTicks; tick++) {
    longBytes += 25_000;
    cluster.tick(1);
  }
  assert.equal(isVoided(), false);

  cluster.tick(electionTicks + 2);
  assert.equal(isVoided(), true, "the frame no longer makes progress");
});

test("a member that responds acknowledges a fence, and is not voided", () => {
  const { cluster, follower, other, isVoided } = start();

  const request = fence(other, follower.id);
  cluster.tick(2);
  assert.equal(request.result, "complete");
  assert.equal(isVoided(), false);
});

test("a member is not voided if its acknowledgement is as slow as the commit of the fence", () => {
  const { cluster, follower, other, isVoided } = start();
  const delayTicks = 4;
  const deliveries: (() => void)[][] = Array.from({ length: delayTicks }, () => []);
  cluster.isLost = ({ from, to, bytes }) => {
    deliveries.at(-1)?.push(() => cluster.member(to).handle({ kind: "frame", from, bytes }));
    return true;
  };

  const request = fence(other, follower.id);
  for (let tick = 0; tick < 6 * electionTicks; tick++) {
    deliveries.push([]);
    for (const deliver of deliveries.shift() ?? []) deliver();
    cluster.tick(1);
  }

  assert.equal(request.result, "complete");
  assert.equal(isVoided(), false);
});

test("a fence for a member that has crashed completes through a void", () => {
  const { cluster, follower, other, isVoided } = start();
  cluster.crash(follower.id);

  const request = fence(other, follower.id);
  cluster.tick(electionTicks + 3);
  assert.equal(request.result, "complete");
  assert.equal(isVoided(), true);
});

test("a fence cannot void an origin that is not a member", () => {
  const { cluster, follower, other, stampOf } = start();
  const record = stampOf(supportKeyOf(follower.id));

  const requests = [record.member, MemberId(99n)].map((id) => fence(other, id));
  cluster.tick(2 * electionTicks);
  assert.deepEqual(requests, [{ result: "complete" }, { result: "complete" }]);
  assert.deepEqual(stampOf(record.member), record);
});

test("a member whose last batch is of an earlier release is not voided or waited for", () => {
  const { cluster, leader, follower, other, stampOf } = start();
  cluster.crash(follower.id);
  const origin = { member: follower.id, incarnation: 1_000, sequence: 1 };
  const forward = { kind: "forward", from: follower.id, to: leader.id, term: Term(0) } as const;
  const frame = new FrameWriter();
  frame.add({ ...forward, datas: [createEmptyBatch(origin)] });
  leader.handle({ kind: "frame", from: follower.id, bytes: frame.finish() });
  cluster.tick(1);

  const request = fence(other, follower.id);
  cluster.tick(2);
  assert.equal(request.result, "complete");

  cluster.tick(2 * electionTicks);
  assert.deepEqual(stampOf(follower.id), origin);
});

test("a connection that floods a member with fences is rejected", () => {
  const { cluster, follower, other } = start();

  const requests = Array.from({ length: 100 }, () => fence(other, follower.id));
  cluster.tick(2);
  const results = requests.map(({ result }) => result);
  assert.equal(results.lastIndexOf("complete"), fencesPerSecMax - 1);
  assert.equal(results.at(-1), errTooManyRequests.message);
});

test("a flood from many connections does not reject the first fence of another one", () => {
  const limit = new FenceLimit(tickMs);
  for (let i = 0; i < repeatedFencesPerSecMax; i++) {
    assert.ok(limit.admits(`flood ${i}`, 0) && limit.admits(`flood ${i}`, 0));
  }

  assert.equal(limit.admits("client", 0), true);
  assert.equal(limit.admits("client", 0), false);
  assert.equal(limit.admits("client", 1_000 / tickMs), true, "the next second");
});

test("voids raise the incarnation before the sequence number would exceed 48 bits", () => {
  let stamp = { incarnation: 1, sequence: firstSequence };
  while (stamp.incarnation === 1) stamp = voidAfter(stamp);
  assert.ok(stamp.sequence < 2 ** 48 - firstSequence);
});

// The key of a lock's holder is removed neither by the cleanup of another call, nor by a request
// that its connection sent before the call.
import assert from "node:assert/strict";
import { test } from "node:test";
import { EtcdError } from "../../../src/base/errors.ts";
import { type CallState, message } from "../localServer.ts";
import { LockCluster, unlock } from "./lockCluster.ts";

for (const path of ["/v3lockpb.Lock/Lock", "/v3electionpb.Election/Campaign"]) {
  const method = path.split("/").at(-1);

  test(`${method} keeps its key when the cleanup of an earlier call arrives after a partition`, async () => {
    const locks = new LockCluster(path);
    await locks.acquire(1, locks.leader);
    const first = await locks.acquire(2, locks.follower);

    locks.cluster.cut.add(locks.follower);
    first.cancel();
    const repeated = await locks.acquire(2, locks.leader);
    await locks.release(1);
    const other = await locks.acquire(3, locks.leader);
    await locks.settle(150);

    locks.cluster.cut.clear();
    await locks.settle(100);

    assert.deepEqual(
      { repeated: repeated.result, hasKey: locks.hasKey(2), other: other.result },
      { repeated: "ok", hasKey: true, other: "waiting" },
    );
  });

  test(`${method} keeps its key when a later call with its lease is cancelled on a partitioned member`, async () => {
    const locks = new LockCluster(path);
    await locks.acquire(1, locks.leader);
    const first = await locks.acquire(2, locks.leader);
    const later = await locks.acquire(2, locks.follower);

    locks.cluster.cut.add(locks.follower);
    later.cancel();
    await locks.release(1);
    locks.cluster.cut.clear();
    await locks.settle(100);

    assert.equal(first.result, "ok");
    assert.equal(locks.hasKey(2), true);
  });

  for (const steps of [0, 1, 2]) {
    test(`${method} keeps its key when its holder repeats the call and cancels it after ${steps} commands`, async () => {
      const locks = new LockCluster(path);
      const holder = await locks.acquire(1, locks.leader);
      const { state } = locks.cluster.member(locks.follower).service;
      const { revision } = state;

      const repeated = locks.send(1, locks.follower);
      // The first command finds the key, and the second writes it again.
      const before = locks.cluster.appliedOf(locks.follower);
      let isCancelled = false;
      locks.cluster.onStep = () => {
        if (isCancelled || locks.cluster.appliedOf(locks.follower) < before + steps) return;
        isCancelled = true;
        repeated.cancel();
      };

      await locks.settle(10);

      assert.deepEqual(
        { holder: holder.result, isCancelled, hasKey: locks.hasKey(1) },
        { holder: "ok", isCancelled: true, hasKey: true },
      );
      assert.equal(state.revision, revision + Math.min(steps, 1));
    });
  }

  test(`a cancelled ${method} removes a key that it took over from a call on another member`, async () => {
    const locks = new LockCluster(path);
    await locks.acquire(1, locks.leader);
    const first = await locks.acquire(2, locks.follower);
    const repeated = await locks.acquire(2, locks.leader);

    first.cancel();
    await locks.settle();
    assert.equal(locks.hasKey(2), true);

    repeated.cancel();
    await locks.settle();
    assert.equal(locks.hasKey(2), false);
  });

  test(`many ${method} calls with one lease need only a few writes of their key`, async () => {
    const locks = new LockCluster(path);
    await locks.acquire(1, locks.leader);
    const { state } = locks.cluster.leader().service;
    const { revision } = state;

    const calls = Array.from({ length: 20 }, () => [locks.leader, locks.follower])
      .flat()
      .map((at) => locks.send(2, at));
    await locks.settle(5);
    await locks.release(1);
    await locks.settle(5);

    assert.deepEqual(new Set(calls.map(({ result }) => result)), new Set(["ok"]));
    assert.ok(state.revision - revision <= 8, `${state.revision - revision} revisions`);
  });

  for (const cancelled of ["all but one", "all"]) {
    test(`${method} calls with one lease on one member are cancelled: ${cancelled}`, async () => {
      const locks = new LockCluster(path);
      await locks.acquire(1, locks.leader);
      const calls: CallState[] = [];
      for (let i = 0; i < 3; i++) calls.push(await locks.acquire(2, locks.follower));
      const kept = cancelled === "all" ? undefined : calls.pop();

      for (const call of calls) call.cancel();
      await locks.settle();
      await locks.release(1);

      assert.deepEqual(
        { result: kept?.result, hasKey: locks.hasKey(2) },
        kept ? { result: "ok", hasKey: true } : { result: undefined, hasKey: false },
      );
    });
  }

  test(`a delayed first ${method} does not remove its repetition from the queue`, async () => {
    const locks = new LockCluster(path);
    await locks.acquire(1, locks.leader);
    const first = locks.lose(path, message("job", 2));

    const repeated = await locks.acquire(2, locks.leader);
    first.cancel();
    await locks.settle(60);
    await locks.release(1);

    assert.equal(repeated.result, "ok");
  });

  for (const release of [unlock, "/etcdserverpb.KV/DeleteRange"]) {
    test(`${method} waits for a lost ${release} of its connection`, async () => {
      const locks = new LockCluster(path);
      await locks.acquire(1, locks.follower);

      const released = locks.lose(release, message("job/1"));
      const again = await locks.acquire(1, locks.follower);
      assert.deepEqual(
        { released: released.result, again: again.result },
        { released: "waiting", again: "waiting" },
      );

      await locks.settle(60);
      assert.deepEqual(
        { released: released.result, again: again.result, hasKey: locks.hasKey(1) },
        { released: "ok", again: "ok", hasKey: true },
      );
    });
  }

  test(`${method} fails if its connection has revoked the lease in a lost batch`, async () => {
    const locks = new LockCluster(path);
    locks.lose("/etcdserverpb.Lease/LeaseRevoke", message(1));

    const call = await locks.acquire(1, locks.follower);
    await locks.settle(60);

    assert.ok(call.result instanceof EtcdError);
  });

  test(`${method} does not wait for a lost release of another connection`, async () => {
    const locks = new LockCluster(path);
    const released = locks.lose(unlock, message("job/1"));
    const call = await locks.acquire(2, locks.follower);

    assert.equal(released.result, "waiting");
    assert.equal(call.result, "ok");
  });

  test(`${method} needs no second command behind a release that was not overtaken`, async () => {
    const locks = new LockCluster(path);
    await locks.acquire(1, locks.follower);
    const before = locks.cluster.appliedOf(locks.leader);

    locks.call("client 1", unlock, message("job/1"), locks.follower);
    const again = await locks.acquire(1, locks.follower);

    assert.equal(again.result, "ok");
    assert.equal(locks.cluster.appliedOf(locks.leader), before + 1);
  });
}

// The mutexes of client libraries use only the KV service.
test("a cancelled deletion in a lost batch does not take effect after the next write of its connection", async () => {
  const locks = new LockCluster("/v3lockpb.Lock/Lock");

  locks.lose("/etcdserverpb.KV/DeleteRange", message("job/1")).cancel();
  const put = locks.call("client 1", "/etcdserverpb.KV/Put", message("job/1"), locks.follower);
  await locks.settle(60);

  assert.equal(put.result, "ok");
  assert.equal(locks.hasKey(1), true);
});

test("the cleanup of a cancelled call leaves a key whose new holder arrived in a snapshot", async () => {
  const compaction = { snapshotEntries: 4, catchUpEntries: 2 };
  const locks = new LockCluster("/v3lockpb.Lock/Lock", { compaction });
  await locks.acquire(1, locks.leader);
  const first = await locks.acquire(2, locks.follower);
  const { internals } = locks.cluster.member(locks.follower);
  const { applier } = internals;

  locks.cluster.cut.add(locks.follower);
  first.cancel();
  const repeated = await locks.acquire(2, locks.leader);
  for (let i = 0; i < 15; i++) await locks.release(1);

  locks.cluster.cut.clear();
  await locks.settle(30);

  assert.ok(internals.applier !== applier, "a snapshot has replaced the state");
  assert.equal(repeated.result, "ok");
  assert.equal(locks.hasKey(2), true);
});

test("a lock keeps its key when it has overtaken a cleanup of the same member", async () => {
  const locks = new LockCluster("/v3lockpb.Lock/Lock");
  await locks.acquire(1, locks.leader);

  (await locks.acquire(2, locks.follower)).cancel();
  locks.cluster.cut.add(locks.follower);
  locks.cluster.settle();
  locks.cluster.cut.clear();

  const repeated = locks.send(2, locks.follower);
  await locks.release(1);
  await locks.settle(60);

  assert.equal(repeated.result, "ok");
  assert.equal(locks.hasKey(2), true);
});

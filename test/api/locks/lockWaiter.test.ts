// A Lock or Campaign that fails leaves no key, and one that can be granted is granted after few
// attempts.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Claims } from "../../../src/api/locks/claims.ts";
import { isUnchanged } from "../../../src/api/locks/queueCommands.ts";
import { type MemberId, noLease } from "../../../src/base/brand.ts";
import { EtcdError, errNoSpace, errStopped } from "../../../src/base/errors.ts";
import { silentLog } from "../../../src/base/ports.ts";
import { encodeTxnRequest } from "../../../src/protocol/proto/encodeRequests.ts";
import { type Compare, CompareResult } from "../../../src/protocol/proto/kv.ts";
import { rowCreateRevision, rowLease, rowModRevision } from "../../../src/protocol/proto/row.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { override } from "../../../src/simulator/doubles.ts";
import { message } from "../localServer.ts";
import { LockCluster, unlock } from "./lockCluster.ts";

const put = "/etcdserverpb.KV/Put";

/** Puts the key in a transaction that compares its mod revision. */
function putIf(
  locks: LockCluster,
  lease: number,
  result: Compare["result"],
  revision: number,
): void {
  const key = Buffer.from(`job/${lease}`);
  const flags = { prevKv: false, ignoreValue: false, ignoreLease: true };
  const request = { key, value: Buffer.alloc(0), lease: noLease, ...flags };
  const txn = encodeTxnRequest(new Writer(), {
    compare: [{ ...isUnchanged(key, revision), result }],
    success: [{ kind: "put", request }],
    failure: [],
  });
  locks.call("writer", "/etcdserverpb.KV/Txn", Buffer.from(txn));
}

const writes: Record<string, (locks: LockCluster, lease: number) => void> = {
  "a put": (locks, lease) => locks.call("writer", put, message(`job/${lease}`, "host", lease)),
  "a put without the lease": (locks, lease) => locks.call("writer", put, message(`job/${lease}`)),
  "a transaction": (locks, lease) => putIf(locks, lease, CompareResult.greater, 0),
  // With the same value, the key looks exactly as after a repeated call.
  Proclaim: (locks, lease) => {
    const row = locks.rowOf(lease);
    if (row === undefined) return;
    const leader = message("job", `job/${lease}`, rowCreateRevision(row), lease);
    const request = Buffer.concat([Buffer.from([10, leader.length]), leader]);
    locks.call("writer", "/v3electionpb.Election/Proclaim", request);
  },
};

/** Writes the key at the leader, ahead of each command that the follower forwards. */
function writeContinuously(locks: LockCluster, lease: number): void {
  let count = 0;
  locks.cluster.isLost = ({ from, bytes }) => {
    if (from === locks.follower && Buffer.from(bytes).includes("job/")) {
      assert.ok(++count <= 5, "too many attempts");
      writes.Proclaim?.(locks, lease);
      locks.cluster.leader().turn();
    }
    return false;
  };
}

const claimsOf = (locks: LockCluster, id: MemberId): Claims =>
  locks.methods.get(id)?.claims ?? assert.fail();

for (const path of ["/v3lockpb.Lock/Lock", "/v3electionpb.Election/Campaign"]) {
  const method = path.split("/").at(-1);

  /** Lease 1 holds the lock, and lease 2 waits at the follower. */
  async function waiting() {
    const locks = new LockCluster(path);
    await locks.acquire(1, locks.leader);
    return { locks, call: await locks.acquire(2, locks.follower) };
  }

  for (const [kind, write] of Object.entries(writes)) {
    test(`a cancelled ${method} removes a key that was written by ${kind}`, async () => {
      const { locks, call } = await waiting();
      write(locks, 2);
      await locks.settle();

      call.cancel();
      await locks.settle();

      assert.equal(locks.hasKey(2), false);
    });

    test(`${method} is granted with its lease after its key was written by ${kind}`, async () => {
      const { locks, call } = await waiting();

      write(locks, 2);
      await locks.release(1);

      assert.equal(call.result, "ok");
      assert.equal(rowLease(locks.rowOf(2) ?? assert.fail()), 2n);
    });
  }

  test(`a cancelled ${method} removes a written key that became the first during a partition`, async () => {
    const { locks, call } = await waiting();

    locks.cluster.cut.add(locks.follower);
    call.cancel();
    writes.Proclaim?.(locks, 2);
    await locks.release(1);
    locks.cluster.cut.clear();
    await locks.settle(100);

    assert.equal(locks.hasKey(2), false);
  });

  test(`a cancelled ${method} without a lease removes a key that has lost its lease`, async () => {
    const { locks } = await waiting();
    const call = await locks.acquire(0, locks.follower);
    const [lease] = locks.cluster
      .leader()
      .service.leases.list()
      .filter((id) => id > 3n);
    locks.call("writer", put, message(`job/${lease?.toString(16)}`));
    await locks.settle();

    call.cancel();
    await locks.settle();

    assert.equal(locks.hasKey(lease ?? assert.fail()), false);
  });

  test(`a cancelled ${method} removes a key that is written continuously`, async () => {
    const { locks, call } = await waiting();
    writeContinuously(locks, 2);

    call.cancel();
    await locks.settle();

    assert.equal(locks.hasKey(2), false);
  });

  test(`a repeated ${method} is granted while its key is written continuously`, async () => {
    const locks = new LockCluster(path);
    await locks.acquire(1, locks.leader);
    writeContinuously(locks, 1);
    const repeated = await locks.acquire(1, locks.follower);
    assert.equal(repeated.result, "ok");
  });

  test(`${method} needs no write to be granted after its key was written`, async () => {
    const { locks, call } = await waiting();
    writes.Proclaim?.(locks, 2);
    await locks.settle();
    const written = rowModRevision(locks.rowOf(2) ?? assert.fail());

    await locks.release(1);

    assert.equal(call.result, "ok");
    assert.equal(rowModRevision(locks.rowOf(2) ?? assert.fail()), written);
  });

  test(`a cancelled ${method} leaves a key that a member of release 0.7.0 has claimed`, async () => {
    const { locks, call } = await waiting();
    putIf(locks, 2, CompareResult.equal, rowModRevision(locks.rowOf(2) ?? assert.fail()));
    await locks.settle();

    call.cancel();
    await locks.settle();

    assert.equal(locks.hasKey(2), true);
  });

  test(`${method} is granted although a later call with its lease has removed their key`, async () => {
    const { locks, call } = await waiting();

    (await locks.acquire(2, locks.leader)).cancel();
    await locks.settle();
    await locks.release(1);

    assert.equal(call.result, "ok");
    assert.equal(locks.hasKey(2), true);
  });

  test(`${method} fails if a client deletes its key`, async () => {
    const { locks, call } = await waiting();
    await locks.release(2);
    assert.ok(call.result instanceof EtcdError);
    assert.equal(locks.hasKey(2), false);
  });

  test(`${method} removes a key that was created although the call timed out`, async () => {
    const locks = new LockCluster(path);
    locks.cluster.isLost = ({ to }) => to === locks.follower;

    const call = locks.send(1, locks.follower);
    await locks.settle(100);
    assert.ok(call.result instanceof EtcdError);
    assert.equal(locks.hasKey(1), true);

    locks.cluster.isLost = () => false;
    await locks.settle(100);
    assert.equal(locks.hasKey(1), false);
  });

  test(`a member that stops rejects ${method} and removes its key`, async () => {
    const { locks, call } = await waiting();
    const entering = locks.send(0, locks.follower);
    const claims = claimsOf(locks, locks.follower);

    claims.stop();
    const late = await locks.acquire(3, locks.follower);

    assert.deepEqual(
      { waiting: call.result, entering: entering.result, late: late.result },
      { waiting: errStopped, entering: errStopped, late: errStopped },
    );
    assert.equal(locks.hasKey(2), false);
    assert.equal(locks.hasKey(3), false);
    assert.equal(claims.calls.size, 0);
    assert.equal(locks.cluster.leader().service.leases.list().length, 3);
  });
}

test("a cleanup that is rejected is repeated after a pause, and logged once", async () => {
  const locks = new LockCluster("/v3lockpb.Lock/Lock");
  const { service } = locks.cluster.leader();
  let isFull = true;
  const full = override(service, {
    propose: (kind, body, completion) =>
      isFull ? completion.onRejected(errNoSpace) : service.propose(kind, body, completion),
  });

  const timers: (() => void)[] = [];
  const warnings: unknown[] = [];
  const claims = new Claims(override(service, { as: () => full }), {
    log: { ...silentLog, warn: (_, fields) => void warnings.push(fields?.error) },
    setTimer: (run) => void timers.push(run),
  });

  const [lease = assert.fail()] = service.leases.list();
  let isDone = false;
  claims.revoke(lease, () => {
    isDone = true;
  });

  for (let i = 0; i <= 20; i++) {
    assert.deepEqual({ isDone, timerCount: timers.length }, { isDone: false, timerCount: 1 });
    isFull = i < 20;
    timers.pop()?.();
    await locks.settle(1);
  }

  assert.deepEqual(
    { isDone, hasLease: service.leases.exists(lease), warnings },
    { isDone: true, hasLease: false, warnings: [errNoSpace.message] },
  );
});

test("a lagging member removes the key of a failed call although its first cleanup timed out", async () => {
  const locks = new LockCluster("/v3lockpb.Lock/Lock");
  locks.cluster.isLost = ({ to, bytes }) =>
    to === locks.follower && Buffer.from(bytes).includes("job/");

  const call = locks.send(1, locks.follower);
  await locks.settle(150);
  assert.ok(call.result instanceof EtcdError);
  assert.equal(locks.hasKey(1), true);

  locks.cluster.isLost = () => false;
  await locks.settle(30);
  assert.equal(locks.hasKey(1), false);
});

test("a waiter fails if its key is created again while it confirms that it is the first", async () => {
  const locks = new LockCluster("/v3lockpb.Lock/Lock");
  await locks.acquire(1, locks.leader);
  const second = await locks.acquire(2, locks.follower);
  const third = await locks.acquire(3, locks.leader);

  locks.call("client 1", unlock, message("job/1"));
  await locks.settle(1);
  locks.cluster.paused.add(locks.follower);
  await locks.release(2);
  writes["a put"]?.(locks, 2);
  await locks.settle(1);
  locks.cluster.paused.clear();
  await locks.settle();

  assert.ok(second.result instanceof EtcdError);
  assert.equal(third.result, "ok");
});

// The checks that precede the membership changes of joining, replacing and leaving.
import assert from "node:assert/strict";
import { syncBuiltinESMExports } from "node:module";
import { test } from "node:test";
import timers from "node:timers/promises";
import { MemberId } from "../../../src/base/brand.ts";
import { JoinController } from "../../../src/server/enrollment/joinController.ts";

const urlsOf = (id: bigint): readonly string[] => [`https://m${id}.invalid:2380`];
const voter = (id: bigint) => ({ id, name: `m${id}`, peerUrls: urlsOf(id), isLearner: false });
const unstarted = (id: bigint) => ({ ...voter(id), name: "", isLearner: true });
const candidate = { id: MemberId(9n), name: "new", peerUrls: urlsOf(9n), replaces: undefined };

/** The controller of the first member. Its changes are recorded, but not applied. */
function start(own: ReturnType<typeof voter>, ...others: ReturnType<typeof voter>[]) {
  const cluster = { leader: 1n, responding: [own.id], removed: 0n, hasMajority: true };
  const changes: unknown[] = [];
  const directory = {
    isLearner: own.isLearner,
    get: () => own,
    isRemoved: (id: bigint) => id === cluster.removed,
  };
  const service = {
    members: () => [own, ...others],
    status: () => cluster,
    readIndex: ({ onReady }: { onReady: () => void }) => onReady(),
    changeMembership(change: unknown, { onResult }: { onResult: () => void }) {
      changes.push(change);
      onResult();
    },
  };
  const handOver = (done: () => void): void => done();
  const member = { id: own.id, service, internals: { directory }, handOver };

  const exchange = {
    until: async (isEnough: (ids: Set<bigint>) => boolean) => isEnough(new Set(cluster.responding)),
    withMajority: async () => assert.ok(cluster.hasMajority, "no majority"),
  };
  return { cluster, changes, controller: new JoinController(member as never, exchange as never) };
}

test("a join removes nothing while any member that it supersedes responds or leads", async () => {
  const { cluster, changes, controller } = start(voter(1n), unstarted(2n), voter(3n), voter(4n));
  const peerUrls = urlsOf(2n);
  const replace = ({ leader, responding }: { leader: bigint; responding: bigint[] }) => {
    Object.assign(cluster, { leader, responding });
    return controller.admit({ ...candidate, peerUrls, replaces: MemberId(3n) });
  };

  await assert.rejects(replace({ leader: 1n, responding: [1n, 3n] }), /m3 is still running/);
  await assert.rejects(replace({ leader: 3n, responding: [1n, 4n] }), /m3 is still running/);
  assert.deepEqual(changes, []);

  await replace({ leader: 1n, responding: [1n, 4n] });
  assert.deepEqual(changes, [
    { kind: "remove", id: 2n },
    { kind: "remove", id: 3n },
    { kind: "addLearner", id: 9n, peerUrls },
  ]);
});

test("a join that is repeated from another address updates the learner's URLs", async () => {
  const { changes, controller } = start(voter(1n), unstarted(9n));
  await controller.admit(candidate);
  await controller.admit({ ...candidate, peerUrls: urlsOf(8n) });
  assert.deepEqual(changes, [{ kind: "update", id: 9n, peerUrls: urlsOf(8n) }]);
});

test("a join with the ID of a removed member is rejected before it replaces another", async () => {
  const { cluster, changes, controller } = start(voter(1n), voter(2n), voter(3n));
  cluster.removed = candidate.id;
  await assert.rejects(controller.admit({ ...candidate, replaces: MemberId(3n) }), /used before/);
  assert.deepEqual(changes, []);
});

test("a member leaves only if a majority of the remaining voters responds", async () => {
  const { cluster, changes, controller } = start(voter(1n), voter(2n), voter(3n), unstarted(4n));

  cluster.responding = [1n, 2n, 4n];
  await assert.rejects(controller.leave(), /would have no quorum/);

  cluster.responding = [1n, 2n, 3n];
  await controller.leave();
  assert.deepEqual(changes, [{ kind: "remove", id: 1n }]);
});

test("a learner is promoted only when it has the revocations of a majority", async (t) => {
  const sleep = t.mock.method(timers, "setTimeout", async () => {});
  syncBuiltinESMExports();
  t.after(() => {
    sleep.mock.restore();
    syncBuiltinESMExports();
  });
  const { cluster, changes, controller } = start({ ...voter(2n), isLearner: true }, voter(1n));

  cluster.hasMajority = false;
  await assert.rejects(controller.promote(Infinity), /no majority/);

  cluster.hasMajority = true;
  await controller.promote(Infinity);
  assert.deepEqual(changes, [{ kind: "promote", id: 2n }]);
});

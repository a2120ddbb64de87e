// A leader refuses its own proposals while too many bytes are uncommitted.
import assert from "node:assert/strict";
import { test } from "node:test";
import { unlimitedMemory } from "../../../src/base/memory/memoryBudget.ts";
import { computeMemoryLimits } from "../../../src/base/memory/memoryLimits.ts";
import { LocalCluster } from "../../support/localCluster.ts";
import { assertEqualStates, kindOf, put } from "../support.ts";

test("a write that the leader has refused succeeds in the first tick after a commit", () => {
  const memory = { ...unlimitedMemory, bytes: 256 << 20 };
  const { uncommittedBytes } = computeMemoryLimits(memory);
  const cluster = new LocalCluster(3, 1, { memory });
  cluster.tick(30);
  const leader = cluster.leader();
  const [follower, other] = [...cluster.members.values()].filter((member) => member !== leader);
  assert.ok(follower && other);

  // The leader receives a write that fills its limit, and cannot commit it.
  cluster.paused.add(leader.id);
  const large = put(follower, "large", Buffer.alloc(uncommittedBytes));
  cluster.tick(1);
  cluster.paused.clear();
  cluster.paused.add(follower.id).add(other.id);
  cluster.tick(1);
  const small = put(leader, "small", "");
  cluster.tick(1);

  cluster.paused.clear();
  cluster.settle();
  assert.deepEqual(
    { large: kindOf(large), small: kindOf(small) },
    { large: "put", small: "waiting" },
  );

  cluster.tick(1);
  assert.equal(kindOf(small), "put");
  assertEqualStates(cluster);
});

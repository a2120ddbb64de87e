// Requests that a follower sent to the leader before it noticed that their link had failed.
import assert from "node:assert/strict";
import { test } from "node:test";
import { LocalCluster } from "../support/localCluster.ts";
import { kindOf, put } from "./support.ts";

test("lost writes and reads are repeated in the first tick with a relay", () => {
  const cluster = new LocalCluster(3);
  cluster.tick(100);
  const follower = [...cluster.members.values()].find((member) => member !== cluster.leader());
  assert.ok(follower);
  cluster.cut.add(follower.id);
  const result = put(follower, "key", "value");
  follower.service.readIndex({ onReady: () => {}, onRejected: assert.fail });
  cluster.settle();
  cluster.cut.clear();
  cluster.tick(1);
  assert.equal(kindOf(result), "waiting");
  cluster.relayed.add(follower.id);
  cluster.tick(1);
  assert.equal(kindOf(result), "put");
  assert.ok(follower.internals.isIdle, "the read has completed");
});

// A member rejects requests immediately without a quorum, and serves them when it is restored.
import assert from "node:assert/strict";
import { test } from "node:test";
import { noMember } from "../../src/base/brand.ts";
import type { Member } from "../../src/member/member.ts";
import { LocalCluster } from "../support/localCluster.ts";
import { kindOf, put } from "./support.ts";

/** Longer than three election timeouts, shorter than the wait for an answer. */
const lossTicks = 45;

function read(member: Member): { said: string } {
  const result = { said: "waiting" };
  member.service.readIndex({
    onReady: () => {
      result.said = "ready";
    },
    onRejected: (error) => {
      result.said = error.message;
    },
  });
  return result;
}

test("without a majority nobody waits for a leader, but a moment without one is waited for", () => {
  const cluster = new LocalCluster(3);
  cluster.tick(30);
  const away = cluster.leader();
  cluster.cut.add(away.id);
  cluster.tick(15);
  const early = read(away);
  cluster.tick(1);
  assert.equal(early.said, "waiting");
  cluster.tick(lossTicks);
  assert.equal(early.said, "etcdserver: no leader");
  const [late, write] = [read(away), put(away, "k", "v")];
  assert.equal(late.said, "etcdserver: no leader");
  assert.equal(kindOf(write), "etcdserver: no leader");
  const other = put(cluster.leader(), "k", "other");
  cluster.tick(1);
  assert.equal(kindOf(other), "put", "the others go on");
  cluster.cut.clear();
  cluster.tick(20);
  const again = read(away);
  cluster.tick(1);
  assert.equal(again.said, "ready");
});

test("members that are there and have not elected anybody are waited for", () => {
  const cluster = new LocalCluster(3);
  cluster.tick(30);
  const [first = noMember, second = noMember, third = noMember] = cluster.ids;
  // They hear nothing, though the connections stand.
  cluster.isLost = () => true;
  cluster.tick(2 * lossTicks);
  const asked = read(cluster.member(first));
  cluster.tick(1);
  assert.equal(asked.said, "waiting");
  for (const id of [second, third]) cluster.crash(id);
  cluster.tick(1);
  assert.equal(asked.said, "etcdserver: no leader");
});

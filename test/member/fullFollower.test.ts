// A follower whose disk is full: what it reports and logs, and how soon it catches up afterwards.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { MemberId } from "../../src/base/brand.ts";
import { silentLog } from "../../src/base/ports.ts";
import { RaftNode } from "../../src/raft/node.ts";
import { LocalCluster } from "../support/localCluster.ts";
import { put } from "./support.ts";

test("a follower with a full disk reports it, logs dropped entries once, and ends the leader's pause", () => {
  const warnings: string[] = [];
  const log = { ...silentLog, warn: (message: string) => void warnings.push(message) };
  const cluster = new LocalCluster(3, 1, { log });
  cluster.tick(30);
  const leader = cluster.leader();
  const id = cluster.ids.find((one) => one !== leader.id) ?? assert.fail();
  const setFull = (isFull: boolean): unknown =>
    Object.assign(cluster.logOf(id), { isOutOfSpace: isFull, hasSpace: () => !isFull });
  const accepts = (): boolean | undefined => leader.internals.numbers().acceptingPeers.get(id);
  assert.equal(accepts(), true);

  setFull(true);
  cluster.tick(11);
  assert.equal(accepts(), false, "although it lacks no entry");

  put(leader, "a", "x".repeat(1_000_000));
  cluster.tick(300);
  let sentBytes = 0;
  cluster.isLost = ({ to, bytes }) => {
    if (to === id) sentBytes += bytes.length;
    return false;
  };
  cluster.tick(400);
  assert.ok(sentBytes < 15_000_000, `${sentBytes} bytes in 40 s`);
  assert.equal(warnings.filter((line) => line.startsWith("not accepting entries")).length, 1);

  // The longest pause begins with an attempt.
  for (sentBytes = 0; sentBytes < 1_000_000;) cluster.tick(1);
  setFull(false);
  cluster.tick(1);
  assert.equal(cluster.appliedOf(id), cluster.appliedOf(leader.id));

  cluster.tick(20);
  assert.equal(accepts(), true);
});

test("a follower requests entries once its disk has space, even if it has dropped none", (t) => {
  const cluster = new LocalCluster(3, 1);
  cluster.tick(30);
  const id = cluster.ids.find((one) => one !== cluster.leader().id) ?? assert.fail();
  const requests = t.mock.method(RaftNode.prototype, "requestEntries");

  for (const isOutOfSpace of [true, false]) {
    Object.assign(cluster.logOf(id), { isOutOfSpace });
    cluster.tick(5);
    assert.equal(requests.mock.callCount(), isOutOfSpace ? 0 : 1);
  }
});

test("a member that is elected with a full disk hands over, unless all disks are full", () => {
  const cluster = new LocalCluster(3, 1);
  cluster.tick(30);
  const fill = (id: MemberId): unknown =>
    Object.assign(cluster.logOf(id), {
      isOutOfSpace: true,
      hasSpace: (bytes: number) => bytes < 100,
    });
  const first = cluster.leader();
  const full = cluster.ids.find((one) => one !== first.id) ?? assert.fail();
  fill(full);
  cluster.tick(11);

  first.service.transferLeadership(full, { onResult() {}, onRejected: assert.fail });
  cluster.tick(2);
  assert.equal(cluster.leader().id, full);

  cluster.tick(25);
  assert.notEqual(cluster.leader().id, full);

  for (const id of cluster.ids) fill(id);
  cluster.tick(50);
  const { term } = cluster.leader().service.status();
  cluster.tick(200);
  assert.equal(cluster.leader().service.status().term, term);
});

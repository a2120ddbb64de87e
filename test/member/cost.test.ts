// The exact number of turns, peer frames and log syncs that one operation costs three members.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Member } from "../../src/member/member.ts";
import { LocalCluster } from "../support/localCluster.ts";
import { put } from "./support.ts";

const operations = {
  tick: (member: Member) => member.handle({ kind: "tick" }),
  put: (member: Member) => put(member, "key", "value"),
  get: (member: Member) => member.service.readIndex({ onReady: () => {}, onRejected: assert.fail }),
};

for (const [operation, role, expected] of [
  ["tick", "leader", { turns: 3, frames: 4, syncs: 0 }],
  ["tick", "follower", { turns: 0, frames: 0, syncs: 0 }],
  ["put", "leader", { turns: 6, frames: 6, syncs: 3 }],
  ["put", "follower", { turns: 7, frames: 7, syncs: 3 }],
  ["get", "leader", { turns: 4, frames: 4, syncs: 0 }],
  ["get", "follower", { turns: 3, frames: 2, syncs: 0 }],
] as const) {
  test(`cost of a ${operation} at a ${role}`, (t) => {
    const cluster = new LocalCluster(3);
    cluster.tick(100);
    const saves = cluster.ids.map((id) => t.mock.method(cluster.logOf(id), "save").mock);
    const member = [...cluster.members.values()].find(
      (each) => each.service.status().role === role,
    );
    assert.ok(member);

    operations[operation](member);
    const counts = cluster.settleCounting();

    const synced = saves.flatMap(({ calls }) => calls).filter((call) => call.arguments[1]);
    assert.ok(member.internals.isIdle, "the request has completed");
    assert.deepEqual({ ...counts, syncs: synced.length }, expected);
  });
}

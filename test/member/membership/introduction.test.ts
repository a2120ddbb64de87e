// What a member publishes about itself.
import assert from "node:assert/strict";
import { test } from "node:test";
import { CommandKind } from "../../../src/state/apply/command.ts";
import { encodeAttributes } from "../../../src/state/apply/memberRecord.ts";
import { LocalCluster } from "../../support/localCluster.ts";
import { propose } from "../support.ts";

test("a member publishes its attributes again if an entry of an earlier start replaces them", () => {
  const cluster = new LocalCluster(3);
  cluster.tick(30);
  const leader = cluster.leader();
  const { id } = leader;
  const name = (): string | undefined => leader.internals.directory.get(id)?.name;
  const attributes = { id, logId: Number(id), name: "old", peerUrls: [], clientUrls: [] };
  const earlier = encodeAttributes(attributes);

  propose(leader, CommandKind.memberPublish, earlier);
  cluster.settle();
  assert.equal(name(), "old");

  cluster.tick(1);
  assert.equal(name(), `m${id}`);
});

import assert from "node:assert/strict";
import { test } from "node:test";
import { toServerSettings } from "../../src/cluster/clusterOptions.ts";

test("an unknown option of Cluster.start does not set the server setting of that name", () => {
  const options = { members: 1, accessLog: true, metrics: () => {}, preVote: false };
  assert.deepEqual(toServerSettings(options), toServerSettings({}));
});

test("inherited options of Cluster.start take effect", () => {
  assert.equal(toServerSettings(Object.create({ leaseReads: true })).leaseReads, true);
});

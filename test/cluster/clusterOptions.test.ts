import assert from "node:assert/strict";
import { test } from "node:test";
import { toServerSettings } from "../../src/cluster/clusterOptions.ts";

test("inherited options of Cluster.start take effect", () => {
  assert.equal(toServerSettings(Object.create({ leaseReads: true })).leaseReads, true);
});

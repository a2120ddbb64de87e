// test/cluster/faults/degraded.test.ts covers the effect of these faults on requests.
import assert from "node:assert/strict";
import { test } from "node:test";
import { DiskFaults } from "../../../src/server/host/diskFaults.ts";
import { DiskCounters } from "../../../src/server/metrics/diskCounters.ts";
import { LocalCluster } from "../../support/localCluster.ts";

test("the measured syncs include the delay of a slow disk while it lasts", () => {
  const cluster = new LocalCluster(1);
  cluster.tick(50);
  const { syncSec } = new DiskCounters();
  const faults = new DiskFaults(cluster.leader().internals.raftLog, syncSec);

  for (const fault of [500, "hung", 0] as const) {
    faults.set(fault);
    syncSec.observe(1);
  }

  assert.equal(syncSec.sum, 3.5);
});

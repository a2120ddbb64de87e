// What the dashboard's plots count.

import assert from "node:assert/strict";
import { test } from "node:test";
import { bindMethods } from "../../../src/api/methods.ts";
import { encode } from "../../../src/protocol/proto/message.ts";
import { Probe } from "../../../src/server/inspect/probe.ts";
import { FakeCall } from "../../api/fakeMember.ts";
import { callUnary } from "../../support/lentMessages.ts";
import { LocalCluster } from "../../support/localCluster.ts";

test("a put that the state machine rejects is not counted as a write", () => {
  const cluster = new LocalCluster(1);
  cluster.tick(50);
  const { id, service, internals } = cluster.leader();
  const probe = new Probe(id, service.times);
  internals.observe(probe);
  const put = bindMethods(service).unary.get("/etcdserverpb.KV/Put");

  const unknownLease = 7;
  for (const lease of [0, unknownLease, unknownLease]) {
    callUnary(put, new FakeCall(), encode("etcdserverpb.PutRequest", { key: "k", lease }));
  }
  cluster.settle();

  const { writes, batchCommands } = probe.takeBatches();
  assert.deepEqual({ writes, commands: batchCommands.total }, { writes: 1, commands: 3 });
});

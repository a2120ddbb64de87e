// Responses that are too long for a member's memory, through a proxy that is about to lose one.
import assert from "node:assert/strict";
import { test } from "node:test";
import { op } from "../../../src/quorlet.ts";
import { testCluster } from "../../../src/testing.ts";

const keyCount = 40;
const prefix = "long/";

test("a proxy delivers the long response to a read, and loses that to a write", async (t) => {
  const run = await testCluster(t, { memoryBudgetBytes: 256 << 20 });
  const direct = run.client();
  const value = "x".repeat(500_000);
  for (let i = 0; i < keyCount; i++) await direct.put(`${prefix}${i}`, value);

  await using proxy = await run.proxy();
  const client = proxy.client();
  await proxy.loseResponse();

  const { results } = await client.txn().then(op.get({ prefix })).commit();
  assert.equal(results[0]?.pairs?.length, keyCount);
  assert.equal(proxy.lostResponses, 0);

  const write = client.txn().then(op.get({ prefix }), op.put("written", ""));
  await assert.rejects(write.commit(), { maybeApplied: true });
  assert.equal(proxy.lostResponses, 1);
  assert.equal((await direct.get("written"))?.version, 1);
});

// Transactions of 20 clients under every named fault, and with lost responses.
import assert from "node:assert/strict";
import { test } from "node:test";
import { type FaultName, testCluster } from "../../../src/testing.ts";
import { Bank } from "../../support/bank.ts";

/** Whether writes succeed during each fault. The type makes a new fault appear here. */
const allowsWrites: Readonly<Record<FaultName, boolean>> = {
  leaderCrash: true,
  leaderPause: true,
  leaderPartition: true,
  leaderFlap: true,
  slowNetwork: true,
  slowDisk: true,
  hungDisk: false,
  fullDisk: false,
  clusterCrash: false,
  leaseExpiry: true,
  compaction: true,
};

test("the total never changes and no transfer is applied twice, under every fault", async (t) => {
  const run = await testCluster(t, { members: 3 });
  const proxy = await run.proxy();
  // The automatic retries of a client must not repeat a commit.
  const options = { retryForMs: 60_000 };
  const clients = Array.from({ length: 20 }, (_, i) =>
    (i % 2 ? proxy : run.cluster).client(options),
  );
  const bank = await Bank.open(clients);
  await run.client().lease({ ttl: 3_600 });

  for (const name of Object.keys(allowsWrites) as FaultName[]) {
    await t.test(name, async () => {
      await bank.untilCommitted(10);
      await using _fault = await run.injectFault(name);
      await (allowsWrites[name] ? bank.untilCommitted(10) : bank.untilDisturbed());
    });
  }

  for (let i = 0; i < 5; i++) await proxy.loseResponse();
  while (proxy.lostResponses < 5) await bank.untilCommitted(1);

  await bank.closeAndAudit();
  assert.ok(bank.unknownCount >= 5);
});

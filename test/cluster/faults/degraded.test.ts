// Slow links, bad disks and the chaos schedule. Only lower bounds on time are asserted.

import assert from "node:assert/strict";
import { test } from "node:test";
import { chaosSchedule } from "../../../src/cluster/faults/chaos.ts";
import { SlowLink } from "../../../src/server/peers/slowLink.ts";
import { testCluster } from "../../../src/testing.ts";
import { stableTiming as timing } from "../../support/timing.ts";
import { turnsUntil } from "../../support/turns.ts";

test("link and disk faults affect writes until they are healed", async (t) => {
  const run = await testCluster(t, { members: 3, timing });
  const client = run.client();
  const write = (): Promise<unknown> =>
    client.put("k", "v", { retryForMs: 60_000, repeatable: true });

  for (const name of ["slowNetwork", "slowDisk"] as const) {
    await using _ = await run.injectFault(name);
    const startMs = performance.now();
    await write();
    assert.ok(performance.now() - startMs >= 80, name);
  }

  for (const { name, timeoutMs, error } of [
    { name: "hungDisk", timeoutMs: 200, error: /deadline/ },
    { name: "fullDisk", timeoutMs: 60_000, error: /space/ },
  ] as const) {
    const fault = await run.injectFault(name);
    await assert.rejects(client.put("k", name, { timeoutMs }), error);
    await fault.heal();
    await write();
  }

  const { faults } = run.cluster;
  faults.flap(0, "m2", 100);
  for (const count of [2, 0, 2]) {
    await turnsUntil(() => faults.inForce().cuts.length === count, "the link flaps");
  }

  assert.throws(() => faults.slowLink(0, 1, { latencyMs: -1 }), /latencyMs must be between/);
  faults.hangDisk(0);
});

test("a slow link keeps order under jitter, and limits bandwidth", async () => {
  const link = new SlowLink({ jitterMs: 20, bytesPerSecond: 100_000 });
  const sent = Array.from({ length: 50 }, (_, i) => i);
  const received: number[] = [];

  const startMs = performance.now();
  for (const i of sent) link.send(100, () => received.push(i));
  await turnsUntil(() => received.length === sent.length, "all messages arrive");

  assert.deepEqual(received, sent);
  assert.ok(performance.now() - startMs >= 50);
});

test("the seed determines the chaos schedule", () => {
  function stepsOf(seed: number): readonly unknown[] {
    const schedule = chaosSchedule(seed, ["m1", "m2", "m3"]);
    return Array.from({ length: 20 }, () => schedule.next().value);
  }

  assert.deepEqual(stepsOf(1), stepsOf(1));
  assert.notDeepEqual(stepsOf(1), stepsOf(2));
});

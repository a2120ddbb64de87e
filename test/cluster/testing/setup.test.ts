// The global set-up, as the test runners call it.
import assert from "node:assert/strict";
import { test } from "node:test";
import setup, { globalTeardown } from "../../../src/cluster/testing/setup.ts";

/** The member's health page, which responds until the cluster closes. */
function currentHealthUrl(): string {
  const { endpoints } = JSON.parse(process.env.QUORLET_TEST_CLUSTER ?? "");
  return `http://${endpoints[0]}/health`;
}

test("each project's teardown closes its own cluster, and the global one closes the rest", async (t) => {
  t.after(globalTeardown);
  const closeFirst = await setup();
  const first = currentHealthUrl();
  await setup();
  const second = currentHealthUrl();

  await closeFirst();
  await assert.rejects(fetch(first));
  assert.equal((await fetch(second)).status, 200);

  await globalTeardown();
  await assert.rejects(fetch(second));
});

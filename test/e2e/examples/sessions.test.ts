// The example of a test suite: its first test shares the run's cluster with all others, the second
// one moves the clock of a cluster of its own.
import assert from "node:assert/strict";
import { test } from "node:test";
import { keySpace, testCluster } from "../../../src/testing.ts";
import { logIn, userOf } from "./sessions.ts";

test("a session identifies only the user who logged in", async (t) => {
  const { client } = await keySpace(t);
  const [ann, bob] = await Promise.all([logIn(client, "ann"), logIn(client, "bob")]);
  assert.equal(await userOf(client, ann), "ann");
  assert.equal(await userOf(client, bob), "bob");
  assert.equal(await userOf(client, "guessed"), undefined);
});

test("a session expires after half an hour without activity", async (t) => {
  const run = await testCluster(t);
  const client = run.client();
  const id = await logIn(client, "ann");

  await run.clock.advance("20m");
  assert.equal(await userOf(client, id), "ann");

  await run.clock.advance("20m");
  assert.equal(await userOf(client, id), "ann", "she was seen 20 minutes ago");

  await run.clock.advance("30m");
  assert.equal(await userOf(client, id), undefined);
});

// The diagnostics channel of the client's connections.
import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { test } from "node:test";
import type { Decision } from "../../../src/client/connection/decisions.ts";
import { start } from "./balancedClient.ts";
import { resetFailure } from "./fakeBalancer.ts";

test("the channel reports why the client has left a member", async (t) => {
  const decisions: Decision[] = [];
  const record = (decision: unknown): void => void decisions.push(decision as Decision);
  subscribe("quorlet.connection", record);
  t.after(() => unsubscribe("quorlet.connection", record));

  const { b, writeFor } = await start(t, { changes: { a: { hasLeader: false } } });
  assert.equal(await writeFor(2_000), "b");
  for (const connection of [...b.connections]) connection.onClose(resetFailure);

  const lines = decisions.map(({ action, connection }) => `${action} ${connection}`);
  assert.deepEqual(lines.slice(0, 6), [
    "dial balancer",
    "open balancer",
    "test balancer",
    "dial balancer#1",
    "open balancer#1",
    "move balancer#1",
  ]);
  assert.equal(decisions.at(-1)?.failure, resetFailure);
});

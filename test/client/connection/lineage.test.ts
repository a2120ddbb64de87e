// A client never takes a cluster that shares no history with its own for a replacement.

import assert from "node:assert/strict";
import { test } from "node:test";
import { start } from "./balancedClient.ts";
import { type BalancedMember, resetFailure } from "./fakeBalancer.ts";

const own = { clusterId: "c1", historyId: "h1", lineage: ["h1", "h0"] };
const unrelated = { clusterId: "c2", historyId: "h2", lineage: ["h2"] };

function replace(member: BalancedMember, ids: Partial<BalancedMember>): void {
  Object.assign(member, ids);
  for (const connection of [...member.connections]) connection.onClose(resetFailure);
}

for (const announcesLeader of [true, false]) {
  const transport = announcesLeader ? "WebSocket" : "gRPC";

  test(`${transport}: a client refuses an unrelated cluster until its own returns`, async (t) => {
    const { mock } = t.mock.method(process, "emitWarning", () => {});
    const setup = { announcesLeader, order: ["a"] as const, changes: { a: own } };
    const { a, channel, writeFor } = await start(t, setup);
    // A process warns once about the same endpoint.
    channel.setEndpoints([transport]);
    await writeFor(500);
    const { historySignal } = channel;
    a.requests.length = 0;

    replace(a, unrelated);

    assert.match(await writeFor(60_000), /cluster c2 .* unrelated \(a new client would use it\)/);
    assert.deepEqual(a.requests, []);
    const options = mock.calls.map((call) => call.arguments[1]);
    assert.deepEqual(options, [{ code: "QUORLET_OTHER_CLUSTER" }]);

    replace(a, own);

    assert.equal(await writeFor(2_000), "a");
    assert.equal(historySignal?.aborted, false);
  });
}

const successors: Readonly<Record<string, Partial<BalancedMember>>> = {
  "was restored from the client's cluster": { ...unrelated, lineage: ["h2", "h1", "h0"] },
  "was restored from the same file": { ...unrelated, lineage: ["h2", "h0"] },
  "reports no lineage": { ...unrelated, lineage: [] },
  "has the same cluster ID": { ...unrelated, clusterId: own.clusterId },
};

for (const [title, ids] of Object.entries(successors)) {
  test(`a client follows a cluster that ${title}`, async (t) => {
    const { a, channel, writeFor } = await start(t, { order: ["a"], changes: { a: own } });
    await writeFor(500);
    const { historySignal } = channel;

    replace(a, ids);

    assert.equal(await writeFor(500), "a");
    assert.equal(historySignal?.aborted, true);
  });
}

test("a client whose cluster reports no lineage follows any other", async (t) => {
  const changes = { a: { ...own, lineage: [] } };
  const { a, writeFor } = await start(t, { order: ["a"], changes });
  await writeFor(500);

  replace(a, unrelated);

  assert.equal(await writeFor(500), "a");
});

test("a client learns the lineage when its cluster is upgraded", async (t) => {
  t.mock.method(process, "emitWarning", () => {});
  const changes = { a: { ...own, lineage: [] } };
  const { a, writeFor } = await start(t, { order: ["a"], changes });
  await writeFor(500);
  replace(a, own);
  await writeFor(500);

  replace(a, unrelated);

  assert.match(await writeFor(5_000), /unrelated/);
});

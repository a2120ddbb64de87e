// The client leaves a member that is connected but cannot commit.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { UnaryMethod } from "../../../src/api/call.ts";
import { Term } from "../../../src/base/brand.ts";
import { errNoLeader, errStopped, errTimeout, errUnhealthy } from "../../../src/base/errors.ts";
import { turnsUntil } from "../../support/turns.ts";
import { bytes, echo, first, put, range, silent, text, watchPath, world } from "../fakeMember.ts";
import { start } from "./balancedClient.ts";

for (const error of [errNoLeader, errStopped, errTimeout]) {
  test(`calls and watches leave a leader after "${error.message}"`, async (t) => {
    const { client, members } = world(t, [(call) => call.fail(error), echo]);
    members[0]?.server.notifyLeader(first, Term(1));
    await turnsUntil(() => client.leader === first, "the leader is known");
    const ended = new Promise((onEnd) =>
      client.stream(watchPath, { onMessage() {}, onEnd }, { followsLeader: true }),
    );

    await assert.rejects(client.unary(put, bytes("failed")), { message: error.message });
    await ended;
    await client.unary(put, bytes("next"));

    assert.deepEqual(members[1]?.requests, ["next"], "the failed write is not repeated");
  });
}

test("a read finds the healthy member, even one that failed earlier", async (t) => {
  let healthy = 0;
  const member =
    (i: number): UnaryMethod =>
    (call) =>
      i === healthy ? call.respond(bytes(`${i}`)) : call.fail(errTimeout);
  const { client } = world(t, [0, 1, 2].map(member));

  for (healthy of [2, 1, 0, 2]) {
    assert.equal(text(await client.unary(range, bytes("k"))), `${healthy}`);
  }
});

test("a member on which a write times out does not get the next one", async (t) => {
  const { client, members } = world(t, [silent, echo]);
  await assert.rejects(client.unary(put, bytes("a"), { timeoutMs: 500 }), { reason: "deadline" });
  await client.unary(put, bytes("b"));
  assert.deepEqual(members[1]?.requests, ["b"]);
});

test("a read that moves just before its timeout does not count against the new leader", async (t) => {
  const { b, call, pass, writeFor } = await start(t, { hasAllEndpoints: true });
  call("slow", range, { timeoutMs: 1_000 });
  await pass(900);

  for (const connection of b.connections) {
    connection.onActivity();
    connection.onLeader({ leader: 2n, term: 2, self: 2n });
  }
  await pass(200);

  assert.deepEqual(b.requests, ["slow"]);
  assert.equal(await writeFor(100), "b");
});

test("an error about the whole cluster causes no failover", async (t) => {
  const { client, members } = world(t, [(call) => call.fail(errUnhealthy), echo]);
  members[0]?.server.notifyLeader(first, Term(1));
  await turnsUntil(() => client.leader === first, "the leader is known");

  for (const key of ["a", "b"]) await assert.rejects(client.unary(put, bytes(key)));
  assert.deepEqual(members[1]?.requests, []);
});

// A client works behind a proxy that closes the connection at the client's own requests.

import assert from "node:assert/strict";
import { test } from "node:test";
import { memberListPath } from "../../../src/client/connection/serviceTest.ts";
import { put, range, watchPath } from "../fakeMember.ts";
import { start } from "./balancedClient.ts";
import { type BalancedMember, resetFailure } from "./fakeBalancer.ts";

const grpc = { announcesLeader: false, order: ["a"] as const };

const admitOnly = (...paths: readonly string[]): Partial<BalancedMember> => ({
  findDenial: (path) => (paths.includes(path) ? undefined : "closes"),
});

function reset({ connections }: BalancedMember): void {
  for (const connection of [...connections]) connection.onClose(resetFailure);
}

test("a client stops asking for IDs behind a proxy that admits only keys", async (t) => {
  const changes = { a: admitOnly(put, range) };
  const { a, balancer, writeFor } = await start(t, { ...grpc, changes });
  assert.equal(await writeFor(3_000), "a");
  const { dialCount } = balancer;

  reset(a);

  assert.equal(await writeFor(60_000), "a");
  assert.equal(balancer.dialCount, dialCount + 1);
});

test("a quiet watch keeps its connection behind a proxy that closes at the member list", async (t) => {
  const changes = { a: admitOnly(range, watchPath) };
  const { open, pass } = await start(t, { ...grpc, changes });
  for (let i = 0; i < 2; i++) {
    open(true);
    await pass(1_000);
  }

  const stream = open(true);
  await pass(60_000);

  assert.equal(stream.isEnded, false);
});

test("a client still refuses another cluster if only the member list is blocked", async (t) => {
  const findDenial = (path: string) => (path === memberListPath ? "closes" : undefined);
  const changes = { all: { findDenial }, b: { historyId: "h2" } };
  const order = ["a", "a", "a", "b", "a"] as const;
  const { a, b, writeFor } = await start(t, { ...grpc, order, changes });
  assert.equal(await writeFor(1_000), "a");

  reset(a);

  assert.equal(await writeFor(1_000), "a");
  assert.deepEqual(b.requests, []);
});

test("a request that has passed is not given up when a proxy closes during an outage", async (t) => {
  const { a, writeFor } = await start(t, grpc);
  await writeFor(500);
  Object.assign(a, admitOnly());
  await writeFor(10_000);

  a.findDenial = () => undefined;
  a.paths.clear();

  assert.equal(await writeFor(2_000), "a");
  assert.ok(a.paths.has(memberListPath));
});

test("an endpoint that has closed at every request is used once it has a member", async (t) => {
  const setup = { ...grpc, hasAllEndpoints: true, order: ["a", "b"] as const };
  const { a, b, writeFor } = await start(t, { ...setup, changes: { b: admitOnly() } });
  assert.equal(await writeFor(10_000), "a");

  b.findDenial = () => undefined;
  a.proxyStatus = 502;

  assert.equal(await writeFor(3_000), "b");
});

// When a channel opens a second connection for keep-alives, and which members that may reach.
import assert from "node:assert/strict";
import { test } from "node:test";
import { errReconnected } from "../../../src/client/connection/retry.ts";
import { bytes, put, range, text, watchPath } from "../fakeMember.ts";
import { start } from "./balancedClient.ts";

const largeRequest = new Uint8Array(1 << 20);

test("a bypass opens only while the program's traffic occupies a connection that works", async (t) => {
  const { a, b, channel, pass, writeFor, call } = await start(t);
  channel.header("token", "secret");
  await writeFor(500);
  call("slow");
  assert.equal(channel.openBypass(), undefined);

  channel.unary(put, largeRequest).catch(() => {});
  const bypass = channel.openBypass() ?? assert.fail("the connection is congested");
  const response = bypass.unary(put, bytes("write"));
  await pass(100);
  assert.equal(text(await response), "b");
  assert.equal(b.lastToken, "secret");

  bypass.close();
  assert.equal(b.connections.size, 0);

  a.setLeader(false);
  channel.unary(put, largeRequest).catch(() => {});
  assert.equal(channel.openBypass(), undefined);
});

test("a bypass sends nothing to another cluster", async (t) => {
  const { b, channel, pass, writeFor } = await start(t, { changes: { b: { historyId: "h2" } } });
  channel.header("token", "secret");
  await writeFor(500);

  channel.unary(put, largeRequest).catch(() => {});
  const bypass = channel.openBypass() ?? assert.fail("the connection is congested");
  const refused = assert.rejects(bypass.unary(put, bytes("write")), /it leads to/);
  await pass(0);
  await refused;
  bypass.close();

  assert.deepEqual(b.requests, []);
  assert.ok(!b.headerValues.includes("secret"));
});

test("a bypass refuses an unrelated cluster", async (t) => {
  const changes = {
    a: { lineage: ["h1"] },
    b: { clusterId: "c2", historyId: "h2", lineage: ["h2"] },
  };
  const { b, channel, pass, writeFor } = await start(t, { changes });
  await writeFor(500);

  channel.unary(put, largeRequest).catch(() => {});
  const bypass = channel.openBypass() ?? assert.fail("the connection is congested");
  const refused = assert.rejects(bypass.unary(put, bytes("write")), /are unrelated/);
  await pass(0);
  await refused;
  bypass.close();

  assert.deepEqual(b.requests, []);
});

test("a bypass omits the requests at which a proxy has closed earlier connections", async (t) => {
  const findDenial = (path: string) => (path === put || path === range ? undefined : "closes");
  const setup = { announcesLeader: false, order: ["a"] as const, changes: { a: { findDenial } } };
  const { balancer, channel, pass, writeFor } = await start(t, setup);
  await writeFor(3_000);
  const { dialCount } = balancer;

  channel.unary(put, largeRequest).catch(() => {});
  const bypass = channel.openBypass() ?? assert.fail("the connection is congested");
  const response = bypass.unary(put, bytes("write"));
  await pass(100);

  assert.equal(text(await response), "a");
  assert.equal(balancer.dialCount, dialCount + 1);
  bypass.close();
});

test("the streams of a connection that is replaced on purpose do not report a fault", async (t) => {
  const { channel, pass, writeFor } = await start(t);
  await writeFor(500);
  const errors: unknown[] = [];
  channel.stream(watchPath, { onMessage() {}, onEnd: (error) => errors.push(error) });

  channel.reconnect();
  await pass(100);

  assert.deepEqual(errors, [errReconnected]);
});

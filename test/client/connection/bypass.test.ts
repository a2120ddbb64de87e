// When a channel opens a second connection for keep-alives, and which members that may reach.
import assert from "node:assert/strict";
import { test } from "node:test";
import { errReconnected } from "../../../src/client/connection/retry.ts";
import { bytes, put, text, watchPath } from "../fakeMember.ts";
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

test("the streams of a connection that is replaced on purpose do not report a fault", async (t) => {
  const { channel, pass, writeFor } = await start(t);
  await writeFor(500);
  const errors: unknown[] = [];
  channel.stream(watchPath, { onMessage() {}, onEnd: (error) => errors.push(error) });

  channel.reconnect();
  await pass(100);

  assert.deepEqual(errors, [errReconnected]);
});

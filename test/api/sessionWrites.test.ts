// Fences act on the gRPC connections of commands as they do on the sessions of the typed client.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { UnaryCall, UnaryMethod } from "../../src/api/call.ts";
import { emptyBytes } from "../../src/base/bytes.ts";
import { errTimeoutLeaderFail } from "../../src/base/errors.ts";
import { dialGrpc } from "../../src/client/connection/grpcTransport.ts";
import { SocketChannel } from "../../src/client/connection/socketChannel.ts";
import type { Dial } from "../../src/client/connection/transport.ts";
import { NamedSessions } from "../../src/member/ordering/namedSessions.ts";
import { allCancelled, sessionHeader } from "../../src/protocol/ordering/fence.ts";
import { Listener } from "../../src/server/listener/listener.ts";
import { bytes, put, range, text } from "../client/fakeMember.ts";
import { turnsUntil } from "../support/turns.ts";

/** The server leaves the put of "slow" open. */
async function start(t: TestContext) {
  const sessions = new NamedSessions();
  const calls = new Map<string, UnaryCall>();
  const method: UnaryMethod = (call, message) => {
    calls.set(text(message), call);
    if (text(message) !== "slow") call.respond(emptyBytes);
  };

  const listener = new Listener({ sessions });
  const { port } = await listener.listen({ host: "127.0.0.1", port: 0 });
  listener.serve({ unary: new Map([put, range].map((path) => [path, method])), stream: new Map() });

  const dial: Dial = (url, connection) => dialGrpc(url, connection, { tls: {} });
  const client = new SocketChannel([`http://127.0.0.1:${port}`], dial);
  t.after(async () => {
    client.close();
    await listener.close({ graceMs: 0 });
  });
  await client.unary(range, bytes("connect"));
  return { sessions, calls, client };
}

const fenceOf = (session: string) => ({ member: 0n, session, cancelCount: allCancelled });

test("a fence cancels the open writes of its session only", async (t) => {
  const { sessions, calls, client } = await start(t);
  const slow = client.unary(put, bytes("slow"));
  await turnsUntil(() => calls.has("slow"), "the put arrives");
  const call = calls.get("slow") ?? assert.fail();

  sessions.onFence(fenceOf("another session"));
  assert.equal(call.cancelled, false);

  sessions.onFence(fenceOf(call.metadata(sessionHeader) ?? ""));
  assert.equal(call.cancelled, true);
  await assert.rejects(slow, errTimeoutLeaderFail);
  await client.unary(put, bytes("next"));
});

test("a fence that precedes the first write keeps a cancelled one from starting", async (t) => {
  const { sessions, calls, client } = await start(t);

  const patience = new AbortController();
  const givenUp = client.unary(put, bytes("given up"), { signal: patience.signal });
  const awaited = client.unary(put, bytes("awaited"));
  patience.abort();
  sessions.onFence(fenceOf("a name that has not arrived yet"));

  await assert.rejects(givenUp);
  await awaited;
  assert.deepEqual([...calls.keys()], ["connect", "awaited"]);
});

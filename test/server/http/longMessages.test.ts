// Over HTTP/1.1, a long message of a stream is one chunk, within the limits on memory.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { StreamCall } from "../../../src/api/call.ts";
import { fullMemoryLimits } from "../../../src/base/memory/memoryLimits.ts";
import { defaultHttp2Limits } from "../../../src/protocol/http2/limits.ts";
import { ClientMemory } from "../../../src/protocol/memory/clientMemory.ts";
import { ResponseCapacity } from "../../../src/protocol/memory/responseCapacity.ts";
import { SocketMemories } from "../../../src/server/http/socketMemory.ts";
import { clientMemory } from "../../protocol/http2/memoryHost.ts";
import { Raw } from "../../support/clients/rawConnection.ts";
import { encodeMessage } from "../../support/messages.ts";
import { turnsUntil } from "../../support/turns.ts";
import { openListener, request, type TestListener } from "./testListener.ts";

const eventPart = encodeMessage("WatchResponse", {
  events: [{ kv: { key: Buffer.from("key"), value: Buffer.alloc(30_000) } }],
});

/** Opens a watch, and sends all but the last part of a message with `eventCount` events. */
async function beginLongMessage(
  { port, streams, events }: TestListener,
  eventCount: number,
): Promise<{ readonly call: StreamCall; readonly finish: () => Promise<readonly string[]> }> {
  const raw = new Raw(port);
  raw.send(request("POST /v3/watch", "{}"));
  await turnsUntil(() => events.includes("half-close"), "the watch has begun");
  const [call = assert.fail("no call")] = streams;

  call.writeInParts(new Array(eventCount - 1).fill(eventPart), eventPart.length);
  await turnsUntil(() => events.includes("drain"), "the parts are converted");

  const finish = async (): Promise<readonly string[]> => {
    call.writeInParts([eventPart], 0);
    await turnsUntil(() => raw.text.endsWith("}\n\r\n"), "the message has arrived");
    raw.socket.destroy();

    const body = raw.text.slice(raw.text.indexOf("\r\n\r\n") + 4);
    const chunks = body.split("\r\n").filter((_, i) => i % 2 === 1);
    assert.equal(JSON.parse(chunks.join("")).result.events.length, eventCount);
    return chunks;
  };
  return { call, finish };
}

test("a long message of a stream is one chunk, and its text counts as an unread response", async (t) => {
  const shared = clientMemory();
  const listener = await openListener(t, { memory: new SocketMemories(shared) });
  const { budget } = shared.responses;

  const { finish } = await beginLongMessage(listener, 400);
  assert.ok(budget.used > 399 * 40_000, `${budget.used} bytes are counted`);

  assert.equal((await finish()).length, 1);
  await turnsUntil(() => budget.used === 0, "the memory is released");
});

test("from the limit of a chunk on, the parts of a message are sent as they are converted", async (t) => {
  const listener = await openListener(t, { limits: { chunkBytesMax: 100_000 } });
  const { finish } = await beginLongMessage(listener, 7);

  // Three events, each of the other four, and the end.
  assert.equal((await finish()).length, 6);
});

test("a message never waits for the memory that its own text holds", async (t) => {
  const accounts = { ...fullMemoryLimits };
  const shared = new ClientMemory(defaultHttp2Limits, { accounts });
  const listener = await openListener(t, { memory: new SocketMemories(shared) });

  const { call, finish } = await beginLongMessage(listener, 25);
  assert.ok(shared.responses.budget.used > 0);

  // The limit falls, as when the index grows.
  accounts.responseBytes = shared.responses.budget.used + 1;
  assert.equal(call.mustPostpone?.(eventPart.length, { onCapacity() {} }), false);
  accounts.responseBytes = 10_000_000;
  assert.equal((await finish()).length, 1);
});

test("a message is split if half of the memory for responses cannot hold it", async (t) => {
  const memory = new SocketMemories(clientMemory({ responseBytes: 1_000_000 }));
  const { finish } = await beginLongMessage(await openListener(t, { memory }), 13);

  assert.ok((await finish()).length > 1);
});

test("a long message is converted only when there is memory for its text", async (t) => {
  const shared = clientMemory({ responseBytes: 1_000_000 });
  const { port, streams, events } = await openListener(t, { memory: new SocketMemories(shared) });
  const raw = new Raw(port);
  t.after(() => raw.socket.destroy());
  raw.send(request("POST /v3/watch", "{}"));
  await turnsUntil(() => events.includes("half-close"), "the watch has begun");

  const other = new ResponseCapacity(shared.responses, { group: "", bytesMax: 1e6, drop() {} });
  assert.ok(other.take(990_000));
  streams[0]?.writeInParts([eventPart, eventPart], 0);
  await turnsUntil(() => shared.responses.waiting.size === 1, "the watch waits");
  assert.equal(shared.responses.budget.used, 990_000);

  other.close();
  await raw.until(/}\n\r\n$/);
});

test("the messages of one tick are counted at once, and each is a chunk of its own", async (t) => {
  const shared = clientMemory();
  const { port, streams, events } = await openListener(t, { memory: new SocketMemories(shared) });
  const raw = new Raw(port);
  t.after(() => raw.socket.destroy());
  raw.send(request("POST /v3/watch", "{}"));
  await turnsUntil(() => events.includes("half-close"), "the watch has begun");

  for (let i = 0; i < 3; i++) streams[0]?.write(eventPart);
  const { used } = shared.responses.budget;
  assert.ok(used > 3 * 40_000, `${used} bytes are counted`);

  streams[0]?.end();
  await raw.until(/\r\n0\r\n\r\n$/);
  assert.equal(raw.text.match(/\r\n\{"result":[^\n]*\n\r\n/g)?.length, 3);
});

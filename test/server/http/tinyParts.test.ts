// Messages that arrive in very short parts keep memory in proportion to their length.
import assert from "node:assert/strict";
import { once } from "node:events";
import { IncomingMessage, type ServerResponse } from "node:http";
import { Socket } from "node:net";
import { Duplex } from "node:stream";
import { type TestContext, test } from "node:test";
import { type WebSocket, WebSocketServer } from "ws";
import { bytesPerPart, MessageParts } from "../../../src/base/memory/partCompactor.ts";
import { TunnelStream } from "../../../src/net/tunnelStream.ts";
import { Flag, type Frame } from "../../../src/protocol/http2/frames.ts";
import { HeaderAssembly } from "../../../src/protocol/http2/headerAssembly.ts";
import type { HttpLimits, HttpReply } from "../../../src/server/http/exchange.ts";
import { compactUnreadBody, RequestBodies } from "../../../src/server/http/requestBodies.ts";
import { SocketMemories } from "../../../src/server/http/socketMemory.ts";
import { clientMemory } from "../../protocol/http2/memoryHost.ts";

const message = Buffer.from(Array.from({ length: 10_000 }, (_, i) => i % 251));
const memoryBytesMax = 2 * message.length + 2_048;
const mask = [1, 2, 3, 4];

const ownBuffer = (bytes: ArrayLike<number>): Buffer => Buffer.from(Uint8Array.from(bytes).buffer);
const singleBytes = (bytes: Buffer): Buffer[] => [...bytes].map((byte) => ownBuffer([byte]));

function frame(first: number, payload: Uint8Array): Buffer {
  const { length } = payload;
  const size = length < 126 ? [0x80 | length] : [0xfe, length >> 8, length & 0xff];
  const masked = Array.from(payload, (byte, i) => byte ^ (mask[i % 4] ?? 0));
  return ownBuffer([first, ...size, ...mask, ...masked]);
}

const fragments = singleBytes(message).map((byte, i) => frame(i === 0 ? 2 : 0, byte));
const lastFragment = frame(0x80, Buffer.alloc(0));
const pongs = Buffer.concat(Array(8).fill(frame(0x8a, Buffer.alloc(125))));

/** The last read of each completes the message. */
const reads: Record<string, () => Buffer[]> = {
  "fragments of one byte": () => [Buffer.concat(fragments), lastFragment],
  "reads of one byte": () => singleBytes(frame(0x82, message)),
  "fragments between pongs": () => [
    ...fragments.map((fragment) => Buffer.concat([fragment, pongs])),
    lastFragment,
  ],
  "fragments behind a complete message": () => [
    Buffer.concat([frame(0x82, Buffer.alloc(1)), ...fragments]),
    lastFragment,
  ],
};

async function openWebSocket(t: TestContext): Promise<{ webSocket: WebSocket; socket: Socket }> {
  const socket = new Duplex({ read() {}, write: (_chunk, _encoding, done) => done() }) as Socket;
  const request = new IncomingMessage(socket);
  request.method = "GET";
  request.headers = {
    upgrade: "websocket",
    "sec-websocket-version": "13",
    "sec-websocket-key": "AAAAAAAAAAAAAAAAAAAAAA==",
  };

  const webSocket = await new Promise<WebSocket>((resolve) => {
    const server = new WebSocketServer({ noServer: true });
    server.handleUpgrade(request, socket, Buffer.alloc(0), resolve);
  });
  t.after(() => webSocket.terminate());
  return { webSocket, socket };
}

function measureParser(webSocket: WebSocket): number {
  type Parser = Record<"_fragments" | "_buffers", Buffer[]>;
  const { _fragments, _buffers } = (webSocket as unknown as { _receiver: Parser })._receiver;
  const parts = [..._fragments, ..._buffers];

  let bytes = bytesPerPart * Math.max(0, parts.length - 2);
  for (const buffer of new Set(parts.map((part) => part.buffer))) bytes += buffer.byteLength;
  return bytes;
}

for (const [name, build] of Object.entries(reads)) {
  test(`a client's WebSocket counts the memory of ${name}`, async (t) => {
    const { webSocket, socket } = await openWebSocket(t);
    const memory = new SocketMemories();
    memory.of(socket).countMessages(webSocket);

    const chunks = build();
    for (const chunk of chunks.slice(0, -1)) socket.emit("data", chunk);
    const { used } = memory.shared.unfinishedRequests;
    assert.ok(measureParser(webSocket) <= used && used <= memoryBytesMax, `${used}`);

    const received = once(webSocket, "message");
    socket.emit("data", chunks.at(-1));
    assert.deepEqual((await received)[0], message);
    assert.equal(memory.shared.unfinishedRequests.used, 0);
  });

  test(`a tunnel bounds the memory of ${name}`, async (t) => {
    const { webSocket, socket } = await openWebSocket(t);
    new TunnelStream(webSocket, socket, "the proxy").resume();

    for (const chunk of build().slice(0, -1)) socket.emit("data", chunk);
    assert.ok(measureParser(webSocket) <= memoryBytesMax);
  });
}

test("parts of an ordinary length are not copied", () => {
  const parts = new MessageParts();
  const first = Buffer.alloc(1_400);
  parts.add(first);
  for (let i = 0; i < 99; i++) parts.add(Buffer.alloc(1_400));

  first[0] = 1;
  assert.equal(parts.memoryBytes, 140_000 + 99 * bytesPerPart);
  assert.equal(parts.take()[0], 1);
});

test("a header block counts the memory of its CONTINUATION frames", () => {
  const assembly = new HeaderAssembly({ continuationFramesMax: 256, headerBlockBytesMax: 256 });
  const frameAt = (from: number, flags = 0): Frame => {
    return { type: 9, flags, streamId: 1, bytes: message, from, to: from + 1 };
  };

  assembly.start(frameAt(0), { from: 0, to: 1 });
  for (let at = 1; at < 255; at++) assembly.append(frameAt(at));
  assert.ok(assembly.memoryBytes >= 255 && assembly.memoryBytes < 2_048);
  assert.deepEqual(assembly.append(frameAt(255, Flag.endHeaders)), message.subarray(0, 256));
});

test("an HTTP/1.1 body counts the memory of its chunks", async () => {
  const memory = clientMemory({});
  const bodies = new RequestBodies({ bodyBytesMax: 1 << 20 } as HttpLimits, memory);
  const incoming = new IncomingMessage(new Socket());
  const body = new Promise((resolve) => {
    bodies.read(incoming, {} as ServerResponse, {} as HttpReply, resolve);
  });

  for (const chunk of singleBytes(message)) incoming.emit("data", chunk);
  const { used } = memory.unfinishedRequests;
  assert.ok(used > message.length && used <= memoryBytesMax, `${used}`);

  incoming.emit("end");
  assert.deepEqual(await body, message);
});

test("the chunks of a waiting HTTP/1.1 request are joined", async () => {
  const incoming = new IncomingMessage(new Socket());
  compactUnreadBody(incoming);
  for (const chunk of singleBytes(message)) incoming.push(chunk);
  incoming.complete = true;
  incoming.push(null);

  const chunks: Buffer[] = [];
  incoming.on("data", (chunk) => chunks.push(chunk));
  await once(incoming, "end");
  assert.deepEqual(Buffer.concat(chunks), message);
  assert.ok(chunks.length * bytesPerPart <= memoryBytesMax, `${chunks.length}`);
});

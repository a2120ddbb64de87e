// Frames reach their receiver in order, however the sender masks and fragments them and the network
// splits them.
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, type Socket } from "node:net";
import { test } from "node:test";
import { WebSocketServer } from "ws";
import { MemberId } from "../../../src/base/brand.ts";
import { Prng } from "../../../src/base/prng.ts";
import { receiveFrames } from "../../../src/server/peers/directFrames.ts";
import { turnsUntil } from "../../support/turns.ts";

const upgrade =
  "GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n" +
  "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n";

/** @param mask the value of all four bytes of the mask. */
function encode(firstByte: number, payload: Uint8Array, mask = 0): Buffer {
  const { length } = payload;
  const extended = length < 65_536 ? [0xfe] : [0xff, 0, 0, 0, 0, 0, length >> 16];
  const size = length < 126 ? [0x80 | length] : [...extended, (length >> 8) & 0xff, length & 0xff];
  const head = Buffer.from([firstByte, ...size, mask, mask, mask, mask]);
  return Buffer.concat([head, mask === 0 ? payload : payload.map((byte) => byte ^ mask)]);
}

test("short, long, masked and fragmented messages and pings arrive in order, wherever reads end", async (t) => {
  const seed = Number(process.env.QUORLET_SEED ?? 1);
  t.diagnostic(`seed ${seed}`);
  const random = new Prng(seed);
  const server = new WebSocketServer({ host: "127.0.0.1", port: 0 });
  await once(server, "listening");
  const client = connect({ host: "127.0.0.1", port: (server.address() as AddressInfo).port });
  t.after(() => {
    client.destroy();
    server.close();
  });

  const responses: Buffer[] = [];
  client.on("data", (chunk: Buffer) => responses.push(chunk));
  client.setNoDelay().write(upgrade);
  const [socket, request] = await once(server, "connection");
  const stream: Socket = request.socket;

  const received: Buffer[] = [];
  let directCount = 0;
  let longestDirect = 0;
  socket.on("message", (data: Buffer) => received.push(data));
  const onFrame = (_from: MemberId, frame: Uint8Array): void => {
    directCount++;
    longestDirect = Math.max(longestDirect, frame.length);
    received.push(Buffer.from(frame));
  };
  receiveFrames(
    { socket, stream, isOutgoing: false, hasReceived: false, hasSent: false },
    { peer: MemberId(1n), link: { onFrame }, frameBytesMax: 200_000 },
  );

  const sent: Buffer[] = [];
  const lookalike = encode(0x82, Buffer.from("not a message"));
  const empty = Buffer.alloc(0);
  let pingCount = 0;
  for (let i = 0; i < 300; i++) {
    const payload = Buffer.concat([
      lookalike,
      Buffer.alloc(random.integer(i % 5 === 0 ? 150_000 : 200), `${i},`),
    ]);
    const forms = [
      encode(0x82, payload),
      encode(0x82, payload, 0x5a),
      Buffer.concat([encode(0x02, payload.subarray(0, 3)), encode(0x80, payload.subarray(3))]),
      Buffer.concat([encode(0x89, lookalike), encode(0x82, payload)]),
      Buffer.concat([encode(0x89, empty), encode(0x8a, empty), encode(0x82, payload)]),
    ];
    const bytes = forms[random.integer(forms.length)] ?? assert.fail();
    if (bytes[0] === 0x89) pingCount++;

    const split = random.integer(2) * random.integer(20);
    for (const part of [bytes.subarray(0, split), bytes.subarray(split)]) {
      client.write(part);
      await turnsUntil(() => stream.bytesRead === client.bytesWritten, "the bytes are read");
    }
    sent.push(payload);
  }

  assert.deepEqual(received, sent);
  const pongCount = (): number => Buffer.concat(responses).filter((byte) => byte === 0x8a).length;
  await turnsUntil(() => pongCount() === pingCount, "each ping is answered once");
  assert.ok(directCount > 0 && directCount < sent.length, `${directCount} frames bypassed ws`);
  assert.ok(longestDirect > 65_536, "a frame of several reads bypassed ws");

  client.write(Buffer.of(0x89, 0xfe, 0, 0, 0, 0, 0, 0));
  const [error] = await once(socket, "error");
  assert.match(error.message, /invalid payload length/, "a ping must not have a 16-bit length");
});

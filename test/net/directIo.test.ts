// A socket that is read directly still pauses, ends and fails like a stream.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import net, { type AddressInfo, type Socket } from "node:net";
import { type TestContext, test } from "node:test";
import tls from "node:tls";
import { readDirectly, writeDirectly } from "../../src/net/directIo.ts";
import { makeCertificate } from "../../src/server/tls/selfSigned.ts";
import { turnsUntil } from "../support/turns.ts";

/**
 * @returns both ends of a connection, after the first chunk has switched `socket` to direct reads.
 */
async function connectPair(t: TestContext, isTls: boolean) {
  const host = "127.0.0.1";
  const { cert, key } = makeCertificate([host], Date.now(), 1);
  const server = (isTls ? tls.createServer({ cert, key }) : net.createServer()).listen(0, host);
  await once(server, "listening");

  const { port } = server.address() as AddressInfo;
  const client = isTls ? tls.connect({ host, port, ca: cert }) : net.connect({ host, port });
  const socket: Socket = (await once(server, isTls ? "secureConnection" : "connection"))[0];
  t.after(() => {
    client.destroy();
    socket.destroy();
    server.close();
  });

  const chunks: Uint8Array[] = [];
  readDirectly(socket, (bytes, length) => chunks.push(bytes.slice(0, length)));
  client.write("first");
  await once(socket, "data");
  return { client, socket, chunks };
}

for (const isTls of [false, true]) {
  test(`direct reads ${isTls ? "with" : "without"} TLS deliver all bytes after a pause, then the end`, async (t) => {
    const { client, socket, chunks } = await connectPair(t, isTls);
    socket.pause();

    const sent = randomBytes(300_000);
    client.end(sent);
    socket.write("round trip");
    await once(client, "data");
    assert.equal(chunks.length, 0);

    await once(socket.resume(), "end");
    assert.ok(Buffer.concat(chunks).equals(sent));
  });
}

test("a reset is reported as an error, and a closed socket accepts no direct write", async (t) => {
  const { client, socket, chunks } = await connectPair(t, false);
  client.write("second");
  await turnsUntil(() => chunks.length > 0, "the chunk arrives");
  assert.equal(writeDirectly(socket, Uint8Array.of(1), 1), 1);

  client.resetAndDestroy();
  assert.equal((await once(socket, "error"))[0].code, "ECONNRESET");
  assert.equal(writeDirectly(socket, Uint8Array.of(1), 1), 0);
});

// While others wait for memory, a connection is closed only if its client reads nothing.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import net from "node:net";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import tls from "node:tls";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { smallPieceBytes } from "../../../src/server/http/piecewiseWrites.ts";
import { SocketMemory } from "../../../src/server/http/socketMemory.ts";
import { clientMemory } from "../../protocol/http2/memoryHost.ts";
import { CertificateFolder, hasOpenssl, noOpensslReason } from "../../support/certificates.ts";

/**
 * More than the buffers of a Unix socket hold, so the server must have sent a part of it, but less
 * than a large piece.
 */
const stepBytes = 600 << 10;
const message = randomBytes(10 << 20);

interface SocketPair {
  readonly served: net.Socket;
  readonly client: net.Socket;
}

async function openPlain(t: TestContext): Promise<SocketPair> {
  const path = join(tempDir(), "socket");
  const server = net.createServer().listen(path);
  t.after(() => server.close());

  const client = net.connect(path);
  const [served] = await once(server, "connection");
  return { served, client };
}

async function openSecure(t: TestContext): Promise<SocketPair> {
  using folder = new CertificateFolder();
  const issued = folder.issue("member");
  const path = join(tempDir(), "socket");
  const options = { cert: readFileSync(issued.cert), key: readFileSync(issued.key) };
  const server = tls.createServer(options).listen(path);
  t.after(() => server.close());

  const client = tls.connect({ path, ca: readFileSync(folder.ca.cert), servername: "member" });
  const [served] = await once(server, "secureConnection");
  return { served, client };
}

/** The memory of a socket while other connections wait for theirs. */
function contendedMemory(t: TestContext, { served, client }: SocketPair): SocketMemory {
  const memory = new SocketMemory(clientMemory(), served);
  memory.shared.responses.isContended = true;
  client.on("error", () => {});
  t.after(() => {
    client.destroy();
    memory.close();
  });
  return memory;
}

const noTls = !hasOpenssl() && noOpensslReason;
const transports = [
  { name: "without TLS", open: openPlain, skip: false },
  { name: "over TLS", open: openSecure, skip: noTls },
];

for (const { name, open, skip } of transports) {
  test(`a client that reads one long write slowly receives it ${name}`, { skip }, async (t) => {
    const pair = await open(t);
    const memory = contendedMemory(t, pair);
    const { contendedStallMsMax } = memory.shared.limits;
    pair.served.end(message);

    const received: Buffer[] = [];
    let bytesSinceSweep = 0;
    for await (const bytes of pair.client) {
      received.push(bytes);
      bytesSinceSweep += bytes.length;
      if (bytesSinceSweep < stepBytes) continue;
      bytesSinceSweep = 0;
      memory.sweep(contendedStallMsMax);
    }
    assert.ok(message.equals(Buffer.concat(received)));
  });

  test(`a client that reads nothing is disconnected ${name}`, { skip }, async (t) => {
    const pair = await open(t);
    const memory = contendedMemory(t, pair);
    const written = new Promise((resolve) => pair.served.write(message, resolve));

    memory.sweep(memory.shared.limits.contendedStallMsMax + 1);
    assert.equal(pair.served.destroyed, true);
    assert.ok(await written, "the write fails");
    assert.equal(memory.shared.responses.budget.used, 0);
  });

  test(`queued texts and buffers keep their bytes and order ${name}`, { skip }, async (t) => {
    const pair = await open(t);
    contendedMemory(t, pair);
    const writes: readonly (readonly [string | Buffer, BufferEncoding])[] = [
      [message.subarray(0, smallPieceBytes), "utf8"],
      ["é", "latin1"],
      ["€".repeat(smallPieceBytes), "utf8"],
      ["", "utf8"],
      ["é".repeat(smallPieceBytes), "latin1"],
      [message.subarray(0, 3 * smallPieceBytes + 1), "utf8"],
    ];

    pair.served.cork();
    for (const [chunk, encoding] of writes) pair.served.write(chunk, encoding);
    pair.served.end();

    const expected = writes.map(([chunk, encoding]) =>
      typeof chunk === "string" ? Buffer.from(chunk, encoding) : chunk,
    );
    assert.ok(Buffer.concat(expected).equals(Buffer.concat(await pair.client.toArray())));
  });
}

for (const { state, budgetBytes, pieceCount } of [
  { state: "spare", budgetBytes: 64 << 20, pieceCount: 10 },
  { state: "short", budgetBytes: 16 << 20, pieceCount: 160 },
]) {
  const title = `while memory is ${state}, TLS sends 10 MiB in ${pieceCount} pieces`;
  test(title, { skip: noTls }, async (t) => {
    const { served, client } = await openSecure(t);
    const writeMany = t.mock.method(served as Required<net.Socket>, "_writev");
    const memory = new SocketMemory(clientMemory({ responseBytes: budgetBytes }), served);
    t.after(() => memory.close());

    const pieceBytes = message.length / pieceCount;
    served.end(message);
    memory.update();
    assert.equal(memory.shared.responses.budget.used, message.length + pieceBytes);

    assert.ok(message.equals(Buffer.concat(await client.toArray())));
    assert.equal(writeMany.mock.callCount(), pieceCount);
  });
}

// The command line's client of HTTP/2, against the server of Node.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { constants, createServer, type ServerHttp2Stream, type ServerOptions } from "node:http2";
import { type AddressInfo, connect } from "node:net";
import { Duplex } from "node:stream";
import { type TestContext, test } from "node:test";
import { Http2Client, receiveWindowBytes } from "../../../src/protocol/http2/client.ts";
import { turnsUntil } from "../../support/turns.ts";

type Serve = (stream: ServerHttp2Stream, note: string) => void;

async function clientOf(
  t: TestContext,
  serve: Serve,
  options: ServerOptions = {},
  { onGoAway = (): void => {}, firstStreamId = 1 } = {},
) {
  const server = createServer(options).listen(0, "127.0.0.1");
  server.on("stream", (stream: ServerHttp2Stream, { note }) => {
    stream.on("error", () => {});
    serve(stream, `${note}`);
  });
  await once(server, "listening");

  const socket = connect({
    port: (server.address() as AddressInfo).port,
    host: "127.0.0.1",
    noDelay: true,
  });
  t.after(() => {
    socket.destroy();
    server.close();
  });

  return await new Promise<Http2Client>((resolve) => {
    const client: Http2Client = new Http2Client(
      socket,
      () => resolve(client),
      onGoAway,
      firstStreamId,
    );
  });
}

function sendRequest(client: Http2Client, note: string, body = Buffer.alloc(0)) {
  const seen = {
    note: "",
    chunks: [] as Buffer[],
    bytes: 0,
    isOver: false,
    isUnprocessed: false,
    reads: true,
  };
  const head = { ":method": "POST", ":scheme": "http", ":authority": "a", ":path": "/", note };
  const request = client.request(Object.entries(head), {
    onHeaders: (fields) => {
      seen.note = fields.get("note") ?? "";
    },
    onData: (chunk) => {
      seen.chunks.push(chunk);
      seen.bytes += chunk.length;
      if (seen.reads) request.requestMore();
    },
    onClose: (unprocessed) => {
      seen.isOver = true;
      seen.isUnprocessed = unprocessed !== undefined;
    },
  });

  request.write(body);
  request.end();
  return { seen, request, over: () => turnsUntil(() => seen.isOver, "the stream ends") };
}

const echo: Serve = (stream, note) => {
  stream.respond({ note });
  stream.pipe(stream);
};

test("the client transfers large headers and bodies with small windows, few streams and padding", async (t) => {
  const settings = { initialWindowSize: 5_000, maxConcurrentStreams: 2, headerTableSize: 0 };
  const paddingStrategy = constants.PADDING_STRATEGY_MAX;
  const client = await clientOf(t, echo, { settings, paddingStrategy });

  const calls = [0, 1, 16_384, 70_000, 300_000].map((bytes) => {
    const note = "n".repeat(bytes / 10);
    const body = randomBytes(bytes);
    return { note, body, call: sendRequest(client, note, body) };
  });

  for (const { note, body, call } of calls) {
    await call.over();
    assert.equal(call.seen.note, note);
    assert.ok(Buffer.concat(call.seen.chunks).equals(body), `${body.length} bytes`);
  }
});

test("an unread stream receives at most one window and does not block other streams", async (t) => {
  const body = Buffer.alloc(2 * receiveWindowBytes);
  const serve: Serve = (stream) => void stream.end(body);
  const client = await clientOf(t, serve, { maxSessionMemory: 100 });

  const slow = sendRequest(client, "");
  slow.seen.reads = false;
  await turnsUntil(() => slow.seen.bytes >= receiveWindowBytes, "the window is full");

  const other = sendRequest(client, "");
  await other.over();
  assert.deepEqual(
    { slowBytes: slow.seen.bytes, otherBytes: other.seen.bytes },
    { slowBytes: receiveWindowBytes, otherBytes: body.length },
  );

  slow.seen.reads = true;
  slow.request.requestMore();
  await slow.over();
  assert.equal(slow.seen.bytes, body.length);
});

test("a reset ends one stream, and a server that shuts down completes accepted requests", async (t) => {
  const client = await clientOf(t, (stream, note) => {
    if (note === "reset") {
      stream.close(constants.NGHTTP2_INTERNAL_ERROR);
    } else {
      stream.session?.ping(() => {
        stream.session?.goaway();
        echo(stream, note);
      });
    }
  });

  await sendRequest(client, "reset").over();
  const last = sendRequest(client, "last");
  await last.over();
  assert.equal(last.seen.note, "last");
  assert.equal(client.isOpen, false);

  assert.ok(sendRequest(client, "late").seen.isOver);
});

test("when the stream IDs run out, the requests that have none count as unprocessed", async (t) => {
  const onGoAway = t.mock.fn();
  const settings = { maxConcurrentStreams: 1 };
  const client = await clientOf(t, echo, { settings }, { onGoAway, firstStreamId: 2 ** 31 - 3 });

  const calls = ["a", "b", "c"].map((note) => sendRequest(client, note));
  for (const call of calls) await call.over();

  const outcomes = calls.map(({ seen }) => (seen.isUnprocessed ? "unprocessed" : seen.note));
  assert.deepEqual(outcomes, ["a", "b", "unprocessed"]);
  assert.equal(onGoAway.mock.callCount(), 1);
  assert.equal(client.isOpen, false);
});

test("non-HTTP/2 bytes and truncated frames close the connection with a reason", async () => {
  const short = ["04", "07", "08"].map((type) => Buffer.from(`000001${type}000000000000`, "hex"));
  for (const bytes of [Buffer.from("HTTP/1.1 400 Bad Request\r\n"), ...short]) {
    const socket = new Duplex({ read() {}, write: (_bytes, _encoding, done) => done() });
    const call = sendRequest(new Http2Client(socket, () => {}), "");

    socket.push(bytes);
    assert.match(`${await once(socket, "error")}`, /invalid HTTP\/2/);
    await call.over();
  }
});

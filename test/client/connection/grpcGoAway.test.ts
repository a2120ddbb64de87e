// A client behind a proxy that retires its connections with a GOAWAY, as nginx does, or refuses
// requests.
import assert from "node:assert/strict";
import { once } from "node:events";
import { constants, createServer, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { framed, unframed } from "../../../src/client/connection/grpcMessages.ts";
import { dialGrpc } from "../../../src/client/connection/grpcTransport.ts";
import { Backoff, errReconnected } from "../../../src/client/connection/retry.ts";
import { SocketChannel, type SocketOptions } from "../../../src/client/connection/socketChannel.ts";
import { readServerStream } from "../../../src/client/messages.ts";
import { realTime } from "../../../src/client/platform.ts";
import { turnsUntil } from "../../support/turns.ts";
import { bytes, put, text } from "../fakeMember.ts";

interface ProxyOptions {
  /** It sends the GOAWAY at this request of a connection, or at once if this is 0. */
  readonly requestsMax: number;
  /** Responds to an accepted request. Default: it sends the message back. */
  readonly serve?: (stream: ServerHttp2Stream, message: string) => void;
  /** Serves the requests that have no end, instead of `serve`. */
  readonly serveEndless?: (stream: ServerHttp2Stream) => void;
}

function echo(stream: ServerHttp2Stream, message: string): void {
  stream.respond({}, { waitForTrailers: true });
  stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": 0 }));
  stream.end(framed(bytes(message)));
}

async function connectThroughProxy(
  t: TestContext,
  { requestsMax, serve = echo, serveEndless }: ProxyOptions,
  options: SocketOptions = {},
) {
  const seen = { connectionCount: 0, accepted: [] as string[] };
  // Further calls wait in the transport, and those beyond `callsAtOnceMax` in the dispatcher.
  const server = createServer({ settings: { maxConcurrentStreams: 20 } });
  server.on("session", (session) => {
    let requestCount = 0;
    seen.connectionCount++;
    session.on("error", () => {});
    if (requestsMax === 0) session.goaway();

    session.on("stream", async (stream: ServerHttp2Stream) => {
      stream.on("error", () => {});
      requestCount++;
      if (requestCount > requestsMax) return;
      if (requestCount === requestsMax) session.goaway(0, stream.id);
      if (serveEndless) return serveEndless(stream);

      const message = text(unframed(await buffer(stream)));
      seen.accepted.push(message);
      serve(stream, message);
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");

  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const channel = new SocketChannel([url], dialGrpc, options, { isPinned: true });
  t.after(() => {
    channel.close();
    server.close();
  });
  return { channel, seen };
}

test("writes above the last stream ID are sent again, once each and in their order", async (t) => {
  const limits = { callsAtOnceMax: 30 };
  const { channel, seen } = await connectThroughProxy(t, { requestsMax: 7 }, { limits });
  const messages = Array.from({ length: 70 }, (_, i) => `${i}`);

  const responses = await Promise.all(messages.map((one) => channel.unary(put, bytes(one))));

  assert.deepEqual(responses.map(text), messages);
  assert.deepEqual(seen.accepted, messages);
});

test("a write that the server has accepted is not sent again if the connection is lost", async (t) => {
  const serve = (stream: ServerHttp2Stream, message: string): void => {
    if (message === "accepted") stream.session?.ping(() => stream.session?.destroy());
    else echo(stream, message);
  };
  const { channel, seen } = await connectThroughProxy(t, { requestsMax: 1, serve });

  const accepted = channel.unary(put, bytes("accepted"));
  const returned = channel.unary(put, bytes("returned"));

  await assert.rejects(accepted);
  assert.equal(text(await returned), "returned");
  assert.deepEqual(seen.accepted, ["accepted", "returned"]);
});

test("a returned write that is aborted before it is sent again has had no effect", async (t) => {
  const { channel, seen } = await connectThroughProxy(t, { requestsMax: 1 });
  const aborter = new AbortController();
  const events: string[] = [];
  channel.onConnection(({ kind }) => {
    events.push(kind);
    if (kind === "lost") aborter.abort();
  });

  const accepted = channel.unary(put, bytes("accepted"));
  const returned = channel.unary(put, bytes("returned"), { signal: aborter.signal });

  await assert.rejects(returned, { reason: "aborted", maybeApplied: false });
  await accepted;
  await turnsUntil(() => events.length === 3, "the next connection opens");
  assert.deepEqual(seen.accepted, ["accepted"]);
  assert.deepEqual(events, ["connected", "lost", "connected"]);
});

test("a server stream above the last stream ID is opened again", async (t) => {
  const { channel } = await connectThroughProxy(t, { requestsMax: 1 });
  const download = (request: string): Promise<Buffer> =>
    buffer(readServerStream(channel, { path: put, request: bytes(request), options: {} }));

  const responses = await Promise.all(["a", "b", "c"].map(download));

  assert.deepEqual(responses.map(text), ["a", "b", "c"]);
});

test("the client pings a retired connection whose call takes long", async (t) => {
  const serve = (stream: ServerHttp2Stream, message: string): void => {
    stream.session?.once("ping", () => echo(stream, message));
  };
  const limits = { idleTimeoutMs: 250, timeoutMsDefault: 9_000 };
  const { channel } = await connectThroughProxy(t, { requestsMax: 1, serve }, { limits });

  assert.equal(text(await channel.unary(put, bytes("slow"))), "slow");
});

test("a proxy that retires every new connection is dialled with growing pauses", async (t) => {
  const pauses = t.mock.method(Backoff.prototype, "failed");
  const { channel, seen } = await connectThroughProxy(t, { requestsMax: 0 });

  await turnsUntil(() => pauses.mock.calls.some(({ result = 0 }) => result > 40), "a long pause");

  assert.ok(seen.connectionCount <= pauses.mock.callCount());
  assert.match(`${[...channel.errors.values()]}`, /retires each new connection/);
});

test("an accepted stream leaves a retired connection only after it has been served", async (t) => {
  let near: ServerHttp2Stream | undefined;
  const serveEndless = (stream: ServerHttp2Stream): void => {
    near = stream;
    stream.respond();
    stream.write(framed(bytes("first")));
  };
  const { channel } = await connectThroughProxy(t, { requestsMax: 1, serveEndless });
  let nowMs = realTime.nowMs();
  t.mock.method(realTime, "nowMs", () => nowMs);
  const events: unknown[] = [];

  channel.stream(put, {
    onMessage: (message) => events.push(text(message)),
    onEnd: (error) => events.push(error),
  });
  await turnsUntil(() => events.length > 0, "the first message");
  assert.equal(events.join(), "first");

  nowMs += 2_001;
  near?.write(framed(bytes("second")));
  await turnsUntil(() => events.at(-1) === errReconnected, "the stream moves");
});

const requestsMax = Number.POSITIVE_INFINITY;
const refuse = (stream: ServerHttp2Stream): void => stream.close(constants.NGHTTP2_REFUSED_STREAM);

test("refused writes are sent again in their order, before those that wait", async (t) => {
  const limits = { callsAtOnceMax: 3 };
  const held: ServerHttp2Stream[] = [];
  const served: string[] = [];
  let rounds = 0;
  const serve = (stream: ServerHttp2Stream, message: string): void => {
    if (rounds === 3) {
      served.push(message);
      echo(stream, message);
      return;
    }

    held.push(stream);
    if (held.length < limits.callsAtOnceMax) return;
    rounds++;
    for (const each of held.splice(0).reverse()) refuse(each);
  };
  const { channel, seen } = await connectThroughProxy(t, { requestsMax, serve }, { limits });
  const pauses = t.mock.method(Backoff.prototype, "failed");
  const messages = ["0", "1", "2", "3", "4", "5"];

  await Promise.all(messages.map((one) => channel.unary(put, bytes(one))));

  assert.deepEqual(served, messages);
  assert.equal(seen.connectionCount, 1);
  assert.ok(pauses.mock.calls.some(({ result = 0 }) => result > 0));
});

test("a write whose response has begun is not sent again after REFUSED_STREAM", async (t) => {
  const serve = (stream: ServerHttp2Stream): void => {
    stream.respond({}, { waitForTrailers: true });
    stream.session?.ping(() => refuse(stream));
  };
  const { channel, seen } = await connectThroughProxy(t, { requestsMax, serve });

  await assert.rejects(channel.unary(put, bytes("once")), /the stream was reset/);

  assert.deepEqual(seen.accepted, ["once"]);
});

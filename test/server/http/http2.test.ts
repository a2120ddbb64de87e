// JSON over HTTP/2, beside gRPC on the same connection: node:http2 as the client.
import assert from "node:assert/strict";
import { once } from "node:events";
import { type ClientHttp2Session, connect, type OutgoingHttpHeaders } from "node:http2";
import { type TestContext, test } from "node:test";
import type { MethodTable, StreamCall, UnaryCall } from "../../../src/api/call.ts";
import { Http2Stream } from "../../../src/protocol/http2/stream.ts";
import { openHttpFrontend } from "../../../src/server/listener/httpFrontend.ts";
import { Listener, type ListenerOptions } from "../../../src/server/listener/listener.ts";
import { clientMemory } from "../../protocol/http2/memoryHost.ts";
import { encodeMessage } from "../../support/messages.ts";
import { turnsUntil } from "../../support/turns.ts";

const long = "x".repeat(300_000);

async function openSession(
  t: TestContext,
  events: string[] = [],
  options: ListenerOptions = {},
): Promise<ClientHttp2Session> {
  const methods: MethodTable = {
    unary: new Map([
      [
        "/etcdserverpb.KV/Put",
        (call: UnaryCall, message: Uint8Array) =>
          call.respond(encodeMessage("PutResponse", { header: { revision: message.length } })),
      ],
    ]),
    stream: new Map([
      [
        "/etcdserverpb.Watch/Watch",
        (call: StreamCall) => {
          call.write(encodeMessage("WatchResponse", { created: true, cancel_reason: long }));
          return {
            onMessage: () => void events.push("message"),
            onHalfClose: () => void events.push("half-close"),
            onDrain: () => void events.push("drain"),
            onCancel: () => void events.push("cancel"),
          };
        },
      ],
    ]),
  };

  const onInternalError = (error: unknown): void => assert.fail(`${error}`);
  const listener = new Listener({ onInternalError, ...options });
  const { port } = await listener.listen({ host: "127.0.0.1", port: 0 });
  listener.serve(
    methods,
    openHttpFrontend({ methods, onInternalError, limits: { bodyBytesMax: 1_000_000 } }),
  );

  const session = connect(`http://127.0.0.1:${port}`, { maxSessionMemory: 100 });
  t.after(async () => {
    session.destroy();
    await listener.close({ graceMs: 0 });
  });
  return session;
}

interface Response {
  readonly status: unknown;
  readonly type: unknown;
  readonly body: string;
}

async function ask(
  session: ClientHttp2Session,
  headers: OutgoingHttpHeaders,
  body: string | Buffer = "",
): Promise<Response> {
  const endStream = body.length === 0;
  const stream = session.request({ ":method": "POST", ...headers }, { endStream });
  let status: unknown;
  let type: unknown;
  stream.on("response", (head) => {
    status = head[":status"];
    type = head["content-type"];
  });

  if (!endStream) stream.end(body);
  const parts: Buffer[] = [];
  for await (const part of stream) parts.push(part as Buffer);
  return { status, type, body: Buffer.concat(parts).toString() };
}

test("the content type decides between JSON and gRPC", async (t) => {
  const session = await openSession(t);
  const put = { ":path": "/v3/kv/put" };
  const rows: readonly { headers: OutgoingHttpHeaders; body: string | Buffer; want: Response }[] = [
    {
      headers: { ...put, "content-type": "application/json" },
      body: '{"key":"YQ=="}',
      want: { status: 200, type: "application/json", body: '{"header":{"revision":"3"}}' },
    },
    {
      headers: put,
      body: '{"key":"YWI="}',
      want: { status: 200, type: "application/json", body: '{"header":{"revision":"4"}}' },
    },
    {
      headers: { ...put, ":method": "GET" },
      body: "",
      want: {
        status: 501,
        type: "application/json",
        body: '{"error":"Method Not Allowed","message":"Method Not Allowed","code":12}',
      },
    },
    {
      headers: { ":path": "/version", ":method": "GET" },
      body: "",
      want: {
        status: 200,
        type: "application/json",
        body: '{"etcdserver":"3.7.4","etcdcluster":"3.7.0","storage":"3.5.0"}',
      },
    },
    {
      headers: { ":path": "/etcdserverpb.KV/Put", "content-type": "application/grpc" },
      body: Buffer.alloc(5),
      want: {
        status: 200,
        type: "application/grpc",
        body: "\0\0\0\0\x02\n\0",
      },
    },
    {
      headers: { ":path": "/nothing" },
      body: "",
      want: { status: 415, type: "application/grpc", body: "" },
    },
  ];

  for (const { headers, body, want } of rows) {
    assert.deepEqual(await ask(session, headers, body), want, JSON.stringify(headers));
  }
});

test("a request above the limit of open requests is rejected", async (t) => {
  const session = await openSession(t, [], { http2: { streamsPerConnectionMax: 1 } });
  const watch = session.request({ ":method": "POST", ":path": "/v3/watch" }).resume();
  await once(watch, "response");

  const put = { ":path": "/v3/kv/put" };
  assert.equal((await ask(session, put, "{}")).status, 429);
  const call = { ":path": "/etcdserverpb.KV/Put", "content-type": "application/grpc" };
  assert.equal((await ask(session, call, Buffer.alloc(5))).status, 200);

  watch.close();
  await once(watch, "close");
  assert.equal((await ask(session, put, "{}")).body, '{"header":{}}');
});

test("large bodies are accepted up to the size limit and rejected above it", async (t) => {
  const session = await openSession(t);
  const body = (length: number): string =>
    JSON.stringify({ value: Buffer.alloc(length).toString("base64") });

  const fine = await ask(session, { ":path": "/v3/kv/put" }, body(700_000));
  assert.match(fine.body, /"revision":"700004"/);

  const rejected = await ask(session, { ":path": "/v3/kv/put" }, body(900_000));
  assert.equal(rejected.status, 429);
  assert.match(rejected.body, /received message larger than max/);
});

test("a stream's lines are delivered as they are written, followed by the end of the stream", async (t) => {
  const events: string[] = [];
  const session = await openSession(t, events);
  const stream = session.request({ ":method": "POST", ":path": "/v3/watch" });

  stream.write('{"create_request":{}}{"progress_');
  let text = "";
  for await (const part of stream) {
    text += `${part}`;
    if (text.endsWith("\n")) break;
  }
  const line: unknown = JSON.parse(text);
  assert.deepEqual(line, { result: { created: true, cancel_reason: long } });

  stream.close();
  const giveUp = Date.now() + 60_000;
  while (!events.includes("cancel")) {
    assert.ok(Date.now() < giveUp, events.join());
    await new Promise(setImmediate);
  }
  assert.deepEqual(events, ["message", "cancel"]);
});

for (const hasLength of [true, false]) {
  test(`many long bodies at once are slowed instead of rejected, ${hasLength ? "with" : "without"} a length`, async (t) => {
    const memory = clientMemory({ unfinishedRequestBytes: 8 << 20 });
    const session = await openSession(t, [], { memory });
    const body = Buffer.from(`{"key":"YQ==","value":"${"A".repeat(200_000)}"}`);
    const headers = { ":path": "/v3/kv/put", ...(hasLength && { "content-length": body.length }) };

    const responses = await Promise.all(
      Array.from({ length: 100 }, () => ask(session, headers, body)),
    );

    assert.deepEqual(new Set(responses.map(({ status }) => status)), new Set([200]));
  });
}

test("a body in DATA frames of one byte is counted with their memory, and served", async (t) => {
  const memory = clientMemory({});
  const take = t.mock.method(Http2Stream.prototype, "countUnfinished");
  const session = await openSession(t, [], { memory });
  const body = `{"key":"YQ==","value":"${"A".repeat(9_000)}"}`;

  const stream = session.request({ ":method": "POST", ":path": "/v3/kv/put" });
  for (const character of body) await new Promise((resolve) => stream.write(character, resolve));
  const [head] = await once(stream.end().resume(), "response");

  const counted = take.mock.calls.reduce((sum, call) => sum + call.arguments[0], 0);
  assert.equal(head[":status"], 200);
  assert.ok(counted > body.length && counted <= 2 * body.length + 2_048, `${counted}`);
});

test("a long message of a stream may end in chunks of one byte", async (t) => {
  const events: string[] = [];
  const session = await openSession(t, events);
  const stream = session.request({ ":method": "POST", ":path": "/v3/watch" }).resume();

  stream.write(`{"create_request":{"key":"${"A".repeat(20_000)}`);
  for (const character of 'AAAA"}}') await new Promise((done) => stream.write(character, done));
  await turnsUntil(() => events.includes("message"), "the message arrives");
});

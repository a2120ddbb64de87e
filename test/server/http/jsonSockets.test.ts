// Calls over WebSockets: a JSON message a frame, as etcd's gateway has them.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { type ClientOptions, WebSocket } from "ws";
import type { MethodTable, StreamCall, UnaryCall } from "../../../src/api/call.ts";
import type { AccessRules } from "../../../src/server/http/access.ts";
import type { HttpLimits } from "../../../src/server/http/exchange.ts";
import { openHttpFrontend } from "../../../src/server/listener/httpFrontend.ts";
import { Listener } from "../../../src/server/listener/listener.ts";
import { decodeMessage, encodeMessage } from "../../support/messages.ts";
import { turnsUntil } from "../../support/turns.ts";

interface TestListener {
  readonly url: string;
  readonly listener: Listener;
  /** Calls of Watch. */
  readonly streams: StreamCall[];
  readonly events: string[];
}

async function openListener(
  t: TestContext,
  options: { readonly limits?: Partial<HttpLimits>; readonly access?: AccessRules } = {},
): Promise<TestListener> {
  const streams: StreamCall[] = [];
  const events: string[] = [];

  const range = (call: UnaryCall, message: Uint8Array): void => {
    const { limit } = decodeMessage("RangeRequest", Uint8Array.from(message));
    const value = Buffer.alloc(100_000, "v");
    const part = encodeMessage("RangeResponse", { kvs: [{ value }] });
    call.respondInParts(Array.from({ length: Number(limit) }, () => part));
  };

  const watch = (call: StreamCall) => {
    streams.push(call);
    return {
      onMessage(message: Uint8Array) {
        const { create_request } = decodeMessage("WatchRequest", Uint8Array.from(message));
        events.push(`create ${JSON.stringify(create_request)}`);
        call.write(encodeMessage("WatchResponse", { created: true, watch_id: events.length }));
      },
      onHalfClose: () => void events.push("half-close"),
      onDrain: () => void events.push("drain"),
      onCancel: () => void events.push("cancel"),
    };
  };

  const methods: MethodTable = {
    unary: new Map([["/etcdserverpb.KV/Range", range]]),
    stream: new Map([["/etcdserverpb.Watch/Watch", watch]]),
  };

  const onInternalError = (error: unknown): void => assert.fail(`${error}`);
  const listener = new Listener({ onInternalError });
  const { port } = await listener.listen({ host: "127.0.0.1", port: 0 });
  listener.serve(methods, openHttpFrontend({ methods, onInternalError, ...options }));
  t.after(() => listener.close({ graceMs: 0 }));
  return { url: `ws://127.0.0.1:${port}`, listener, streams, events };
}

/** A client and the messages that it receives. */
class SocketClient {
  readonly socket: WebSocket;
  readonly received: string[] = [];
  /** Status of a rejection, or code of the end. */
  end: number | undefined;

  constructor(url: string, protocols: string[] = [], options: ClientOptions = {}) {
    this.socket = new WebSocket(url, protocols, options);
    this.socket.on("message", (data: Buffer, isBinary) => {
      assert.equal(isBinary, false);
      this.received.push(data.toString());
    });
    this.socket.on("unexpected-response", (_request, response) => {
      this.end = response.statusCode ?? 0;
      this.socket.terminate();
    });
    this.socket.on("error", () => {});
    this.socket.on("close", (code) => {
      this.end ??= code;
    });
  }

  say(...messages: string[]): void {
    const send = (): void => {
      for (const message of messages) this.socket.send(message);
    };
    if (this.socket.readyState === WebSocket.OPEN) send();
    else this.socket.on("open", send);
  }

  async ended(): Promise<number | undefined> {
    await turnsUntil(() => this.end !== undefined, "the socket is closed");
    return this.end;
  }
}

test("a WebSocket carries one message per frame in both directions", async (t) => {
  const { url, streams, events } = await openListener(t);
  const talk = new SocketClient(`${url}/v3/watch`);

  talk.say('{"create_request":{}}', '{"create_request":{"watch_id":"7"}}');
  await turnsUntil(() => talk.received.length === 2, "two answers");
  streams[0]?.write(encodeMessage("WatchResponse", { cancel_reason: "a\nb" }));
  talk.say('{"create_request":{}}{"create_request":{}}');
  await turnsUntil(() => talk.received.length === 5, "all answers");

  assert.deepEqual(talk.received, [
    '{"result":{"watch_id":"1","created":true}}',
    '{"result":{"watch_id":"2","created":true}}',
    '{"result":{"cancel_reason":"a\\nb"}}',
    '{"result":{"watch_id":"3","created":true}}',
    '{"result":{"watch_id":"4","created":true}}',
  ]);
  assert.equal(events[1], 'create {"watch_id":"7"}');
  assert.equal(streams.length, 1);

  talk.socket.close();
  await turnsUntil(() => events.includes("cancel"), "the watch hears of it");
  assert.ok(!events.includes("half-close"));
});

test("a token is accepted as the subprotocol after Bearer, and headers apply as over HTTP", async (t) => {
  const { url, streams } = await openListener(t);
  const rows = [
    { protocols: ["Bearer", "abc.12"], headers: {}, spoken: "Bearer", want: "Bearer abc.12" },
    { protocols: [], headers: { authorization: "xyz" }, spoken: "", want: "xyz" },
    { protocols: [], headers: {}, spoken: "", want: undefined },
  ];

  for (const { protocols, headers, spoken, want } of rows) {
    const talk = new SocketClient(`${url}/v3beta/watch`, protocols, { headers });
    talk.say('{"create_request":{}}');
    await turnsUntil(() => talk.received.length === 1, "an answer");

    assert.equal(talk.socket.protocol, spoken);
    assert.equal(streams.pop()?.metadata("authorization"), want);
    talk.socket.terminate();
  }
});

test("a WebSocket closes after an error or a unary response", async (t) => {
  const { url } = await openListener(t);

  const late = new SocketClient(`${url}/v3/watch`, [], { headers: { "grpc-timeout": "50m" } });
  assert.equal(await late.ended(), 1000);
  assert.match(late.received.join(), /^{"error":{"grpc_code":4,"http_code":504,[^}]*}}$/);

  const unreadable = new SocketClient(`${url}/v3/watch`);
  unreadable.say("{]");
  assert.equal(await unreadable.ended(), 1000);
  assert.match(unreadable.received.join(), /^{"error":"invalid character [^}]*"code":3}$/);

  // A long response is one message, though it is written and sent in parts.
  const single = new SocketClient(`${url}/v3/kv/range`);
  single.say('{"limit":100}', '{"limit":100}');
  assert.equal(await single.ended(), 1000);
  assert.equal(single.received.length, 1);
  const response: { kvs: { value: string }[] } = JSON.parse(single.received[0] ?? "");
  assert.equal(response.kvs.length, 100);
  assert.equal(Buffer.from(response.kvs[99]?.value ?? "", "base64").length, 100_000);
});

test("upgrades with an unknown origin, host or path are rejected", async (t) => {
  const access = { cors: ["https://a.example"], hostWhitelist: ["127.0.0.1"] };
  const { url, streams } = await openListener(t, { access });

  const rows = [
    { path: "/v3/watch", options: { origin: "https://evil.example" }, want: 403 },
    { path: "/v3/watch", options: { headers: { host: "evil.example" } }, want: 421 },
    { path: "/v3/nothing", options: {}, want: 404 },
  ];

  for (const { path, options, want } of rows) {
    assert.equal(await new SocketClient(url + path, [], options).ended(), want, path);
  }
  assert.equal(streams.length, 0);

  for (const origin of ["https://a.example", url.replace("ws", "http")]) {
    const talk = new SocketClient(`${url}/v3/watch`, [], { origin });
    talk.say('{"create_request":{}}');
    await turnsUntil(() => talk.received.length === 1, "an answer");
    talk.socket.terminate();
  }

  const everybody = await openListener(t, { access: { cors: ["*"], hostWhitelist: [] } });
  const talk = new SocketClient(`${everybody.url}/v3/watch`, [], {
    origin: "https://evil.example",
  });
  talk.say('{"create_request":{}}');
  await turnsUntil(() => talk.received.length === 1, "a response for any origin");
});

test("a slow reader receives all watch events, and is notified when the member stops", async (t) => {
  const { url, listener, streams, events } = await openListener(t, {
    limits: { streamBacklogBytesMax: 100_000 },
  });
  const talk = new SocketClient(`${url}/v3/watch`);
  talk.say('{"create_request":{}}');
  await turnsUntil(() => talk.received.length === 1, "it is created");

  talk.socket.pause();
  const message = encodeMessage("WatchResponse", { cancel_reason: "x".repeat(50_000) });
  let written = 1;
  while (written < 1_000 && streams[0]?.write(message)) {
    written++;
    await new Promise(setImmediate);
  }
  assert.ok(written < 1_000, "it says when to stop");

  talk.socket.resume();
  await turnsUntil(() => events.includes("drain"), "there is room again");
  await turnsUntil(() => talk.received.length === written + 1, "all of it");

  const closed = listener.close({ graceMs: 10_000 });
  assert.equal(await talk.ended(), 1001);
  await closed;
});

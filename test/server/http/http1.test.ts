// HTTP/1.1 on the one port with raw sockets: deadlines, bounds, hosts and origins, what is no
// request.
import assert from "node:assert/strict";
import { connect } from "node:net";
import { test } from "node:test";
import type { MethodTable } from "../../../src/api/call.ts";
import { defaultHttpLimits } from "../../../src/server/http/exchange.ts";
import type { UpgradeHandler } from "../../../src/server/http/http1.ts";
import { textPage } from "../../../src/server/http/pages.ts";
import { SocketMemories } from "../../../src/server/http/socketMemory.ts";
import { openHttpFrontend } from "../../../src/server/listener/httpFrontend.ts";
import { Listener } from "../../../src/server/listener/listener.ts";
import { clientMemory } from "../../protocol/http2/memoryHost.ts";
import { Raw } from "../../support/clients/rawConnection.ts";
import { encodeMessage } from "../../support/messages.ts";
import { turnsUntil } from "../../support/turns.ts";
import { openListener, putResponse, request } from "./testListener.ts";

const put = request("POST /v3/kv/put", '{"key":"YQ=="}');

test("requests are parsed at any chunk boundary, and pipelined requests keep their order", async (t) => {
  const { port } = await openListener(t);
  for (const cut of [1, 2, 3, 4, 5, 20, put.length - 1]) {
    const raw = new Raw(port);
    raw.socket.setNoDelay(true);
    raw.send(put.slice(0, cut));
    raw.socket.once("ready", () => setImmediate(() => raw.send(put.slice(cut))));
    await raw.until(/revision":"5"}}$/);
    assert.match(raw.text, /^HTTP\/1\.1 200 OK\r\n/, `cut at ${cut}`);
    raw.socket.destroy();
  }

  const raw = new Raw(port);
  raw.send(put + request("POST /v3/kv/nothing", "{}") + put);
  await raw.until(/revision":"5"}}.*Not Found.*revision":"5"}}$/s);
});

test("request deadlines start at the first byte, and idle connections are closed", async (t) => {
  const limits = { headersMsMax: 150, requestMsMax: 300, idleMsMax: 100, checkEveryMs: 20 };
  const { port, hung } = await openListener(t, { limits });
  const rows: readonly (readonly [name: string, first: string, trickle: string])[] = [
    ["no more than a verb", "POST ", ""],
    ["headers that trickle", "POST /v3/kv/put HTTP/1.1\r\nhost: a\r\nx: ", "y"],
    ["a body that trickles", request("POST /v3/kv/put", " ".repeat(999)).slice(0, -900), " "],
    ["idle behind an answer", put, ""],
  ];

  await Promise.all(
    rows.map(async ([name, first, trickle]) => {
      const raw = new Raw(port);
      raw.send(first);
      const timer = trickle === "" ? undefined : setInterval(() => raw.send(trickle), 30);
      await raw.closed();
      clearInterval(timer);
      const isAccepted = first === put;
      assert.equal(/^HTTP\/1\.1 200/.test(raw.text), isAccepted, `${name}: ${raw.text}`);
    }),
  );

  assert.equal(hung.length, 0);
});

test("request bodies are limited individually and in total", async (t) => {
  const limits = { bodyBytesMax: 1000 };
  const memory = new SocketMemories(clientMemory({ unfinishedRequestBytes: 1500 }));
  const { port } = await openListener(t, { limits, memory });

  const long = new Raw(port);
  long.send(request("POST /v3/kv/put", "x".repeat(1001)));
  await long.until(/^HTTP\/1\.1 429 .*received message larger than max \(1001 vs\. 2097152\)/s);

  const started = request("POST /v3/kv/put", `{"key":"YQ==","value":"${"A".repeat(960)}"}`);
  const first = new Raw(port);
  first.send(started.slice(0, -4));
  const echo = new Raw(port);
  echo.send(put);
  await echo.until(/200 OK/);

  const second = new Raw(port);
  second.send(started.slice(0, -4));
  await second.until(/^HTTP\/1\.1 429 .*unfinished requests/s);

  // A body's memory is released when its request completes or is aborted.
  first.send(started.slice(-4));
  await first.until(/200 OK/);
  const third = new Raw(port);
  third.send(started);
  await third.until(/200 OK/);
});

test("the largest unfinished body makes space for a smaller one", async (t) => {
  const memory = new SocketMemories(clientMemory({ unfinishedRequestBytes: 1000 }));
  const { port } = await openListener(t, { memory });
  const putOf = (length: number): string =>
    request("POST /v3/kv/put", `{"key":"YQ==","value":"${"A".repeat(length)}"}`);
  const large = new Raw(port);
  const echo = new Raw(port);
  const small = new Raw(port);

  large.send(putOf(960).slice(0, -4));
  echo.send(put);
  await echo.until(/200 OK/);

  small.send(putOf(100).slice(0, -4));
  await large.until(/unfinished requests/);
  small.send(putOf(100).slice(-4));
  await small.until(/200 OK/);
});

test("hosts and origins are checked against their allow lists", async (t) => {
  const access = {
    cors: ["https://a.example"],
    hostWhitelist: ["good.example", "127.0.0.1", "::1"],
  };
  const { port } = await openListener(t, { access });

  const rows = [
    { headers: "host: good.example", status: 200, origin: undefined },
    { headers: "host: good.example:2379", status: 200, origin: undefined },
    { headers: "host: [::1]:2379", status: 200, origin: undefined },
    { headers: "host: evil.example", status: 421, origin: undefined },
    {
      headers: "host: good.example\r\norigin: https://a.example",
      status: 200,
      origin: "https://a.example",
    },
    {
      headers: "host: good.example\r\norigin: https://evil.example",
      status: 403,
      origin: undefined,
    },
  ];

  for (const { headers, status, origin } of rows) {
    const raw = new Raw(port);
    raw.send(
      `POST /v3/kv/put HTTP/1.1\r\nconnection: close\r\n${headers}\r\ncontent-length: 2\r\n\r\n{}`,
    );
    await raw.closed();
    assert.match(raw.text, new RegExp(`^HTTP/1\\.1 ${status} `), headers);
    const allowed = /access-control-allow-origin: (\S+)/i.exec(raw.text)?.[1];
    assert.equal(allowed, origin, headers);
    if (status === 421) assert.match(raw.text, /the Host header was unrecognized\./);
  }
});

test("with --cors=*, preflight requests succeed for all origins", async (t) => {
  const { port } = await openListener(t, { access: { cors: ["*"], hostWhitelist: [] } });
  const raw = new Raw(port);
  raw.send(request("OPTIONS /anything", "", "origin: https://x.example\r\n"));
  await raw.until(/\r\n\r\n$/);
  assert.match(raw.text, /^HTTP\/1\.1 200 OK/);
  assert.match(raw.text, /Access-Control-Allow-Origin: \*/);
  assert.match(raw.text, /Access-Control-Allow-Methods: POST, GET, OPTIONS, PUT, DELETE/);
  assert.match(raw.text, /Access-Control-Allow-Headers: accept, content-type, authorization/);
});

test("an upgrade to an unsupported protocol is ignored, also with a body or in a pipeline", async (t) => {
  const offer =
    "connection: Upgrade, HTTP2-Settings\r\nupgrade: h2c\r\nhttp2-settings: AAMAAABk\r\n";
  const call = request("POST /v3/kv/put", '{"key":"YQ=="}', offer);
  const chunked = `POST /v3/kv/put HTTP/1.1\r\nhost: a\r\n${offer}transfer-encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n`;
  const page = `GET /version HTTP/1.1\r\nhost: a\r\n${offer}\r\n`;
  const range = request("POST /v3/kv/range?later", "{}");
  const upgrades = new Map<string, UpgradeHandler>([["/v1/ws", () => assert.fail("an upgrade")]]);
  const { port, hung } = await openListener(t, { upgrades });

  const rows: readonly (readonly [name: string, sent: readonly string[], want: RegExp])[] = [
    ["a page", [page], /^HTTP\/1\.1 200 .*etcdserver/s],
    ["a call", [call], /^HTTP\/1\.1 200 .*"5"}}$/s],
    ["a body in chunks", [chunked], /^HTTP\/1\.1 200 .*"5"}}$/s],
    ["a body that comes later", [chunked.slice(0, -9), chunked.slice(-9)], /"5"}}$/],
    ["a path of WebSockets", [page.replace("version", "v1/ws")], /^HTTP\/1\.1 404 /],
    ["one after the other", [page + put + page + put + chunked], /(etcds.*"5".*){2}"5"/s],
    ["behind a call that waits", [range + page], /"count":"7".*etcdserver/s],
  ];

  for (const [name, sent, want] of rows) {
    const raw = new Raw(port);
    for (const chunk of sent) {
      raw.send(chunk);
      await new Promise((done) => raw.socket.write("", done));
    }
    if (sent[0]?.startsWith(range)) {
      await settled(() => hung.length === 1);
      hung[0]?.respond(encodeMessage("RangeResponse", { count: 7 }));
    }
    await raw.until(want);
    assert.ok(!raw.socket.closed, name);
    raw.socket.destroy();
  }
});

test("a WebSocket upgrade is routed to the handler for its path", async (t) => {
  const upgrades = new Map<string, UpgradeHandler>([
    ["/v1/ws", (_request, socket, head) => void socket.end(`took ${head.toString()}`)],
  ]);
  const { port } = await openListener(t, { upgrades });
  const rows = [
    { path: "/v1/ws", want: /^took first$/ },
    { path: "/v1/ws?a=b", want: /^took first$/ },
    { path: "/other", want: /^HTTP\/1\.1 404 Not Found\r\n/ },
  ];
  const strict = await openListener(t, {
    upgrades,
    access: { cors: ["*"], hostWhitelist: ["good.example"] },
  });

  const unlisted = new Raw(strict.port);
  unlisted.send(
    "GET /v1/ws HTTP/1.1\r\nhost: evil.example\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n",
  );
  await unlisted.until(/^HTTP\/1\.1 421 /);

  for (const { path, want } of rows) {
    const raw = new Raw(port);
    raw.send(
      `GET ${path} HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\nfirst`,
    );
    await raw.until(want);
  }
});

test("a malformed or ambiguous request gets status 400 and its connection is closed", async (t) => {
  const { port } = await openListener(t, { limits: { headerBytesMax: 2000 } });
  for (const text of [
    "POST / HTTP/1.1\r\nhost: a\r\nbad header\r\n\r\n",
    `GET / HTTP/1.1\r\nhost: a\r\nx: ${"y".repeat(3000)}\r\n\r\n`,
    "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 1\r\ntransfer-encoding: chunked\r\n\r\n",
    "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 1\r\ncontent-length: 2\r\n\r\n",
    "GET / HTTP/9.9\r\n\r\n",
  ]) {
    const raw = new Raw(port);
    raw.send(text);
    await raw.closed();
    assert.match(raw.text, /^HTTP\/1\.1 400 /, text.slice(0, 40));
  }
});

test("a client disconnect cancels its call", async (t) => {
  const { port, hung, streams, events } = await openListener(t);
  const waiting = new Raw(port);
  waiting.send(request("POST /v3/kv/range", "{}"));
  const watching = new Raw(port);
  watching.send(request("POST /v3/watch", '{"create_request":{}}'));

  await settled(() => hung.length === 1 && events.includes("half-close"));
  assert.deepEqual(events, ["message", "half-close"]);
  assert.equal(hung[0]?.cancelled, false);

  hung[0]?.onCancel(() => void events.push("gone"));
  waiting.socket.destroy();
  watching.socket.destroy();
  await settled(() => events.includes("gone") && events.includes("cancel"));
  assert.equal(hung[0]?.cancelled, true);

  // Responses to unknown calls are dropped.
  hung[0]?.respond(new Uint8Array(0));
  assert.equal(streams[0]?.write(new Uint8Array(0)), false);
});

test("a client that half-closes its connection still receives its responses", async (t) => {
  const { port, hung, streams, events } = await openListener(t);
  const range = request("POST /v3/kv/range", "{}");
  const page = "GET /version HTTP/1.1\r\nhost: a\r\n\r\n";
  const rows: readonly (readonly [name: string, sent: string, want: RegExp])[] = [
    ["a page", page, /^HTTP\/1\.1 200 .*etcdserver[^}]*}$/s],
    ["a page of HTTP/1.0", "GET /version HTTP/1.0\r\n\r\n", /^HTTP\/1\.1 200 .*etcdserver/s],
    ["a call", put, /^HTTP\/1\.1 200 .*"5"}}$/s],
    ["a call that waits", range, /^HTTP\/1\.1 200 .*"count":"7"}$/s],
    ["what stands behind it", range + put + page, /"count":"7"}.*"5"}}.*etcdserver[^}]*}$/s],
    ["half a call behind it", range + put.slice(0, -1), /"count":"7"}HTTP\/1\.1 400 /s],
    ["half a call", put.slice(0, -1), /^HTTP\/1\.1 400 /],
    ["half a head", "GET /version HT", /^HTTP\/1\.1 400 /],
  ];

  for (const [name, sent, want] of rows) {
    const raw = new Raw(port);
    raw.socket.end(sent);
    if (sent.startsWith(range)) {
      await settled(() => hung.length === 1);
      // Its end has come by the time that another connection is served.
      const other = new Raw(port);
      other.send(put);
      await other.until(/"5"}}$/);
      other.socket.destroy();
      hung.pop()?.respond(encodeMessage("RangeResponse", { count: 7 }));
    }
    await raw.closed();
    assert.match(raw.text, want, name);
  }

  // Blocking and endless calls have ended, so no waiter may remain.
  const waiter = new Raw(port);
  waiter.send(range);
  await settled(() => hung.length === 1);
  hung[0]?.onCancel(() => void events.push("left the line"));
  waiter.socket.end();
  await waiter.closed();
  assert.match(waiter.text, /^HTTP\/1\.1 499 .*context canceled/s);
  assert.ok(events.includes("left the line"));

  const watching = new Raw(port);
  watching.socket.end(request("POST /v3/watch", '{"create_request":{}}'));
  await watching.closed();
  assert.match(watching.text, /^HTTP\/1\.1 499 .*"http_code":499,"message":"context canceled"/s);
  assert.deepEqual(events.slice(-3), ["message", "half-close", "cancel"]);

  const renewing = new Raw(port);
  renewing.socket.end(request("POST /v3/lease/keepalive", '{"ID":"5"}'));
  await settled(() => streams.length === 2 && events.at(-1) === "half-close");
  streams[1]?.write(encodeMessage("LeaseKeepAliveResponse", { ID: "5" }));
  streams[1]?.end();
  await renewing.closed();
  assert.match(renewing.text, /{"result":{"ID":"5"}}\n\r\n0\r\n\r\n$/);
});

test("a stream accepts requests for as long as it is open", async (t) => {
  const { port, events } = await openListener(t, {
    limits: { requestMsMax: 50, checkEveryMs: 10 },
  });
  const message = '{"create_request":{}}';
  const chunk = `${message.length.toString(16)}\r\n${message}\r\n`;
  const watching = new Raw(port);
  watching.send(`POST /v3/watch HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n${chunk}`);
  await settled(() => events.length === 1);

  for (const name of ["put", "nothing"]) {
    const late = new Raw(port);
    late.send(request(`POST /v3/kv/${name}?x`, "{}").slice(0, -1));
    await late.closed();
    assert.match(late.text, name === "put" ? /^HTTP\/1\.1 400 / : /^HTTP\/1\.1 404 /);
  }

  watching.send(chunk);
  await settled(() => events.length === 2);
  assert.deepEqual(events, ["message", "message"]);
  watching.socket.destroy();
});

test("a stream's backlog is bounded, and drains", async (t) => {
  const limits = { streamBacklogBytesMax: 100_000 };
  const { port, streams, events } = await openListener(t, { limits });
  const raw = new Raw(port);
  raw.socket.pause();
  raw.send(request("POST /v3/watch", "{}"));
  await settled(() => streams.length === 1);
  const [stream] = streams;
  assert.ok(stream);

  const message = encodeMessage("WatchResponse", { cancel_reason: "x".repeat(50_000) });
  let written = 0;
  // The system's own buffers take some of it first.
  while (written < 1000 && stream.write(message)) {
    written++;
    await new Promise(setImmediate);
  }
  assert.ok(written < 1000, "it says when to stop");
  assert.ok(stream.backlogBytes > 100_000);
  assert.ok(!events.includes("drain"));

  raw.socket.resume();
  await settled(() => events.includes("drain"));
});

test("a stream continues if its limit is below the threshold of Node's drain event", async (t) => {
  const limits = { streamBacklogBytesMax: 1_000 };
  const { port, streams, events } = await openListener(t, { limits });
  new Raw(port).send(request("POST /v3/watch", "{}"));
  await settled(() => streams.length === 1);
  const message = encodeMessage("WatchResponse", { cancel_reason: "x".repeat(2_000) });
  for (const count of [1, 2]) {
    assert.equal(streams[0]?.write(message), false);
    await settled(() => events.filter((event) => event === "drain").length === count);
  }
});

test("pipelined requests run once and in order, however many wait", async (t) => {
  const { port, hung, events } = await openListener(t);
  const count = 3_000;
  const raw = new Raw(port);
  const last = "GET /version HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n";

  raw.send(request("POST /v3/kv/range", "{}") + put.repeat(count) + last);
  await settled(() => hung.length === 1);
  assert.deepEqual(events, []);

  hung[0]?.respond(encodeMessage("RangeResponse", { kvs: [{ value: Buffer.alloc(4 << 20) }] }));
  await raw.closed();
  assert.equal(events.length, count);
  assert.equal(raw.text.match(/HTTP\/1\.1 200 /g)?.length, count + 2);
});

test("a client that reads its response slowly does not hit the idle timeout", async (t) => {
  const limits = { idleMsMax: 40, requestMsMax: 40, checkEveryMs: 10 };
  const { port, hung } = await openListener(t, { limits });
  const slow = connect(port, "127.0.0.1");
  slow.pause();
  slow.write(request("POST /v3/kv/range", "{}"));
  await settled(() => hung.length === 1);

  const value = Buffer.alloc(16 << 20);
  hung[0]?.respond(encodeMessage("RangeResponse", { kvs: [{ value }] }));
  for (let i = 0; i < 3; i++) {
    const idle = new Raw(port);
    idle.send(put);
    await idle.closed();
  }

  let bytes = 0;
  for await (const chunk of slow) bytes += chunk.length;
  assert.ok(bytes > (value.length / 3) * 4, `${bytes} bytes`);
});

test("a response that exceeds the maximum string length is rejected", async (t) => {
  const { port, hung, streams, events } = await openListener(t);
  const { bufferedResponseBytesMax } = defaultHttpLimits;
  const tooLong = Buffer.alloc(bufferedResponseBytesMax + 1);
  const rejection = `larger than max \\(${tooLong.length} vs. ${bufferedResponseBytesMax}\\)`;

  const raw = new Raw(port);
  raw.send(request("POST /v3/kv/range", "{}"));
  await settled(() => hung.length === 1);
  hung[0]?.respond(tooLong);
  await raw.until(
    new RegExp(`^HTTP/1.1 429 .*trying to send message ${rejection}.*"code":8}$`, "s"),
  );

  const watching = new Raw(port);
  watching.send(request("POST /v3/watch", '{"create_request":{}}'));
  await settled(() => streams.length === 1);
  assert.equal(streams[0]?.write(tooLong), false);
  await watching.until(new RegExp(rejection));
  assert.ok(events.includes("cancel"));
});

test("a call ends when the client's deadline expires", async (t) => {
  const { port, hung } = await openListener(t);
  const raw = new Raw(port);
  raw.send(request("POST /v3/kv/range", "{}", "grpc-timeout: 20m\r\n"));
  await raw.until(/^HTTP\/1\.1 504 .*context deadline exceeded.*"code":4}$/s);
  assert.equal(hung[0]?.cancelled, true);
});

/** Turns of the event loop until `done`. */
async function settled(done: () => boolean): Promise<void> {
  const giveUp = Date.now() + 60_000;
  while (!done()) {
    assert.ok(Date.now() < giveUp, "nothing more happens");
    await new Promise(setImmediate);
  }
}

test("a stream's final error is readable by clients of every etcd version", async (t) => {
  const { port, streams } = await openListener(t);
  const error = {
    grpc_code: 4,
    http_code: 504,
    message: "context deadline exceeded",
    http_status: "Gateway Timeout",
    code: 4,
  };

  const started = new Raw(port);
  started.send(request("POST /v3/watch", '{"create_request":{}}', "grpc-timeout: 200m\r\n"));
  await settled(() => streams.length === 1);
  streams[0]?.write(encodeMessage("WatchResponse", { created: true }));
  await started.until(/0\r\n\r\n$/);
  assert.ok(started.text.includes(`{"result":{"created":true}}\n`), started.text);
  assert.ok(started.text.includes(`${JSON.stringify({ error })}\n`), started.text);

  const silent = new Raw(port);
  silent.send(request("POST /v3/watch", "{}", "grpc-timeout: 20m\r\n"));
  await silent.until(/}\n$/);
  assert.match(silent.text, /^HTTP\/1\.1 504 /);
  const body: unknown = JSON.parse(silent.text.slice(silent.text.indexOf("\r\n\r\n")));
  assert.deepEqual(body, { error });

  const unreadable = new Raw(port);
  unreadable.send(request("POST /v3/watch", '{"create_request":7}'));
  await unreadable.until(
    /^HTTP\/1\.1 400 .*{"error":"proto: ([^"]*)","message":"proto: \1","code":3}$/s,
  );
});

test("a metrics address serves only metrics and health checks", async (t) => {
  const methods: MethodTable = {
    unary: new Map([["/etcdserverpb.KV/Put", (call) => call.respond(putResponse)]]),
    stream: new Map(),
  };
  const onInternalError = (error: unknown): void => assert.fail(`${error}`);
  const pages = new Map(
    ["/metrics", "/health"].map((path) => [path, textPage("text/plain", () => path)]),
  );
  const upgrades = new Map<string, UpgradeHandler>([["/v1/ws", () => assert.fail("an upgrade")]]);
  const listener = new Listener({ onInternalError });
  listener.serve(methods, openHttpFrontend({ methods, onInternalError, pages, upgrades }));
  t.after(() => listener.close({ graceMs: 0 }));
  const { port } = await listener.listen({ host: "127.0.0.1", port: 0 }, { serves: "metrics" });

  const head = "host: a\r\nconnection: close\r\n";
  const rows: readonly (readonly [sent: string, want: RegExp])[] = [
    [`GET /metrics HTTP/1.1\r\n${head}\r\n`, /^HTTP\/1.1 200 .*\/metrics$/s],
    [`GET /health HTTP/1.1\r\n${head}\r\n`, /^HTTP\/1.1 200 .*\/health$/s],
    [`GET /version HTTP/1.1\r\n${head}\r\n`, /^HTTP\/1.1 404 /],
    [request("POST /v3/kv/put", '{"key":"YQ=="}', "connection: close\r\n"), /^HTTP\/1.1 404 /],
    [
      "GET /v1/ws HTTP/1.1\r\nhost: a\r\nconnection: upgrade, close\r\nupgrade: websocket\r\n\r\n",
      /^HTTP\/1.1 404 /,
    ],
    ["PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", /^$/],
  ];

  for (const [sent, want] of rows) {
    const raw = new Raw(port);
    raw.send(sent);
    await raw.closed();
    assert.match(raw.text, want, sent);
  }
});

test("a long response is sent completely after its method has listened for a cancellation", async (t) => {
  const { port, hung } = await openListener(t, { limits: { streamBacklogBytesMax: 1_000 } });
  const response = fetch(`http://127.0.0.1:${port}/v3/kv/range`, { method: "POST", body: "{}" });
  await turnsUntil(() => hung.length === 1, "the call has arrived");
  const part = encodeMessage("RangeResponse", { kvs: [{ value: Buffer.alloc(300_000) }] });
  hung[0]?.onCancel(() => {});
  hung[0]?.respondInParts([part, part, part]);
  const { kvs } = (await (await response).json()) as { kvs: unknown[] };
  assert.equal(kvs.length, 3);
});

test("an empty Expect header is ignored, and an unknown expectation gets status 417", async (t) => {
  const { port, events } = await openListener(t);
  const raw = new Raw(port);
  t.after(() => raw.socket.destroy());

  raw.send(request("POST /v3/kv/put", "{}", "expect:\r\n"));
  await raw.until(/^HTTP\/1\.1 200 OK\r\n.*revision":"5"}}$/s);
  raw.send(request("POST /v3/kv/put", "{}", "expect: something\r\n"));
  await raw.until(/HTTP\/1\.1 417 /);
  assert.deepEqual(events, ["put"]);
});

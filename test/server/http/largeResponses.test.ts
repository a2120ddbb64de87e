// Long responses as JSON: the same text in parts as at once, over every HTTP, a part a turn, as the
// client reads.
import assert from "node:assert/strict";
import { connect } from "node:http2";
import { type TestContext, test } from "node:test";
import type { UnaryCall } from "../../../src/api/call.ts";
import { Prng } from "../../../src/base/prng.ts";
import { findMessage } from "../../../src/protocol/proto/descriptors.ts";
import { encodeHeaderIds } from "../../../src/protocol/proto/encodeResponses.ts";
import { encodeTxnParts } from "../../../src/protocol/proto/rangeParts.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { DeadlineWheel } from "../../../src/server/grpc/deadlines.ts";
import { ChunkedResponse } from "../../../src/server/http/chunkedResponse.ts";
import { defaultHttpLimits, type HttpReply } from "../../../src/server/http/exchange.ts";
import { JsonParts, writeJson } from "../../../src/server/http/jsonWriter.ts";
import { openHttpFrontend } from "../../../src/server/listener/httpFrontend.ts";
import { Listener } from "../../../src/server/listener/listener.ts";
import { ManualTimers } from "../../protocol/http2/manualTimers.ts";
import { GatewayClient } from "../../support/clients/gatewayClient.ts";
import { encodeMessage } from "../../support/messages.ts";

const type = findMessage("etcdserverpb.RangeResponse");
const text = (part: object): Uint8Array => encodeMessage("RangeResponse", part);

/** Head, rows and tail as a long range encodes them. */
function responseOf(counts: readonly number[], valueBytes = 3): readonly Uint8Array[] {
  let key = 0;
  const kvs = (count: number): object[] =>
    Array.from({ length: count }, () => ({
      key: Buffer.from(`ké${key++}`),
      value: Buffer.alloc(valueBytes, "ü"),
      mod_revision: `${key}`,
    }));
  const rows = counts.map((count) => text({ kvs: kvs(count) }));
  return [text({ header: { revision: "7" } }), ...rows, text({ count: `${key}`, more: true })];
}

test("a response converted in parts gives the same JSON as one converted at once", () => {
  const random = new Prng(3);
  const nothing = new Uint8Array(0);
  const responses = [
    [nothing],
    [text({ header: { revision: "7" } }), nothing],
    responseOf([]),
    responseOf([0, 1, 0]),
    ...Array.from({ length: 30 }, () =>
      responseOf(Array.from({ length: random.integer(6) }, () => random.integer(4))),
    ),
    [text({ kvs: [{ key: Buffer.from("a") }] }), text({ kvs: [{}] })],
  ];

  for (const parts of responses) {
    for (const utf8 of [false, true]) {
      const json = new JsonParts(type, utf8);
      const got = parts.map((part) => json.next(part)).join("") + json.end();
      assert.equal(got, writeJson(Buffer.concat(parts), type, utf8));
      JSON.parse(got);
    }
  }
});

test("a txn response converted in parts gives the same JSON as one converted at once", () => {
  const random = new Prng(4);
  const txn = findMessage("etcdserverpb.TxnResponse");
  const header = { ids: encodeHeaderIds(1n, 2n), revision: 7, raftTerm: 3 };
  let longest = 0;

  for (let round = 0; round < 40; round++) {
    const results = Array.from({ length: random.integer(4) }, (_, i) => {
      const counts = Array.from({ length: random.integer(4) }, () => random.integer(3));
      return {
        revision: 7,
        parts: responseOf(counts).slice(1, -1),
        more: random.oneIn(2),
        count: i,
      };
    });
    const response = { succeeded: random.oneIn(2), results };
    const parts = encodeTxnParts(new Writer(), header, response);

    const json = new JsonParts(txn, false);
    const got = parts.map((part) => json.next(part)).join("") + json.end();
    assert.equal(got, writeJson(Buffer.concat(parts), txn, false));
    JSON.parse(got);
    longest = Math.max(longest, parts.length);
  }

  assert.ok(longest > 8);
});

/** Serves every range with these parts. @returns the port. */
async function serve(t: TestContext, parts: readonly Uint8Array[]): Promise<number> {
  const range = (call: UnaryCall): void => void setImmediate(() => call.respondInParts(parts));
  const methods = {
    unary: new Map([["/etcdserverpb.KV/Range", range]]),
    stream: new Map(),
  };

  const onInternalError = (error: unknown): void => assert.fail(`${error}`);
  const listener = new Listener({ onInternalError });
  const { port } = await listener.listen({ host: "127.0.0.1", port: 0 });
  listener.serve(methods, openHttpFrontend({ methods, onInternalError }));
  t.after(() => listener.close({ graceMs: 0 }));
  return port;
}

const path = "/v3/kv/range?encoding=utf8";

function overHttp2(port: number): Promise<string> {
  return new Promise((resolve, reject) => {
    const session = connect(`http://127.0.0.1:${port}`);
    const stream = session.request({ ":method": "POST", ":path": path });
    let body = "";
    stream.setEncoding("utf8");
    stream.on("data", (chunk) => {
      body += chunk;
    });
    stream.on("error", reject);
    stream.on("end", () => {
      session.destroy();
      resolve(body);
    });
    stream.end("{}");
  });
}

test("a large response is identical over each HTTP version, and yields between its parts", async (t) => {
  const parts = responseOf(
    Array.from({ length: 40 }, () => 200),
    300,
  );
  const want = writeJson(Buffer.concat(parts), type, true);
  const port = await serve(t, parts);
  const client = new GatewayClient(`127.0.0.1:${port}`);

  let turns = 0;
  let isOver = false;
  const count = (): void => {
    turns++;
    if (!isOver) setImmediate(count);
  };
  count();

  const response = await client.request({ method: "POST", path, body: "{}" });
  isOver = true;

  assert.equal(response.status, 200);
  assert.equal(response.headers["transfer-encoding"], "chunked");
  assert.equal(response.text, want);
  assert.ok(turns >= parts.length, `${turns} turns`);

  // The connection remains usable afterwards.
  assert.equal((await client.request({ method: "POST", path, body: "{}" })).text, want);
  client.close();
  assert.equal(await overHttp2(port), want);
});

test("a small response is written at once with a Content-Length", async (t) => {
  const port = await serve(t, responseOf([2, 3]));
  const client = new GatewayClient(`127.0.0.1:${port}`);
  const { headers, text: body } = await client.request({ method: "POST", path, body: "{}" });
  assert.equal(Number(headers["content-length"]), Buffer.byteLength(body));
  client.close();
});

/** A client that takes a part whenever the test lets it. */
class SlowReply implements HttpReply {
  isOver = false;
  backlogBytes = 0;
  taken = "";
  ended = "none";
  #events: Parameters<HttpReply["listen"]>[0] | undefined;

  respond(): void {
    assert.fail("in parts");
  }

  begin(): void {}

  write(part: string): boolean {
    this.taken += part;
    this.backlogBytes += part.length;
    return false;
  }

  end(): void {
    this.ended = "end";
    this.isOver = true;
  }

  abort(): void {
    this.ended = "abort";
    this.isOver = true;
  }

  listen(events: Parameters<HttpReply["listen"]>[0]): void {
    this.#events = events;
  }

  drain(): void {
    this.#events?.onDrain();
  }
}

test("a response respects backpressure, and a stalled client is disconnected", async () => {
  const stallMsMax = defaultHttpLimits.responseStallMsMax;
  const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

  for (const isUnresponsive of [false, true]) {
    const timers = new ManualTimers();
    const reply = new SlowReply();
    const message = responseOf([1, 1, 1]);
    const json = new JsonParts(type, false);
    const deadlines = new DeadlineWheel(timers);
    new ChunkedResponse({ reply, json, message, deadlines, stallMsMax }).start();

    for (let i = 0; i < message.length; i++) {
      const { length } = reply.taken;
      await turn();
      await turn();
      assert.equal(reply.taken.length, length, "it waits");
      timers.advance(stallMsMax - 1_000);
      assert.equal(reply.ended, "none");
      if (isUnresponsive) break;

      // Slowly, but it takes.
      for (let step = 0; step < 5; step++) {
        reply.backlogBytes--;
        timers.advance(stallMsMax - 1_000);
        assert.equal(reply.ended, "none");
      }
      reply.drain();
      // A word too much.
      reply.drain();
      await turn();
    }

    timers.advance(2_000);
    assert.equal(reply.ended, isUnresponsive ? "abort" : "end");
    if (isUnresponsive) continue;
    assert.equal(reply.taken, writeJson(Buffer.concat(message), type, false));
    assert.equal(deadlines.count, 0);
  }
});

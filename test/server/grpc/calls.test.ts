// Unary calls: good ones by grpc-js and etcd's texts for bad ones by bytes.
import assert from "node:assert/strict";
import { once } from "node:events";
import { after, before, test } from "node:test";
import { gzipSync } from "node:zlib";
import {
  Client,
  compressionAlgorithms,
  credentials,
  Metadata,
  type ServiceError,
} from "@grpc/grpc-js";
import { EtcdError, StatusCode } from "../../../src/base/errors.ts";
import { Flag } from "../../../src/protocol/http2/frames.ts";
import {
  grpcMessageBytesMax,
  percentEncode,
  statusFields,
} from "../../../src/server/grpc/status.ts";
import type { Pair } from "../../protocol/http2/hpackEncoder.ts";
import { ManualTimers } from "../../protocol/http2/manualTimers.ts";
import {
  grpcHeaders,
  grpcMessage,
  headerBlock,
  RawPeer,
  type Response,
  u32,
} from "../../protocol/http2/rawPeer.ts";
import {
  openListener,
  openSharedListener,
  pattern,
  type TestHttpListener,
} from "../../protocol/http2/testListener.ts";
import { turnsUntil } from "../../support/turns.ts";

let listener: TestHttpListener;
let client: Client;

before(async () => {
  listener = await openSharedListener();
  client = new Client(`127.0.0.1:${listener.port}`, credentials.createInsecure(), {
    "grpc.max_receive_message_length": -1,
  });
});

after(async () => {
  client.close();
  await listener.close();
});

const same = (bytes: Buffer): Buffer => bytes;

function call(
  path: string,
  message: Buffer,
  metadata = new Metadata(),
  deadlineMs = 60_000,
): Promise<Buffer> {
  const options = { deadline: Date.now() + deadlineMs };
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(path, same, same, message, metadata, options, (error, response) => {
      if (error !== null) reject(error);
      else resolve(response ?? Buffer.alloc(0));
    });
  });
}

const rejectedWith = (code: number, details: string) => (error: ServiceError) => {
  assert.deepEqual({ code: error.code, details: error.details }, { code, details });
  return true;
};

test("grpc-js: messages of many lengths are echoed, sequentially and concurrently", async () => {
  const lengths = [0, 1, 4, 5, 16_378, 16_379, 16_380, 65_530, 65_531, 100_000, 2_097_152];

  for (const length of lengths) {
    assert.deepEqual(await call("/test.T/Echo", pattern(length)), pattern(length), `${length}`);
  }

  const responses = await Promise.all(
    lengths.map((length) => call("/test.T/Echo", pattern(length))),
  );
  for (const [i, response] of responses.entries()) {
    assert.deepEqual(response, pattern(lengths[i] ?? 0));
  }
});

test("grpc-js: a 20 MiB response is delivered", async () => {
  const length = 20 << 20;
  assert.deepEqual(await call("/test.T/Big", Buffer.from(`${length}`)), pattern(length));
});

test("grpc-js: compressed requests of many lengths are decoded", async () => {
  const gzip = new Client(`127.0.0.1:${listener.port}`, credentials.createInsecure(), {
    "grpc.default_compression_algorithm": compressionAlgorithms.gzip,
  });

  for (const length of [0, 1, 1000, 200_000]) {
    const response = await new Promise<Buffer | undefined>((resolve, reject) => {
      gzip.makeUnaryRequest("/test.T/Echo", same, same, pattern(length), (error, bytes) => {
        if (error !== null) reject(error);
        else resolve(bytes);
      });
    });
    assert.deepEqual(response, pattern(length), `${length}`);
  }
  gzip.close();
});

test("grpc-js: errors keep their code and message", async () => {
  const rows = [
    { path: "/test.T/Refuse", message: 0, code: 5, details: "test: 100 % refusé" },
    {
      path: "/test.T/Nothing",
      message: 0,
      code: 12,
      details: "unknown method Nothing for service test.T",
    },
    { path: "/other.T/Echo", message: 0, code: 12, details: "unknown service other.T" },
    { path: "/noslash", message: 0, code: 12, details: 'malformed method name: "/noslash"' },
    {
      path: "/test.T/Echo",
      message: 2_097_153,
      code: 8,
      details: "grpc: received message larger than max (2097153 vs. 2097152)",
    },
  ];

  for (const { path, message, code, details } of rows) {
    await assert.rejects(call(path, pattern(message)), rejectedWith(code, details), path);
  }

  assert.deepEqual(await call("/test.T/Echo", pattern(3)), pattern(3));
});

test("grpc-js: metadata is available by name, and binary values are decoded", async () => {
  const metadata = new Metadata();
  metadata.set("token", "abc.def");
  metadata.set("raw-bin", Buffer.from([0, 255, 10]));
  const rows = [
    { name: "token", want: Buffer.from("abc.def") },
    { name: "raw-bin", want: Buffer.from([0, 255, 10]) },
    { name: "missing", want: Buffer.from("none") },
    { name: "content-type", want: Buffer.from("application/grpc") },
    { name: ":authority", want: Buffer.from(`127.0.0.1:${listener.port}`) },
  ];

  for (const { name, want } of rows) {
    assert.deepEqual(await call("/test.T/Meta", Buffer.from(name), metadata), want, name);
  }
});

const wrapped = (flag: number, length: number, body = Buffer.alloc(length)): Buffer =>
  Buffer.concat([Buffer.from([flag]), u32(length), body]);

const compressed = (body: Buffer): Buffer => {
  const bytes = gzipSync(body);
  return wrapped(1, bytes.length, bytes);
};

const cardinality = "cardinality violation: received";

const requestRows: readonly {
  readonly reason: string;
  readonly body: readonly Buffer[];
  readonly more?: readonly Pair[];
  readonly code: number;
  readonly message: string;
}[] = [
  {
    reason: "4 GiB announced",
    body: [wrapped(0, 0xffff_ffff, Buffer.alloc(0))],
    code: 8,
    message: "grpc: received message larger than max (4294967295 vs. 2097152)",
  },
  {
    reason: "one byte too many announced",
    body: [wrapped(0, 2_097_153, Buffer.alloc(9))],
    code: 8,
    message: "grpc: received message larger than max (2097153 vs. 2097152)",
  },
  {
    reason: "compressed flag alone",
    body: [wrapped(1, 3)],
    code: 13,
    message: "grpc: compressed flag set with identity or empty encoding",
  },
  {
    reason: "an unknown flag",
    body: [wrapped(7, 3)],
    code: 13,
    message: "grpc: received unexpected payload format 7",
  },
  {
    reason: "an unknown encoding",
    body: [wrapped(1, 3)],
    more: [["grpc-encoding", "snappy"]],
    code: 12,
    message: 'grpc: Decompressor is not installed for grpc-encoding "snappy"',
  },
  {
    reason: "gzip that is none",
    body: [wrapped(1, 3)],
    more: [["grpc-encoding", "gzip"]],
    code: 13,
    message: "grpc: failed to decompress the received message: Error: incorrect header check",
  },
  {
    reason: "a gzip bomb",
    body: [compressed(Buffer.alloc(2_097_153))],
    more: [["grpc-encoding", "gzip"]],
    code: 8,
    message: "grpc: received message after decompression larger than max 2097152",
  },
  {
    reason: "no message",
    body: [],
    code: 13,
    message: `${cardinality} no request message from non-client-streaming RPC`,
  },
  {
    reason: "two messages in one frame",
    body: [Buffer.concat([wrapped(0, 3), wrapped(0, 3)])],
    code: 13,
    message: `${cardinality} multiple request messages for non-client-streaming RPC`,
  },
  {
    reason: "two messages in two frames",
    body: [wrapped(0, 3), wrapped(0, 0)],
    code: 13,
    message: `${cardinality} multiple request messages for non-client-streaming RPC`,
  },
  {
    reason: "a message cut off",
    body: [wrapped(0, 100, Buffer.alloc(50))],
    code: 13,
    message: "unexpected EOF",
  },
  { reason: "a prefix cut off", body: [Buffer.from([0, 0])], code: 13, message: "unexpected EOF" },
  {
    reason: "a message and a bit",
    body: [Buffer.concat([wrapped(0, 3), Buffer.from([0])])],
    code: 13,
    message: "unexpected EOF",
  },
];

const decodeMessage = (response: Response): string =>
  decodeURIComponent(response.trailers.get("grpc-message") ?? "");

for (const { reason, body, more, code, message } of requestRows) {
  test(`an invalid request body is rejected: ${reason}`, async () => {
    const peer = await RawPeer.start(listener.port);

    peer.headers(1, grpcHeaders("/test.T/Echo", more));
    for (const part of body) peer.data(1, part);
    peer.data(1, Buffer.alloc(0), Flag.endStream);
    const response = await peer.response(1);

    assert.deepEqual(
      { status: response.trailers.get("grpc-status"), message: decodeMessage(response) },
      { status: `${code}`, message },
    );
    assert.equal(response.head.get(":status"), "200");

    peer.call(3, "/test.T/Echo", "next");
    assert.deepEqual((await peer.response(3)).body, grpcMessage("next"));
    peer.destroy();
  });
}

const headRows: readonly {
  readonly reason: string;
  readonly pairs: readonly Pair[];
  readonly http: string;
  readonly code: string;
}[] = [
  {
    reason: "GET",
    pairs: [
      [":method", "GET"],
      ["content-type", "application/grpc"],
    ],
    http: "405",
    code: "13",
  },
  {
    reason: "JSON",
    pairs: [
      [":method", "POST"],
      ["content-type", "application/json"],
    ],
    http: "415",
    code: "3",
  },
  { reason: "no content type", pairs: [[":method", "POST"]], http: "415", code: "3" },
  {
    reason: "a longer word",
    pairs: [
      [":method", "POST"],
      ["content-type", "application/grpcx"],
    ],
    http: "415",
    code: "3",
  },
  {
    reason: "a bad timeout",
    pairs: [
      [":method", "POST"],
      ["content-type", "application/grpc"],
      ["grpc-timeout", "soon"],
    ],
    http: "400",
    code: "13",
  },
];

for (const { reason, pairs, http, code } of headRows) {
  test(`invalid request headers are rejected: ${reason}`, async () => {
    const peer = await RawPeer.start(listener.port);
    const [method, ...rest] = pairs;
    const block: Pair[] = [
      method ?? [":method", ""],
      [":scheme", "http"],
      [":path", "/test.T/Echo"],
      ...rest,
    ];

    peer.headers(1, headerBlock(block), Flag.endStream);
    const { head } = await peer.response(1);

    assert.deepEqual({ http: head.get(":status"), code: head.get("grpc-status") }, { http, code });
    peer.destroy();
  });
}

test("grpc-js: a megabyte of metadata is accepted, and excess metadata fails only its own call", async (t) => {
  const own = await openListener(t, { accounts: { unfinishedRequestBytes: 2_500_000 } });
  const other = new Client(`127.0.0.1:${own.port}`, credentials.createInsecure());
  t.after(() => other.close());

  const send = (path: string, bytes: number) => {
    const metadata = new Metadata();
    metadata.set("long", "m".repeat(bytes));
    return new Promise<Buffer | ServiceError | undefined>((resolve) => {
      const sent = other.makeUnaryRequest(
        path,
        same,
        same,
        Buffer.from("long"),
        metadata,
        (e, got) => resolve(e ?? got),
      );
      if (path === "/test.T/Hang") t.after(() => sent.cancel());
    });
  };

  const talk = other.makeBidiStreamRequest("/test.T/Talk", same, same);
  talk.on("error", () => {});
  t.after(() => talk.cancel());
  const echo = async (): Promise<void> => {
    talk.write(Buffer.from("still here"));
    const [message] = await once(talk, "data");
    assert.equal(`${message}`, "still here");
  };
  await echo();

  for (let i = 0; i < 5; i++) assert.equal(`${await send("/test.T/Meta", 1_000_000)}`.length, 1e6);
  const tooLong = await send("/test.T/Meta", 1_100_000);
  assert.equal(tooLong instanceof Error && tooLong.code, StatusCode.resourceExhausted);
  await echo();

  void send("/test.T/Hang", 1_000_000);
  void send("/test.T/Hang", 1_000_000);
  await turnsUntil(() => own.seen.hung.length === 2, "both are under way");
  const third = await send("/test.T/Meta", 1_000_000);
  assert.equal(third instanceof Error && third.code, StatusCode.resourceExhausted);

  own.seen.hung[0]?.respond(Buffer.alloc(0));
  assert.equal(`${await send("/test.T/Meta", 1_000_000)}`.length, 1e6);
  await echo();
});

test("content types with a suffix, and a missing te, are served", async () => {
  const peer = await RawPeer.start(listener.port);

  for (const [i, type] of ["application/grpc+proto", "application/grpc;v=1"].entries()) {
    const id = 2 * i + 1;
    peer.headers(
      id,
      headerBlock([
        [":method", "POST"],
        [":scheme", "http"],
        [":path", "/test.T/Echo"],
        ["content-type", type],
      ]),
    );
    peer.data(id, grpcMessage("x"), Flag.endStream);
    assert.deepEqual((await peer.response(id)).body, grpcMessage("x"), type);
  }
  peer.destroy();
});

test("a body is read correctly when it arrives byte by byte and ends with trailers", async () => {
  const peer = await RawPeer.start(listener.port);
  const message = grpcMessage(pattern(300));

  peer.headers(1, grpcHeaders("/test.T/Echo"));
  for (const byte of message) peer.data(1, Buffer.from([byte]));
  peer.headers(1, headerBlock([["x-checksum", "1"]]), Flag.endStream);
  assert.deepEqual((await peer.response(1)).body, message);

  peer.headers(3, grpcHeaders("/test.T/Echo"));
  // Padding counts for windows, not for messages.
  for (const byte of message) peer.data(3, Buffer.from([3, byte, 0, 0, 0]), Flag.padded);
  peer.data(3, Buffer.alloc(0), Flag.endStream);
  assert.deepEqual((await peer.response(3)).body, message);
  peer.destroy();
});

test("a rejection before the end of the request resets the stream with NO_ERROR", async () => {
  const peer = await RawPeer.start(listener.port);
  peer.headers(1, grpcHeaders("/test.T/Nothing"));
  await peer.response(1);
  assert.equal(await peer.resetOf(1), 0);
  peer.destroy();
});

test("an expired deadline fails the call, cancels the handler and drops its late response", async (t) => {
  const timers = new ManualTimers();
  const timed = await openListener(t, { timers });
  const peer = await RawPeer.start(timed.port);

  peer.call(1, "/test.T/Hang", "", [["grpc-timeout", "50m"]]);
  peer.call(3, "/test.T/Echo", "in time", [["grpc-timeout", "50m"]]);
  assert.deepEqual((await peer.response(3)).body, grpcMessage("in time"));

  timers.advance(49);
  assert.equal(timed.seen.hung[0]?.cancelled, false);

  timers.advance(10);
  const response = await peer.response(1);
  assert.equal(response.trailers.get("grpc-status"), "4");
  assert.equal(decodeMessage(response), "context deadline exceeded");
  assert.equal(timed.seen.hung[0]?.cancelled, true);

  timed.seen.hung[0]?.respond(Buffer.from("late"));
  peer.call(5, "/test.T/Echo", "next");
  assert.deepEqual((await peer.response(5)).body, grpcMessage("next"));
  peer.destroy();
});

test("a lost connection cancels its calls", async () => {
  const peer = await RawPeer.start(listener.port);
  const hungBefore = listener.seen.hung.length;
  peer.call(1, "/test.T/Hang", "");
  peer.call(3, "/test.T/Echo", "");
  await peer.response(3);

  peer.destroy();
  const hung = listener.seen.hung[hungBefore];
  while (hung?.cancelled === false) await call("/test.T/Echo", pattern(1));
  assert.equal(hung?.cancelled, true);
  hung?.fail(new EtcdError(StatusCode.internal, "late"));
});

test("a bug in a method is reported, and ends only its call", async () => {
  const peer = await RawPeer.start(listener.port);

  peer.call(1, "/test.T/Throw", "");
  assert.equal(await peer.resetOf(1), 2);
  assert.match(`${listener.seen.internalErrors.pop()}`, /a bug/);

  peer.call(3, "/test.T/Echo", "next");
  assert.deepEqual((await peer.response(3)).body, grpcMessage("next"));
  peer.destroy();
});

test("responding twice is an internal error", async () => {
  const peer = await RawPeer.start(listener.port);
  const hungBefore = listener.seen.hung.length;
  peer.call(1, "/test.T/Hang", "");
  peer.call(3, "/test.T/Echo", "");
  await peer.response(3);

  const hung = listener.seen.hung[hungBefore];
  hung?.respond(Buffer.from("once"));
  assert.throws(() => hung?.respond(Buffer.from("twice")), /answered once/);
  peer.destroy();
});

test("percentEncode escapes the bytes that grpc-message does not allow", () => {
  const rows = [
    { text: "plain text, ~!", want: "plain text, ~!" },
    { text: "100 %", want: "100 %25" },
    { text: "é\n", want: "%C3%A9%0A" },
    { text: "\u{1f600}", want: "%F0%9F%98%80" },
    { text: "", want: "" },
  ];

  for (const { text, want } of rows) assert.equal(percentEncode(text), want, JSON.stringify(text));
});

test("a long grpc-message is truncated, and each error is encoded once", () => {
  const error = new EtcdError(StatusCode.internal, "x".repeat(50_000));
  const fields = statusFields(error);
  assert.ok(fields.length < grpcMessageBytesMax + 60);
  assert.equal(statusFields(error), fields);
});

// Known pitfalls of JSON and HTTP servers: each gets a prompt error, and the server keeps running.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { UnaryCall } from "../../../src/api/call.ts";
import { findMethod } from "../../../src/protocol/proto/descriptors.ts";
import type { AccessRules } from "../../../src/server/http/access.ts";
import { JsonReader } from "../../../src/server/http/jsonReader.ts";
import { openHttpFrontend } from "../../../src/server/listener/httpFrontend.ts";
import { Listener } from "../../../src/server/listener/listener.ts";
import { GatewayClient } from "../../support/clients/gatewayClient.ts";
import { Raw } from "../../support/clients/rawConnection.ts";
import { decodeMessage, encodeMessage } from "../../support/messages.ts";

interface TestListener {
  readonly port: number;
  /** Range requests as they reached the member. */
  readonly seen: Record<string, unknown>[];
  post(body: string): Promise<{ readonly status: number; readonly text: string }>;
}

async function openListener(t: TestContext, access?: AccessRules): Promise<TestListener> {
  const seen: Record<string, unknown>[] = [];
  const response = encodeMessage("RangeResponse", { count: "1" });
  const range = (call: UnaryCall, message: Uint8Array): void => {
    seen.push(decodeMessage("RangeRequest", Uint8Array.from(message)));
    call.respond(response);
  };
  const methods = { unary: new Map([["/etcdserverpb.KV/Range", range]]), stream: new Map() };

  const onInternalError = (error: unknown): void => assert.fail(`${error}`);
  const listener = new Listener({ onInternalError });
  const { port } = await listener.listen({ host: "127.0.0.1", port: 0 });
  listener.serve(
    methods,
    openHttpFrontend({ methods, onInternalError, ...(access && { access }) }),
  );

  const client = new GatewayClient(`127.0.0.1:${port}`);
  t.after(async () => {
    client.close();
    await listener.close({ graceMs: 0 });
  });
  const post = (body: string) => client.request({ method: "POST", path: "/v3/kv/range", body });
  return { port, seen, post };
}

const rejection = /^\{"error":"(.*)","message":"\1","code":3\}$/;

test("__proto__, constructor and toString are treated as ordinary field names", async (t) => {
  const { post, seen } = await openListener(t);
  const names = ["__proto__", "constructor", "toString", "hasOwnProperty", "\\u005f_proto__"];

  for (const name of names) {
    for (const value of ["1", "null", '{"key":"AA==","isAdmin":true}', "[[]]"]) {
      const { status } = await post(`{"${name}":${value},"key":"Zm9v"}`);
      assert.equal(status, 200, `${name}: ${value}`);
    }
  }

  assert.ok(seen.every((request) => Object.keys(request).join() === "key"));
  assert.equal(({} as Record<string, unknown>).isAdmin, undefined);
});

test("both JSON readers reject invalid base64", async (t) => {
  const { post, seen } = await openListener(t);

  for (const text of ["Zm9v=", "Z===", "====", "Zm9v!", "Zm 9v", "Zm9v\\u0000", "_+8=", "é"]) {
    for (const body of [`{"key":"${text}"}`, `{"key":"${text}","unknown":{}}`]) {
      const response = await post(body);
      assert.equal(response.status, 400, text);
      assert.match(response.text, rejection, text);
    }
  }

  assert.equal(seen.length, 0);
});

test("base64 may be broken into lines, as many encoders do", async (t) => {
  const { post, seen } = await openListener(t);
  for (const text of ["Zm9v\\n", "Zm\\r\\n9v", "\\nZm9v\\n"]) {
    assert.equal((await post(`{"key":"${text}"}`)).status, 200, text);
    assert.deepEqual(seen.at(-1)?.key, Uint8Array.from(Buffer.from("foo")), text);
  }
});

test("an unknown enum name is rejected in any position, and enum numbers are accepted", () => {
  const reader = new JsonReader();
  const read = (rpc: string, text: string): unknown => {
    const type = findMethod(rpc)?.request;
    assert.ok(type);
    return reader.read(Buffer.from(text), type);
  };

  const txn = "/etcdserverpb.KV/Txn";
  const compare = "etcdserverpb.Compare_Compare";
  const rows: readonly (readonly [rpc: string, text: string, enumName: string])[] = [
    [txn, '{"compare":[{"result":"NOTEQUAL"}]}', `${compare}Result`],
    [txn, '{"compare":[{"target":"version"}]}', `${compare}Target`],
    [
      txn,
      '{"failure":[{"request_range":{"sort_order":"3"}}]}',
      "etcdserverpb.RangeRequest_SortOrder",
    ],
    ["/etcdserverpb.KV/Range", '{"sort_target":""}', "etcdserverpb.RangeRequest_SortTarget"],
    ["/etcdserverpb.Maintenance/Alarm", '{"alarm":"SPACE"}', "etcdserverpb.AlarmType"],
    [
      "/etcdserverpb.Watch/Watch",
      '{"create_request":{"filters":["NOPUT","NO"]}}',
      "etcdserverpb.WatchCreateRequest_FilterType",
    ],
  ];

  for (const [rpc, text, enumName] of rows) {
    const message = new RegExp(`^unknown value "[^"]*" for enum ${enumName}$`);
    assert.throws(() => read(rpc, text), { code: 3, message }, text);
  }

  for (const result of ['"NOT_EQUAL"', "3", "9", "null"]) {
    assert.ok(read(txn, `{"compare":[{"result":${result}}]}`), result);
  }
});

test("a 64-bit number is parsed exactly or rejected, even in floating-point notation", async (t) => {
  const { post, seen } = await openListener(t);
  const rows: readonly (readonly [text: string, want: string | undefined])[] = [
    ["9007199254740993", "9007199254740993"],
    ['"9223372036854775807"', "9223372036854775807"],
    ["9.223372036854775807e18", "9223372036854775807"],
    ["9223372036854775808", undefined],
    ["-9223372036854775808", "-9223372036854775808"],
    ["1.0", "1"],
    ["1.5", undefined],
    ["1e-1", undefined],
    ["1e400", undefined],
    ["NaN", undefined],
    ['"Infinity"', undefined],
  ];

  for (const [text, want] of rows) {
    const { status } = await post(`{"key":"Zm9v","limit":${text}}`);
    assert.equal(status, want === undefined ? 400 : 200, text);
    if (want !== undefined) assert.equal(seen.at(-1)?.limit, want, text);
  }
});

test("a million keys are parsed in one pass or rejected for their size", async (t) => {
  const { post, seen } = await openListener(t);
  const many = (count: number, member: (i: number) => string): string =>
    `{${Array.from({ length: count }, (_, i) => member(i)).join()},"key":"Zm9v"}`;
  const before = process.cpuUsage();

  assert.equal((await post(many(400_000, () => '"a":1'))).status, 200);
  assert.equal((await post(many(300_000, (i) => `"x${i.toString(36)}":0`))).status, 200);

  const twice = await post(many(300_000, (i) => (i === 299_999 ? '"key":""' : '"b":[]')));
  assert.equal(twice.status, 400);
  assert.match(twice.text, /duplicate field/);

  const whole = await post(many(1_000_000, () => '"a":1'));
  assert.equal(whole.status, 429);
  assert.match(whole.text, /message larger than max/);

  assert.equal((await post('{"key":"Zm9v"}')).status, 200);
  assert.equal(seen.length, 3);
  // Time that grows with the square of the count would be minutes.
  assert.ok(process.cpuUsage(before).user < 30e6);
});

test("deep nesting and unterminated strings have linear cost", async (t) => {
  const { post } = await openListener(t);
  for (const body of [
    `{"deep":${"[".repeat(1_000_000)}`,
    `{"deep":${'{"a":'.repeat(500_000)}`,
    `{"key":"${"\\".repeat(1_000_001)}`,
    `{"key":"${"\\u0041".repeat(400_000)}`,
  ]) {
    assert.equal((await post(body)).status, 400);
  }
});

test("CVE-2018-1099: a Host that is not on the allow list is rejected by both readers", async (t) => {
  const { port, seen } = await openListener(t, { cors: ["*"], hostWhitelist: ["good.example"] });
  const ask = async (path: string, host: string): Promise<string> => {
    const raw = new Raw(port);
    raw.send(
      `POST ${path} HTTP/1.1\r\nHost: ${host}\r\nContent-Length: 14\r\n\r\n{"key":"Zm9v"}` +
        `GET /version HTTP/1.1\r\nHost: ${host}\r\nConnection: close\r\n\r\n`,
    );
    await raw.closed();
    return raw.text;
  };

  // A query is not for our own reader.
  for (const path of ["/v3/kv/range", "/v3/kv/range?encoding=utf8"]) {
    for (const host of ["evil.example", "good.example.evil.example", "127.0.0.1", "[::1]:1"]) {
      assert.match(await ask(path, host), /^HTTP\/1.1 421 .*HTTP\/1.1 421 /s, host);
    }
  }
  assert.equal(seen.length, 0);

  assert.match(await ask("/v3/kv/range", "good.example:2379"), /^HTTP\/1.1 200 .*HTTP\/1.1 200 /s);
});

test("CVE-2018-1098: a page from another origin may not read responses", async (t) => {
  const { port } = await openListener(t, { cors: ["http://good.example"], hostWhitelist: ["*"] });
  const ask = async (method: string, origin: string): Promise<string> => {
    const raw = new Raw(port);
    raw.send(
      `${method} /v3/kv/range HTTP/1.1\r\nHost: a\r\nOrigin: ${origin}\r\nContent-Length: 2\r\n\r\n{}` +
        "GET /version HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n",
    );
    await raw.closed();
    return raw.text;
  };

  for (const method of ["POST", "OPTIONS"]) {
    for (const origin of ["http://evil.example", "null", "http://good.example.evil", ""]) {
      assert.doesNotMatch(await ask(method, origin), /access-control-allow-origin/i, origin);
    }
    const allowed = await ask(method, "http://good.example");
    assert.match(allowed, /Access-Control-Allow-Origin: http:\/\/good\.example\r\n/, method);
  }
});

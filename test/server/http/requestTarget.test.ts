// What a request is for, in every way in which clients write it, over both versions of HTTP.
import assert from "node:assert/strict";
import { type ClientHttp2Session, connect } from "node:http2";
import { type TestContext, test } from "node:test";
import type { MethodTable } from "../../../src/api/call.ts";
import type { AccessRules } from "../../../src/server/http/access.ts";
import { textPage } from "../../../src/server/http/pages.ts";
import { cleanPath, readTarget } from "../../../src/server/http/requestTarget.ts";
import { openHttpFrontend } from "../../../src/server/listener/httpFrontend.ts";
import { Listener, type ListenerRules } from "../../../src/server/listener/listener.ts";
import { makeCertificate } from "../../../src/server/tls/selfSigned.ts";
import { Raw } from "../../support/clients/rawConnection.ts";
import { encodeMessage } from "../../support/messages.ts";

async function openListener(
  t: TestContext,
  { rules = {}, access }: { readonly rules?: ListenerRules; readonly access?: AccessRules } = {},
): Promise<number> {
  const response = encodeMessage("PutResponse", { header: { revision: 5 } });
  const methods: MethodTable = {
    unary: new Map([["/etcdserverpb.KV/Put", (call) => call.respond(response)]]),
    stream: new Map(),
  };
  const onInternalError = (error: unknown): void => assert.fail(`${error}`);
  const pages = new Map([["/health", textPage("text/plain", () => "well")]]);

  const listener = new Listener({ onInternalError });
  listener.serve(
    methods,
    openHttpFrontend({ methods, onInternalError, pages, ...(access && { access }) }),
  );
  t.after(() => listener.close({ graceMs: 0 }));
  return (await listener.listen({ host: "127.0.0.1", port: 0 }, rules)).port;
}

async function say(port: number, line: string, headers = "host: a\r\n"): Promise<string> {
  const raw = new Raw(port);
  raw.send(`${line}\r\n${headers}content-length: 2\r\nconnection: close\r\n\r\n{}`);
  await raw.closed();
  return raw.text;
}

test("a request target is matched without its escapes, host and legacy prefix", () => {
  const rows: readonly (readonly [sent: string, path: string, host?: string])[] = [
    ["/v3/kv/range", "/v3/kv/range"],
    ["/v3beta/kv/range", "/v3/kv/range"],
    ["/v3%62eta/kv/range", "/v3/kv/range"],
    ["/v3alpha/kv/range", "/v3alpha/kv/range"],
    ["/v3%2Fkv%2frange", "/v3/kv/range"],
    ["/%68ealth?a=%2F", "/health"],
    ["http://b:1/health?x", "/health", "b:1"],
    ["HTTPS://user:word@b", "/", "b"],
    ["http://b?x", "/", "b"],
    ["/http://b/", "/http://b/"],
    ["*", "*"],
    ["/%zz", ""],
    ["/%", ""],
  ];

  for (const [sent, path, host] of rows) {
    const target = readTarget(sent);
    assert.deepEqual({ path: target.path, host: target.host }, { path, host }, sent);
  }

  assert.equal(readTarget("/health?a=%2F&b").query.get("a"), "/");
});

test("a cleaned path has no empty or dot segments", () => {
  const rows = {
    "//a//b": "/a/b",
    "/a/../../b/": "/b/",
    "/./": "/",
    "/a/..": "/",
    "/a/b/": "/a/b/",
  };

  for (const [path, clean] of Object.entries(rows)) assert.equal(cleanPath(path), clean);
});

test("request targets are routed as in etcd", async (t) => {
  const port = await openListener(t);
  const rows: readonly (readonly [line: string, want: RegExp])[] = [
    ["GET http://a/health HTTP/1.1", /^HTTP\/1.1 200 .*well$/s],
    ["POST http://a/v3/kv/put HTTP/1.1", /^HTTP\/1.1 200 .*"5"}}$/s],
    ["POST /v3beta/kv/put HTTP/1.1", /^HTTP\/1.1 200 .*"5"}}$/s],
    ["POST /v3%2Fkv%2Fput HTTP/1.1", /^HTTP\/1.1 200 .*"5"}}$/s],
    ["POST /v3alpha/kv/put HTTP/1.1", /^HTTP\/1.1 404 /],
    ["POST /v3/kv/put/ HTTP/1.1", /^HTTP\/1.1 404 /],
    ["GET /health/ HTTP/1.1", /^HTTP\/1.1 404 /],
    ["POST //v3/kv//put?a=b HTTP/1.1", /^HTTP\/1.1 307 .*Location: \/v3\/kv\/put\?a=b\r\n/s],
    ["GET //health HTTP/1.1", /^HTTP\/1.1 307 .*Location: \/health\r\n.*<a href="\/health">/s],
    ["GET //%0d%0aX:%22%3e<b HTTP/1.1", /Location: \/%0D%0AX:%22%3E%3Cb\r\n/],
    ["GET /%zz HTTP/1.1", /^HTTP\/1.1 400 /],
    ["GET * HTTP/1.1", /^HTTP\/1.1 400 /],
    ["OPTIONS * HTTP/1.1", /^HTTP\/1.1 200 /],
    ["CONNECT a:80 HTTP/1.1", /^HTTP\/1.1 404 /],
    ["HEAD /health HTTP/1.1", /^HTTP\/1.1 405 .*\r\n\r\n$/s],
  ];

  for (const [line, want] of rows) assert.match(await say(port, line), want, line);
});

test("the host of an absolute URL overrides the Host header", async (t) => {
  const port = await openListener(t, { access: { cors: ["*"], hostWhitelist: ["good.example"] } });
  const header = "host: good.example\r\n";
  assert.match(await say(port, "GET /health HTTP/1.1", header), /^HTTP\/1.1 200 /);
  assert.match(
    await say(port, "GET http://evil.example/health HTTP/1.1", header),
    /^HTTP\/1.1 421 /,
  );
  assert.match(await say(port, "GET http://good.example:1/health HTTP/1.1"), /^HTTP\/1.1 200 /);
});

async function head(session: ClientHttp2Session, path: string, method = "HEAD"): Promise<unknown> {
  const stream = session.request({ ":method": method, ":path": path });
  let status: unknown;
  stream.on("response", (fields) => {
    status = fields[":status"];
  });
  let bytes = 0;
  for await (const part of stream) bytes += (part as Buffer).length;
  return method === "HEAD" ? { status, bytes } : status;
}

test("HEAD over HTTP/2 returns only headers, and the connection stays usable", async (t) => {
  const session = connect(`http://127.0.0.1:${await openListener(t)}`);
  t.after(() => session.destroy());

  assert.deepEqual(await head(session, "/health"), { status: 405, bytes: 0 });
  assert.deepEqual(await head(session, "/version"), { status: 405, bytes: 0 });
  assert.deepEqual(await head(session, "/v3/kv/put"), { status: 501, bytes: 0 });
  assert.equal(await head(session, "/health", "GET"), 200);
});

test("with TLS, a host that is not on the allow list is also served over HTTP/2", async (t) => {
  const tls = { auto: true, own: makeCertificate(["127.0.0.1"], Date.now()) } as const;
  const access = { cors: ["*"], hostWhitelist: ["good.example"] };
  const secure = connect(`https://127.0.0.1:${await openListener(t, { rules: { tls }, access })}`, {
    rejectUnauthorized: false,
  });
  const plain = connect(`http://127.0.0.1:${await openListener(t, { access })}`);
  t.after(() => {
    secure.destroy();
    plain.destroy();
  });

  assert.equal(await head(secure, "/health", "GET"), 200);
  assert.equal(await head(plain, "/health", "GET"), 421);
  // Whatever is no call of gRPC is the gateway's.
  assert.equal(await head(secure, "/nothing", "GET"), 404);
});

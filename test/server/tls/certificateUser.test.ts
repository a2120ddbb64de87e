// Which requests run as the user of the connection's client certificate.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect as connectHttp2 } from "node:http2";
import { request } from "node:https";
import { after, test } from "node:test";
import { WebSocket } from "ws";
import { dialWith, type WebSocketClass } from "../../../src/client/connection/browserSocket.ts";
import { SocketChannel } from "../../../src/client/connection/socketChannel.ts";
import { Client, connect, connectFromEnv } from "../../../src/client.ts";
import { ownCtl } from "../../cli/testEnvironment.ts";
import { startMutualTls } from "../../support/servers/mutualTls.ts";
import { turnsUntil } from "../../support/turns.ts";

const listed = "https://listed.example";
const other = "https://other.example";
const logLines: string[] = [];
const { cluster, variablesOf } = await startMutualTls({
  members: 1,
  cors: [listed, "*"],
  logLevel: "info",
  onLog: (line) => logLines.push(line),
});
after(() => cluster.close());

const [endpoint = ""] = cluster.endpoints;
const host = endpoint.replace("https://", "");
const alice = variablesOf("alice");
const tls = {
  ca: readFileSync(alice.ETCDCTL_CACERT),
  cert: readFileSync(alice.ETCDCTL_CERT),
  key: readFileSync(alice.ETCDCTL_KEY),
};

test("connectFromEnv uses the certificate's user, unless a user and password are set", async () => {
  using client = connectFromEnv({}, alice);
  const { revision } = (await client.put("app/a", "1")).header;

  for await (const event of client.watch("app/a", { from: revision })) {
    assert.equal(event.kind, "put");
    break;
  }
  await assert.rejects(client.put("other", "1"), /permission denied/);

  using root = connectFromEnv({}, { ...alice, ETCDCTL_USER: "root:secret" });
  await root.put("other", "1");
});

test("connectFromEnv names the variable that is missing or invalid", () => {
  for (const name of ["ETCDCTL_ENDPOINTS", "ETCDCTL_KEY"]) {
    assert.throws(() => connectFromEnv({}, { ...alice, [name]: "" }), new RegExp(name));
  }
  for (const name of ["ETCDCTL_CACERT", "ETCDCTL_USER"]) {
    assert.throws(() => connectFromEnv({}, { ...alice, [name]: "missing" }), new RegExp(name));
  }
});

test("a WebSocket of another origin or of a proxy does not get the certificate's user", async () => {
  for (const [headers, expected] of [
    [{ origin: `https://${host}` }, /written/],
    [{ origin: `http://${host}` }, /user name is empty/],
    [{ origin: listed }, /user name is empty/],
    [{ origin: "null" }, /user name is empty/],
    [{ "x-forwarded-for": "127.0.0.1" }, /user name is empty/],
  ] as const) {
    class Socket extends WebSocket {
      constructor(url: string) {
        super(url, { ...tls, headers });
      }
    }
    const dial = dialWith(Socket as unknown as WebSocketClass);
    using client = new Client(new SocketChannel([`wss://${host}/v1/ws`], dial));

    const outcome = await client.put("app/b", "1").then(() => "written", String);
    assert.match(outcome, expected, JSON.stringify(headers));
  }
});

test("the JSON API and its WebSockets reject a page whose origin --cors does not list", async () => {
  const session = connectHttp2(`https://${host}`, tls);
  after(() => session.close());

  // Status 400 is the response to a request without a user.
  for (const [origin, status] of [
    [other, 403],
    [listed, 400],
    [`https://${host}`, 400],
  ] as const) {
    const path = "/v3/kv/put";
    const body = '{"key":"YXBwL2E="}';
    const options = { ...tls, method: "POST", headers: { origin }, agent: false };

    const [response] = await once(request(`https://${host}${path}`, options).end(body), "response");
    assert.equal(response.resume().statusCode, status, origin);

    const stream = session.request({ ":method": "POST", ":path": path, origin }).end(body);
    assert.equal((await once(stream.resume(), "response"))[0][":status"], status, origin);

    const socket = new WebSocket(`wss://${host}/v3/watch`, { ...tls, origin });
    const outcome = await once(socket, "open").then(() => "open", String);
    assert.match(outcome, status === 403 ? /403/ : /open/, origin);
    socket.terminate();
  }
});

/** Sends a request for the key app/a. @returns the response's headers and body, as text. */
async function callGrpc(method: "KV/Put" | "Watch/Watch", headers: object): Promise<string> {
  const session = connectHttp2(`https://${host}`, tls);
  after(() => session.close());
  const stream = session.request({
    ":method": "POST",
    ":path": `/etcdserverpb.${method}`,
    "content-type": "application/grpc",
    ...headers,
  });

  const key = "\x0a\x05app/a";
  const message = method === "KV/Put" ? `\0\0\0\0\x07${key}` : `\0\0\0\0\x09\x0a\x07${key}`;
  stream.end(Buffer.from(message, "latin1"));

  const [response] = await once(stream, "response");
  const [body] = response["grpc-status"] === undefined ? await once(stream, "data") : [];
  stream.destroy();
  return `${response["grpc-message"]} ${body}`;
}

test("a gRPC request of a page does not get the certificate's user", async () => {
  assert.match(await callGrpc("KV/Put", { origin: listed }), /user name is empty/);
});

test("a forwarded gRPC call does not get the certificate's user, which is logged once", async () => {
  for (const method of ["KV/Put", "Watch/Watch"] as const) {
    assert.doesNotMatch(await callGrpc(method, {}), /user name is empty|permission denied/);

    for (const name of ["x-forwarded-for", "forwarded", "x-real-ip", "via"]) {
      assert.match(await callGrpc(method, { [name]: "10.0.0.1" }), /user name is empty/, name);
    }
  }

  const findLines = () => logLines.filter((line) => line.includes("forwarding header"));
  await turnsUntil(() => findLines().length > 0, "the header is logged");
  assert.equal(findLines().length, 1);
  assert.match(findLines().join(), /x-forwarded-for.*alice/);
});

test("a client without TLS or without a certificate reports what the port requires", async () => {
  for (const address of [host, `ws://${host}`]) {
    using client = connect(address);
    await assert.rejects(client.get("a", { timeoutMs: 1_500 }), /the port requires TLS/, address);
  }

  const get = ["get", "a", "--command-timeout=1500ms", `--endpoints=${host}`];
  const [plain, anonymous] = await Promise.all([
    ownCtl({ tool: "quorlet", args: get }),
    ownCtl({ tool: "quorlet", args: [...get, `--cacert=${alice.ETCDCTL_CACERT}`] }),
  ]);
  assert.match(plain.stderr, /the port requires TLS/);
  assert.match(anonymous.stderr, /may require a client certificate/);
});

// The rules of --http-proxy, and what connections report when a proxy or the network fails.
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { type TestContext, test } from "node:test";
import { connectionRemedy } from "../../../src/cli/doctor/connectionRemedy.ts";
import { dial } from "../../../src/protocol/net/dial.ts";
import {
  ignoredProxyNote,
  parseProxyOption,
  proxyFor,
} from "../../../src/protocol/net/proxyRules.ts";
import { joinHint } from "../../../src/server/transport/setupHints.ts";
import { send } from "../../../src/setup/request.ts";
import { ownCtl } from "../../cli/testEnvironment.ts";

const rulesOf = (text: string, env = {}) =>
  parseProxyOption(text, "--http-proxy", env) ?? assert.fail("no rules");

const errorOf = (attempt: Promise<unknown>): Promise<NodeJS.ErrnoException> =>
  attempt.then(
    () => assert.fail("it succeeded"),
    (error) => error,
  );

/** @returns the address of a server that calls `respond` with the first bytes of each connection. */
async function listen(t: TestContext, respond: (socket: Socket, text: string) => void) {
  const server = createServer((socket) => {
    t.after(() => socket.destroy());
    socket.on("error", () => {}).once("data", (bytes) => respond(socket, `${bytes}`));
  }).listen(0, "127.0.0.1");
  t.after(() => server.close());
  await once(server, "listening");
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test("a URL applies to every scheme, env selects a variable, and NO_PROXY applies to both", () => {
  const env = { HTTP_PROXY: "plain:1", https_proxy: "secure:2\n", NO_PROXY: ".lan, 10.0.0.0/8" };
  for (const [option, target, expected] of [
    ["env", "ws://a.test", "plain:1"],
    ["env", "wss://a.test", "secure:2"],
    ["env", "https://10.1.2.3:2380", undefined],
    ["http://own:3", "http://a.test", "own:3"],
    ["own:3", "https://[2001:db8::1]:2380", "own:3"],
    ["own:3", "https://a.lan", undefined],
    ["own:3", "https://127.0.0.1", undefined],
    ["localhost:3", "https://127.0.0.1", "localhost:3"],
  ] as const)
    assert.equal(proxyFor(new URL(target), rulesOf(option, env))?.host, expected, target);
  assert.equal(parseProxyOption("", "--http-proxy", env), undefined);
});

test("an invalid proxy is rejected without showing any part of its password", () => {
  for (const text of [
    "socks5://u:s3cret@p:1",
    "u:12/s3cret@p:1",
    "http://u:s3@c#ret@p:x",
    "true",
  ]) {
    const isClear = ({ message }: Error): boolean =>
      /^--http-proxy must be .*received/.test(message) && !/s3|ret|:12/.test(message);
    assert.throws(() => rulesOf(text), isClear, text);
  }
  assert.throws(() => rulesOf("env", { HTTPS_PROXY: "socks5://p:1" }), /: HTTPS_PROXY must be/);
});

test("an error names an unused variable, unless the URL would be direct anyway", () => {
  const noteOf = (url: string, env: NodeJS.ProcessEnv, option = ""): string => {
    const saved = process.env;
    process.env = env;
    const note = ignoredProxyNote(new URL(url), parseProxyOption(option, "", env));
    process.env = saved;
    return note;
  };
  const env = { HTTPS_PROXY: "p:1", NO_PROXY: "b.test" };
  assert.match(noteOf("https://a.test", env), /HTTPS_PROXY is ignored without --http-proxy env/);
  assert.match(noteOf("http://a.test", env, "env"), /HTTP_PROXY is not set; HTTPS_PROXY does not/);
  assert.match(noteOf("https://a.test", {}, "env"), /HTTPS_PROXY is not set\)/);
  for (const url of ["https://b.test", "https://localhost"]) assert.equal(noteOf(url, env), "");
  assert.equal(noteOf("https://a.test", {}), "");
});

test("CONNECT has the decoded password, and the proxy resolves the name", async (t) => {
  let request = "";
  const address = await listen(t, (socket, text) => {
    request = text;
    socket.write("HTTP/1.0 200 OK\r\n\r\nearly");
  });
  const options = { proxy: rulesOf(`u:p%40s%@${address}`), resolve: () => assert.fail("lookup") };
  const socket = await dial(new URL("http://a.test"), options);
  assert.equal(`${await once(socket, "data")}`, "early");
  socket.destroy();
  assert.match(request, /^CONNECT a\.test:80 HTTP\/1\.1\r\n/);
  assert.ok(request.includes(`Basic ${btoa("u:p@s%")}\r\n`));
});

test("a failure of the proxy names it, and is not taken for one of the member", async (t) => {
  for (const [response, expected] of [
    ["HTTP/1.1 407 s3cret\r\n\r\n", /407 .*rejected the user and password/],
    ["HTTP/1.1 403 No\r\n\r\n", /403 Forbidden: the proxy must allow CONNECT/],
    ["HTTP/1.1 502 No\r\n\r\n", /502 Bad Gateway: the proxy cannot reach the server/],
    ["SSH-2.0\r\n", /Parse Error/],
    ["", /socket hang up/],
  ] as const) {
    const address = await listen(t, (socket) => socket.end(response));
    const proxy = rulesOf(`u:s3cret@${address}`);
    const error = await errorOf(dial(new URL("https://a.test"), { proxy }));
    assert.ok(error.message.startsWith(`through the proxy http://${address}: `), error.message);
    assert.match(error.message, expected);
    assert.doesNotMatch(error.message, /s3cret/);
    assert.deepEqual([error.code, joinHint(error.message)], [undefined, {}]);
    assert.equal(connectionRemedy(error.message) === undefined, response.includes("502"));
  }
});

test("a timeout names the step that stalled", async (t) => {
  const silent = await listen(t, () => {});
  const timeoutMs = 1_000;
  const stalled = /the connection opened, but the TLS handshake timed out/;
  const command = (...args: readonly string[]) =>
    ownCtl({ tool: "quorlet", args: [...args, `--command-timeout=${timeoutMs}ms`] });
  const [join, get, doctor, proxied] = await Promise.all([
    errorOf(send({ url: `https://${silent}`, timeoutMs }, "ca")).then(String),
    command("get", "a", `--endpoints=https://${silent}`),
    command("doctor", `--endpoints=https://${silent}`),
    command("get", "a", "--endpoints=a.test:1", `--http-proxy=u:s3cret@${silent}`, "--debug"),
  ]);
  for (const text of [join, get.stderr, doctor.stdout + doctor.stderr])
    assert.match(text.replace(/\s+/g, " "), stalled);
  assert.match(joinHint(join).hint ?? "", /MTU/);
  assert.match(connectionRemedy(join) ?? "", /keep the member.*MTU/);
  assert.match(proxied.stderr, /through the proxy .*: the CONNECT request timed out/);
  assert.doesNotMatch(proxied.stderr, /s3cret/);
});

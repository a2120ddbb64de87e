// The rules of --http-proxy, and what connections report when a proxy or the network fails.
import assert from "node:assert/strict";
import { createHash, randomUUID } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { type TestContext, test } from "node:test";
import { connectionRemedy } from "../../src/admin/doctor/connectionRemedy.ts";
import { type DialOptions, dial } from "../../src/net/dial.ts";
import { loginPauseMsMax, loginPauseMsMin, retryAfterMsMax } from "../../src/net/proxyBackoff.ts";
import { ignoredProxyNote, parseProxyOption, proxyFor } from "../../src/net/proxyRules.ts";
import { tunnelTo } from "../../src/net/tunnelUrl.ts";
import { joinHint } from "../../src/server/rejections/setupHints.ts";
import { send } from "../../src/setup/request.ts";
import { ownCtl } from "../cli/testEnvironment.ts";
import { retryTransient } from "../support/turns.ts";

const rulesOf = (text: string, env = {}) =>
  parseProxyOption(text, "--http-proxy", env) ?? assert.fail("no rules");

const errorOf = (attempt: Promise<unknown>): Promise<NodeJS.ErrnoException> =>
  attempt.then(
    () => assert.fail("it succeeded"),
    (error) => error,
  );

/**
 * @returns the address of a server that calls `respond` with the first bytes of each connection.
 */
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
  for (const { option, target, expected } of [
    { option: "env", target: "ws://a.test", expected: "plain:1" },
    { option: "env", target: "wss://a.test", expected: "secure:2" },
    { option: "env", target: "https://10.1.2.3:2380", expected: undefined },
    { option: "http://own:3", target: "http://a.test", expected: "own:3" },
    { option: "own:3", target: "https://[2001:db8::1]:2380", expected: "own:3" },
    { option: "own:3", target: "https://a.lan", expected: undefined },
    { option: "own:3", target: "https://127.0.0.1", expected: undefined },
    { option: "localhost:3", target: "https://127.0.0.1", expected: "localhost:3" },
  ] as const) {
    assert.equal(proxyFor(new URL(target), rulesOf(option, env))?.host, expected, target);
  }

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
    assert.match(`${error.code}`, /^PROXY_/);
    assert.deepEqual(joinHint(error.message), {});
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

  for (const text of [join, get.stderr, doctor.stdout + doctor.stderr]) {
    assert.match(text.replace(/\s+/g, " "), stalled);
  }
  assert.match(joinHint(join).hint ?? "", /MTU/);
  assert.match(connectionRemedy(join) ?? "", /keep the member.*MTU/);
  assert.match(proxied.stderr, /through the proxy .*: the CONNECT request timed out/);
  assert.doesNotMatch(proxied.stderr, /s3cret/);
});

const member = new URL("https://a.test");
const responseWith = (...lines: readonly string[]): string =>
  `HTTP/1.1 ${lines.join("\r\n")}\r\n\r\n`;

/** Each route is unique, so that it has no pause from an earlier server on the same port. */
const viaProxy = (address: string): DialOptions => ({
  proxy: rulesOf(`u:${randomUUID()}@${address}`),
});
const viaProxyWithoutLogin = (address: string): DialOptions => ({ proxy: rulesOf(address) });
const viaTunnel = (address: string): DialOptions => ({
  tunnel: tunnelTo("peer", `tunnel+http://${address}/${randomUUID()}`),
});

function acceptRequest(request: string): string {
  if (request.startsWith("CONNECT")) return responseWith("200 OK");

  const key = /^sec-websocket-key: (\S+)/im.exec(request)?.[1];
  const hash = createHash("sha1").update(`${key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`);
  return responseWith(
    "101 Switching Protocols",
    "Connection: Upgrade",
    "Upgrade: websocket",
    "Sec-WebSocket-Protocol: quorlet-peer",
    `Sec-WebSocket-Accept: ${hash.digest("base64")}`,
  );
}

test("every failed dial closes its socket", async (t) => {
  type Fault = (socket: Socket, request: string, abort: () => void) => void;
  const faults: Readonly<Record<string, Fault>> = {
    "status 502": (socket) => socket.write(responseWith("502 Bad Gateway")),
    "status 404": (socket) => socket.write(responseWith("404 Not Found")),
    "status 407": (socket) => socket.write(responseWith("407 Login")),
    "another protocol": (socket) => socket.write("SSH-2.0\r\n"),
    "no response": (_socket, _request, abort) => abort(),
    "no TLS response": (socket, request, abort) => {
      socket.once("data", abort).write(acceptRequest(request));
    },
    "an invalid TLS response": (socket, request) => {
      socket.once("data", () => socket.write("\x82\x07not TLS", "latin1"));
      socket.write(acceptRequest(request));
    },
  };

  for (const via of [viaProxy, viaTunnel, undefined]) {
    for (const [name, fault] of Object.entries(faults)) {
      const attempt = new AbortController();
      const sockets: Socket[] = [];
      const address = await listen(t, (socket, request) => {
        sockets.push(socket);
        fault(socket, request, () => attempt.abort());
      });

      const options = { ...via?.(address), signal: attempt.signal };
      await assert.rejects(dial(new URL(`https://${address}`), options));
      await retryTransient(
        () => assert.ok(sockets.length > 0 && sockets.every(({ destroyed }) => destroyed)),
        `the socket closes after ${name} (${via?.name ?? "direct"})`,
      );
    }
  }
});

test("a route pauses after a failed login or Retry-After, and after no other failure", async (t) => {
  let nowMs = 0;
  t.mock.method(performance, "now", () => nowMs);
  const dated = [
    "Date: Sat, 01 Jan 2000 00:00:00 GMT",
    "Retry-After: Sat, 01 Jan 2000 00:00:07 GMT",
  ];
  const loginPausesMs = [1, 2, 4, 8].map((factor) => factor * loginPauseMsMin);
  const rows = [
    { via: viaProxy, lines: ["407 Login"], pausesMs: [...loginPausesMs, loginPauseMsMax] },
    { via: viaProxyWithoutLogin, lines: ["407 Login"], pausesMs: [0, 0] },
    { via: viaProxyWithoutLogin, lines: ["401 Login"], pausesMs: [0] },
    { via: viaProxy, lines: ["503 Busy", "Retry-After: 2"], pausesMs: [2_000, 2_000] },
    { via: viaProxy, lines: ["503 Busy"], pausesMs: [0] },
    { via: viaTunnel, lines: ["429 Busy", "Retry-After: 86400"], pausesMs: [retryAfterMsMax] },
    { via: viaTunnel, lines: ["503 Busy", ...dated], pausesMs: [7_000] },
    { via: viaTunnel, lines: ["503 Busy", "Retry-After: soon"], pausesMs: [0] },
    { via: viaTunnel, lines: ["502 Bad Gateway"], pausesMs: [0] },
  ] as const;

  for (const { via, lines, pausesMs } of rows) {
    const requests: string[] = [];
    const address = await listen(t, (socket, request) => {
      requests.push(request);
      socket.end(responseWith(...lines));
    });
    const options = via(address);
    const { message } = await errorOf(dial(member, options));
    assert.match(requests.pop() ?? "", /^user-agent: quorlet\r$/im);
    const countRequestsAfter = async (ms: number): Promise<number> => {
      nowMs += ms;
      await assert.rejects(dial(member, options), { message });
      return requests.splice(0).length;
    };

    for (const pauseMs of pausesMs) {
      if (pauseMs > 0) assert.equal(await countRequestsAfter(pauseMs - 1), 0, message);
      assert.equal(await countRequestsAfter(1), 1, message);
    }
  }
});

test("a login that is rejected for one target is still used for another", async (t) => {
  const address = await listen(t, (socket, request) => {
    socket.write(responseWith(request.includes("a.test") ? "407 Login" : "200 OK"));
  });
  const options = viaProxy(address);

  await assert.rejects(dial(member, options), /407/);
  (await dial(new URL("http://b.test"), options)).destroy();
});

test("a command sends a rejected password once for each endpoint, and then fails", async (t) => {
  let logins = 0;
  const address = await listen(t, (socket) => {
    logins++;
    socket.end(responseWith("407 Login"));
  });

  for (const words of ["get a", "watch a", "lock a", "endpoint health", "doctor"]) {
    logins = 0;
    const flags = ["--endpoints=a.test:1,b.test:1", `--http-proxy=u:${randomUUID()}@${address}`];
    const { stdout, stderr } = await ownCtl({
      tool: "quorlet",
      args: [...words.split(" "), ...flags],
    });

    const output = (stdout + stderr).replace(/\s+/g, " ");
    assert.match(output, /rejected the user and password/, words);
    assert.doesNotMatch(output, /no response from/, words);
    assert.equal(logins, 2, words);
  }
});

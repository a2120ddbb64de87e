// doctor lists the checks that it could not make, and ends within its timeout.
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { after, before, test } from "node:test";
import { Child } from "../../../bench/harness/child.ts";
import { freePorts } from "../../../bench/harness/ports.ts";
import { quorlet } from "../../../bench/harness/programs.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { retryTransient } from "../../support/turns.ts";
import { ownCtl } from "../testEnvironment.ts";

const [port = 0, peerPort, proxyPort, unusedPort] = await freePorts(4);
const proxyUrl = `http://127.0.0.1:${proxyPort}`;

/** Responds to HTTP/1 in place of the member, if it is set. gRPC always reaches the member. */
let servePage: ((socket: Socket) => void) | undefined;
let grpcConnections = 0;
let dropsGrpcRequests = false;

const proxy = createServer((socket) => {
  socket.on("error", () => {});
  socket.once("data", (first: Buffer) => {
    if (first.includes("PRI * HTTP/2")) grpcConnections++;
    // An empty SETTINGS frame completes the connection.
    if (dropsGrpcRequests) return void socket.write(Buffer.from([0, 0, 0, 4, 0, 0, 0, 0, 0]));
    if (servePage && !first.includes("PRI * HTTP/2")) return servePage(socket);
    socket.pause().unshift(first);
    socket.pipe(connect(port, "127.0.0.1").on("error", () => socket.destroy())).pipe(socket);
  });
});

const member = new Child({
  command: process.execPath,
  args: [
    quorlet.path,
    "--name=m1",
    `--data-dir=${tempDir()}`,
    `--listen-client-urls=http://127.0.0.1:${port}`,
    `--advertise-client-urls=${proxyUrl}`,
    `--listen-peer-urls=http://127.0.0.1:${peerPort}`,
  ],
});
let page = "";

const run = (...args: readonly string[]): ReturnType<typeof ownCtl> =>
  ownCtl({ tool: "quorlet", args: [`--endpoints=${proxyUrl}`, "--command-timeout=60s", ...args] });

before(async () => {
  await once(proxy.listen(proxyPort, "127.0.0.1"), "listening");
  await member.line({ pattern: /^ready /, timeoutMs: 120_000 });
  page = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
});

after(async () => {
  await member.kill9();
  proxy.close();
});

const head = (status: string, length: number): string =>
  `HTTP/1.1 ${status}\r\nContent-Length: ${length}\r\n\r\n`;
const respondWith =
  (text: string, status = "200 OK") =>
  (socket: Socket) =>
    void socket.end(head(status, text.length) + text);

test("nothing is skipped if all pages can be read, and the calls share a connection", async () => {
  grpcConnections = 0;
  const { members, skipped } = JSON.parse((await run("doctor", "-w", "json")).stdout);
  assert.deepEqual(skipped, []);
  assert.equal(members[0].status.disks.length, 2);
  assert.equal(grpcConnections, 1);
});

test("a page that is missing, forbidden, cut short or replaced is reported, with status 0", async (t) => {
  t.after(() => {
    servePage = undefined;
  });
  const half = page.slice(0, page.length >> 1);

  for (const [serve, reason] of [
    [(socket: Socket) => void socket.destroy(), /the connection was closed$/],
    [respondWith("", "404 Not Found"), /HTTP status 404$/],
    [respondWith("", "403 Forbidden"), /HTTP status 403$/],
    [(socket: Socket) => void socket.end(head("200 OK", page.length) + half), /before the end/],
    [respondWith(half), /the page is incomplete/],
    [respondWith("<html>Log in</html>"), /does not come from a member/],
    [respondWith(page.replace(/server_id="\w+"/, 'server_id="1"')), /not this member's/],
  ] as const) {
    servePage = serve;
    const { members, skipped, problems } = JSON.parse((await run("doctor", "-w", "json")).stdout);

    assert.match(members[0].status.version, /^3\./);
    assert.deepEqual(problems, []);
    assert.equal(skipped.length, 2);
    assert.equal(skipped[0].member, "m1");
    assert.match(skipped[0].reason, reason);
    assert.match(skipped[1].reason, /^cannot read \/readyz/);
  }

  const { stdout, code } = await run("doctor");
  assert.match(
    stdout,
    /is incomplete.*Skipped: links.*quota.*\(on\s+m1\).*Reason: +cannot read \/metrics/s,
  );
  assert.doesNotMatch(stdout, /No problems|^.{81}/m);
  assert.equal(code, 0);
});

test("a page that never ends leaves time for the other checks", async (t) => {
  t.after(() => {
    servePage = undefined;
  });
  servePage = (socket) => {
    socket.write(head("200 OK", 1e6));
    const timer = setInterval(() => socket.write("#"), 20);
    socket.on("close", () => clearInterval(timer));
  };

  // On a busy machine, other requests may exceed this timeout too.
  await retryTransient(async () => {
    const { stdout } = await run("doctor", "--command-timeout=1s", "-w", "json");
    assert.deepEqual(
      JSON.parse(stdout).skipped.map(({ reason }: { reason: string }) => reason),
      ["cannot read /metrics: the request timed out", "cannot read /readyz: the request timed out"],
    );
  }, "the timeouts of both pages");
});

test("an endpoint that does not respond is reported although all members do", async () => {
  const args = ["doctor", "--command-timeout=1s", `--endpoints=127.0.0.1:${unusedPort}`];
  await retryTransient(async () => {
    const { stdout } = await run(...args);
    assert.match(stdout, /Skipped: the endpoint 127\.0\.0\.1:\d+\.\nReason: +no response/);
  }, "the unused endpoint");
});

test("a login that times out names the endpoint", async (t) => {
  dropsGrpcRequests = true;
  t.after(() => {
    dropsGrpcRequests = false;
  });

  const { stderr } = await run("doctor", "--user=ann:b", "--dial-timeout=100ms");
  assert.match(stderr, /no response from http:\/\/127\.0\.0\.1:\d+ within 100ms/);
});

test("the settings are skipped for a user without the role root", async () => {
  for (const command of [
    "user add root:a",
    "user grant-role root root",
    "user add ann:b",
    "auth enable",
  ]) {
    await run(...command.split(" "));
  }

  const { stdout, code } = await run("doctor", "--user=ann:b");

  assert.match(
    stdout,
    /Skipped: the cluster's settings.* \(on m1\)\.\nReason: .*permission denied/,
  );
  assert.equal(code, 0);
});

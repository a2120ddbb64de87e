// The command line of the gateway, and where it finds its endpoints.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { get } from "node:http";
import { type AddressInfo, connect, createServer } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { createServer as createTlsServer } from "node:tls";
import { Child } from "../../../bench/harness/child.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { parseUpstream, rejectLoops } from "../../../src/gateway/upstreams.ts";
import { parseGatewayLine } from "../../../src/launch/gateway/command.ts";
import { findUpstreams } from "../../../src/launch/gateway/findUpstreams.ts";
import { makeCertificate } from "../../../src/server/tls/selfSigned.ts";
import { noProc } from "../../support/needs.ts";
import { serverEntry } from "../../support/paths.ts";

async function findNames(...args: readonly string[]): Promise<readonly string[]> {
  return (await findUpstreams(parseGatewayLine(args), assert.fail)).map(({ name }) => name);
}

test("under the name etcd, it forwards, passes the image's health check and stops", {
  skip: noProc,
}, async (t) => {
  const member = createServer((socket) => socket.end("response")).listen(0, "127.0.0.1");
  t.after(() => member.close());
  await once(member, "listening");
  const link = join(tempDir(), "etcd");
  symlinkSync(serverEntry, link);

  const endpoints = `--endpoints=http://127.0.0.1:${(member.address() as AddressInfo).port}`;
  const healthDir = tempDir();
  const child = new Child({
    command: process.execPath,
    args: [link, "gateway", endpoints, "start", "--listen-addr", "127.0.0.1:0"],
    env: { QUORLET_HEALTH_DIR: healthDir },
  });
  t.after(() => child.kill9());
  const [, port] = await child.line({
    pattern: /ready to proxy client requests on 127.0.0.1:(\d+)/,
    timeoutMs: 60_000,
  });
  assert.equal(await text(connect(Number(port), "127.0.0.1")), "response");

  const socketPath = join(healthDir, ...readdirSync(healthDir), "health");
  const [health] = await once(get({ socketPath, path: "/health" }), "response");
  assert.equal(health.resume().statusCode, 200);

  await child.stop();
  assert.equal(child.ending, "ended with 0");
});

test("endpoints come from repeated flags, a directory without keys, or etcd's default", async () => {
  const directory = tempDir();
  writeFileSync(join(directory, "endpoints"), "https://a:1\ntunnel+https://b:443/q\n");
  const credentials = ["start", "--credentials", directory];

  assert.deepEqual(await findNames("start"), ["127.0.0.1:2379"]);
  assert.deepEqual(await findNames("start", "--endpoints=a:1,b:1", "--endpoints=c:1"), [
    "a:1",
    "b:1",
    "c:1",
  ]);
  assert.deepEqual(await findNames(...credentials), ["https://a:1", "tunnel+https://b:443/q"]);
  assert.deepEqual(await findNames(...credentials, "--endpoints=c:1"), ["c:1"]);
});

test("an https URL is a tunnel only with the prefix or a path", () => {
  const isTunnel = (url: string): boolean => parseUpstream(url).route.tunnel !== undefined;

  assert.equal(isTunnel("https://a:2379"), false);
  assert.equal(isTunnel("https://a/"), false);
  assert.equal(isTunnel("https://a/quorlet"), true);
  assert.equal(isTunnel("tunnel+https://a"), true);
});

test("invalid lines are rejected", async () => {
  for (const [line, message] of Object.entries({
    stop: /must be "gateway start"; received "gateway stop"/,
    "start --endpoints=": /--endpoints must not be empty/,
    "start --endpoints=,": /a list of member addresses/,
    "start --credentials=": /--credentials must not be empty/,
    "start --endpoints=host": /must be HOST:PORT or a URL; received "host"/,
    "start --retry-delay=5": /must be a duration/,
    "start --cert=client.crt": /--cert requires --follow/,
    "start --credentials=a --discovery-srv=b": /cannot be used with --credentials/,
  })) {
    await assert.rejects(findNames(...line.split(" ")), message);
  }
});

test("an endpoint must not lead to the gateway itself", async () => {
  const check = (endpoint: string, address: string): Promise<void> =>
    rejectLoops([parseUpstream(endpoint)], { address, port: 23_790, family: "" });

  await assert.rejects(check("localhost:23790", "127.0.0.1"), /own address/);
  await assert.rejects(check("127.0.0.2:23790", "::"), /own address/);
  await check("127.0.0.2:23790", "127.0.0.1");
  await check("127.0.0.1:2379", "127.0.0.1");
});

test("a discovered endpoint needs a certificate for the domain, unless discovery is insecure", async (t) => {
  const pair = makeCertificate(["cluster.test"], Date.now());
  const caFile = join(tempDir(), "ca.crt");
  writeFileSync(caFile, pair.cert);
  const member = createTlsServer(pair, (socket) => socket.on("error", () => {}).resume()).listen(
    0,
    "127.0.0.1",
  );
  t.after(() => member.close());
  await once(member, "listening");

  const { port } = member.address() as AddressInfo;
  const discover = async (...flags: readonly string[]): Promise<readonly string[]> => {
    const settings = parseGatewayLine(["start", `--trusted-ca-file=${caFile}`, ...flags]);
    const found = await findUpstreams(settings, async () => [
      { name: "127.0.0.1", port, priority: 7, weight: 0 },
    ]);
    return found.map(({ url, priority }) => `${url.protocol}${priority}`);
  };

  assert.deepEqual(await discover("--discovery-srv=cluster.test"), ["https:7"]);
  await assert.rejects(discover("--discovery-srv=other.test"), /no usable endpoint/);
  assert.deepEqual(await discover("--discovery-srv=other.test", "--endpoints=a:1"), ["http:0"]);
  assert.deepEqual(await discover("--discovery-srv=other.test", "--insecure-discovery"), [
    "https:7",
    "http:7",
  ]);
});

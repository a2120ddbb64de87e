// S3 behind a proxy. The proxy forwards everything to servers on loopback, and resolves no name.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { connect } from "node:net";
import { test } from "node:test";
import { createAgent } from "../../../src/backup/destination/s3Agent.ts";
import { proxyFor } from "../../../src/net/proxyRules.ts";
import { CertificateFolder, hasOpenssl, noOpensslReason } from "../../support/certificates.ts";
import { listen, listing, reply, ScriptedS3 } from "./scriptedS3.ts";

const s3 = await ScriptedS3.start();
const proxy = http.createServer(s3.serve);
const proxyAddress = `127.0.0.1:${await listen(proxy)}`;

test("NO_PROXY matches domains, addresses, networks and ports, and loopback is direct", () => {
  const isDirect = (url: string, exceptions: string): boolean =>
    proxyFor(new URL(url), { http: "proxy:1", https: "proxy:2", exceptions }) === undefined;

  for (const { url, direct, proxied } of [
    { url: "https://b.s3.test", direct: "other, S3.test", proxied: "3.test,," },
    { url: "https://b.s3.test", direct: "*.s3.test", proxied: ".b.s3.test" },
    { url: "https://s3.test", direct: "s3.test:443", proxied: "s3.test:80" },
    {
      url: "http://10.1.2.3:9000",
      direct: "10.0.0.0/8",
      proxied: "10.0.0.0/16,10.0.0.0/99,2.3,::/0",
    },
    { url: "http://[fd00::1]", direct: "fd00::/8", proxied: "[fd00::1]:81" },
    { url: "http://[fd00::1]", direct: "[fd00::1]:80", proxied: "fd00::2" },
    { url: "http://s3.test", direct: "*", proxied: "" },
  ]) {
    assert.equal(isDirect(url, direct), true, direct);
    assert.equal(isDirect(url, proxied), false, direct);
  }

  for (const host of ["localhost", "127.0.0.2", "[::1]"]) assert.ok(isDirect(`http://${host}`, ""));

  const socks = { http: "socks5://user:secret@proxy", https: undefined, exceptions: "" };
  assert.throws(() => proxyFor(new URL("http://s3.test"), socks), /: HTTP_PROXY must be a URL/);
});

test("HTTP requests go to the proxy, with its password and in either addressing style", async () => {
  for (const [style, expected] of [
    [undefined, "http://s3.test:9000/backups/a"],
    ["virtual", "http://backups.s3.test:9000/a"],
  ]) {
    const variables = {
      AWS_ENDPOINT_URL: "http://s3.test:9000",
      HTTP_PROXY: `http://user:p%40ss@${proxyAddress}`,
      QUORLET_S3_ADDRESSING_STYLE: style,
    };
    const closing = reply(200, "<ListBucketResult></ListBucketResult>", { connection: "close" });
    const destination = await s3.open([closing, reply(200), reply(200)], { variables });
    const bytes = Buffer.alloc(100_000, "é");

    // On a new connection, and on a reused one.
    for (const _ of [1, 2]) {
      assert.ok(await destination.create("a", [bytes]));
      const request = s3.requests.at(-1);
      assert.equal(request?.url?.split("?")[0], expected);
      assert.equal(request?.headers["proxy-authorization"], `Basic ${btoa("user:p@ss")}`);
      assert.ok(request?.body.equals(bytes));
    }

    const rejected = s3.open([reply(407)], { variables });
    await assert.rejects(rejected, /through the proxy http:\/\/127[.\d:]+ responded with 407/);
  }
});

const skip = !hasOpenssl() && noOpensslReason;

/** Makes a proxy tunnel to a port on loopback. @returns the targets that clients have requested. */
function tunnelTo(port: number, server: http.Server): unknown[] {
  const tunnels: unknown[] = [];
  server.on("connect", ({ url }, socket) => {
    tunnels.push(url);
    const target = connect(port, "127.0.0.1").unref();
    for (const end of [socket, target]) end.on("error", () => {});
    socket.write("HTTP/1.1 200 OK\r\n\r\n");
    socket.pipe(target).pipe(socket);
  });
  return tunnels;
}

function createTlsServer(certificates: CertificateFolder, name: string, hosts: string) {
  const { cert, key } = certificates.issue(name, { extensions: `subjectAltName=${hosts}` });
  return https.createServer({ cert: readFileSync(cert), key: readFileSync(key) }, s3.serve);
}

for (const scheme of ["http", "https"]) {
  test(`requests share one tunnel of an ${scheme} proxy, and trust AWS_CA_BUNDLE`, {
    skip,
  }, async () => {
    using certificates = new CertificateFolder();
    const hosts = "DNS:s3.test,IP:192.0.2.1,IP:2001:db8::1,IP:127.0.0.1,DNS:localhost";
    const port = await listen(createTlsServer(certificates, "s3", hosts));
    const server =
      scheme === "https"
        ? createTlsServer(certificates, "proxy", "IP:127.0.0.1")
        : http.createServer();
    const tunnels = tunnelTo(port, server);
    const https_proxy = `${scheme}://127.0.0.1:${await listen(server)}`;
    const open = (host: string, AWS_CA_BUNDLE = certificates.ca.cert) =>
      s3.open([listing(), reply(200), reply(200)], {
        variables: { AWS_ENDPOINT_URL: `https://${host}`, https_proxy, AWS_CA_BUNDLE },
      });

    for (const host of ["s3.test", "192.0.2.1:9000", "[2001:db8::1]"]) {
      const destination = await open(host);
      for (const name of ["a", "b"]) assert.ok(await destination.create(name, [Buffer.from("x")]));
    }
    assert.deepEqual(tunnels, ["s3.test:443", "192.0.2.1:9000", "[2001:db8::1]:443"]);

    await assert.rejects(open("s3.test", ""), { kind: "configuration", message: /AWS_CA_BUNDLE/ });
    await assert.rejects(open("192.0.2.2"), /does not match certificate/);
  });
}

test("a request gets a proxy's socket only after the TLS handshake", { skip }, async () => {
  using certificates = new CertificateFolder();
  const server = createTlsServer(certificates, "both", "DNS:s3.test,IP:127.0.0.1");
  const port = await listen(server);
  tunnelTo(port, server);
  const proxy = new URL(`https://127.0.0.1:${port}`);
  const ca = readFileSync(certificates.ca.cert, "utf8");

  for (const url of [new URL("http://s3.test"), new URL("https://s3.test")]) {
    const agent = createAgent(url, { proxy, ca, handshakeTimeoutMs: 60_000 });
    const request = (url.protocol === "http:" ? http : https).get(url, { agent });
    const [socket] = await once(request, "socket");
    assert.equal(socket.authorized, true);

    await once(request, "response");
    agent.destroy();
  }
});

test("a tunnel whose handshake gets no response is closed", async () => {
  const server = http.createServer();
  const proxy = new URL(`http://127.0.0.1:${await listen(server)}`);
  const url = new URL("https://s3.test");
  const agent = createAgent(url, { proxy, ca: undefined, handshakeTimeoutMs: 1 });
  const failed = once(https.get(url, { agent }), "error");

  const [, socket] = await once(server, "connect");
  socket.write("HTTP/1.1 200 OK\r\n\r\n");
  await once(socket.ref().resume(), "end");
  socket.destroy();
  await failed;
});

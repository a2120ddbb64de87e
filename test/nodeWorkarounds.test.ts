// Each test shows a behaviour of Node that the named file works around. When one fails with a new
// release, delete the test, and delete the workaround once no supported release needs it.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { closeSync, openSync, writeFileSync, writeSync } from "node:fs";
import http from "node:http";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import tls from "node:tls";
import { Worker } from "node:worker_threads";
import { tempDir } from "../bench/harness/tempDir.ts";
import { checkNodeVersion } from "../src/base/nodeVersion.ts";
import { issueCertificate, yearMs } from "../src/pki/issue.ts";

/** Runs in a temporary directory, in case a crash writes a core file. */
function runNode(flags: readonly string[], program: string) {
  const options = { cwd: tempDir(), encoding: "utf8" } as const;
  return spawnSync(process.execPath, [...flags, "-e", program], options);
}

async function listen(t: TestContext, server: Server): Promise<number> {
  t.after(() => server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return (server.address() as AddressInfo).port;
}

async function connectTo(t: TestContext, server: Server): Promise<Socket> {
  const socket = connect(await listen(t, server), "127.0.0.1");
  t.after(() => socket.destroy());
  await once(socket, "connect");
  return socket;
}

test("base/fastApiCalls.ts: V8 aborts if a collection in a fast API call deoptimizes the caller", () => {
  // The optimized code depends on the shape of an object, which then becomes garbage. Only the
  // call allocates after that, when it joins the two parts of its text.
  const program = `
    const { canParse } = URL;
    const texts = Array.from({ length: 200 }, () => "é".repeat(2 ** 20) + "x");
    function caller(text, object) {
      return [canParse(text), object?.field];
    }
    let object = Object.create({});
    object.field = 1;

    %PrepareFunctionForOptimization(caller);
    %PrepareFunctionForOptimization(canParse);
    for (let i = 0; i < 200; i++) {
      caller("a text that is joined " + i, object);
      caller("a text that is joined " + i);
    }
    %OptimizeFunctionOnNextCall(caller);
    caller("a", object);

    object = undefined;
    while (%ActiveTierIsTurbofan(caller) && texts.length > 0) caller(texts.pop());`;
  const flags = [
    "--allow-natives-syntax",
    "--gc-global",
    "--no-incremental-marking",
    "--no-maglev",
    "--retain-maps-for-n-gc=0",
    "--single-threaded",
  ];

  const { stdout, stderr } = runNode(flags, program);
  assert.match(stdout + stderr, /Lazy deopt after a fast API call/);
  assert.equal(runNode([...flags, "--no-turbo-fast-api-calls"], program).status, 0);
});

test("telemetry/logWriter.ts: reading a closed port crashes the process", () => {
  const program = `
    const { port1 } = new MessageChannel();
    port1.on("close", () => require("node:worker_threads").receiveMessageOnPort(port1));
    port1.close();`;
  assert.equal(runNode([], program).signal, "SIGSEGV");
});

test("cli/io/hangup.ts: a signal that the parent has set to be ignored ends the process", () => {
  const script = `trap "" HUP; exec "$0" -e 'process.kill(process.pid, "SIGHUP")'`;
  assert.equal(spawnSync("sh", ["-c", script, process.execPath]).signal, "SIGHUP");
});

test("base/fileError.ts: the error of a write does not name the file", () => {
  const file = join(tempDir(), "readOnly");
  writeFileSync(file, "");
  const fd = openSync(file, "r");

  assert.throws(() => writeSync(fd, "text"), { message: "EBADF: bad file descriptor, write" });
  closeSync(fd);
});

test("storage/syncDirectory.ts: a release whose recursive mkdir hides EROFS is supported", () => {
  // Node 26.15 no longer has the defect.
  assert.equal(checkNodeVersion({ node: "26.13.0" }), undefined);
});

test("net/unixSocket.ts: the error for a long socket path does not give the reason", async () => {
  const [error] = await once(createServer().listen(join(tempDir(), "s".repeat(200))), "error");
  assert.equal(error.code, "EINVAL");
});

test("cluster/threadPool.ts: a thread adds listeners to the streams of the process", () => {
  const program = `
    const before = process.stdout.listenerCount("unpipe");
    new (require("node:worker_threads").Worker)("", { eval: true });
    console.log(process.stdout.listenerCount("unpipe") - before);`;
  assert.equal(runNode([], program).stdout, "1\n");
});

test("cluster/memberThread.ts: a thread does not start with a flag of V8", () => {
  assert.throws(() => new Worker("", { eval: true, execArgv: ["--max-old-space-size=100"] }), {
    code: "ERR_WORKER_INVALID_EXEC_ARGV",
  });
});

test("base/workerFile.ts: a thread does not start in a deleted working directory", {
  skip: process.platform === "win32" && "Windows cannot delete a working directory",
}, () => {
  const program = `
    require("node:fs").rmdirSync(process.cwd());
    new (require("node:worker_threads").Worker)("", { eval: true, execArgv: [] });`;
  assert.match(runNode([], program).stderr, /ENOENT.*uv_cwd/);
});

test("net/hostNames.ts: a wildcard with one further label matches no host", () => {
  const { cert } = issueCertificate({ hosts: ["*.service"], validMs: yearMs });
  const certificate = new X509Certificate(cert);

  assert.equal(certificate.checkHost("a.service"), undefined);
  assert.ok(tls.checkServerIdentity("a.service", certificate.toLegacyObject()));
});

test("server/tls/certificatePolicy.ts: checking an address with a zone throws", () => {
  const { cert } = issueCertificate({ hosts: ["fe80::1"], validMs: yearMs });
  assert.throws(() => new X509Certificate(cert).checkIP("fe80::1%eth0"), TypeError);
});

test("server/tls/issuers.ts: a server ignores allowPartialTrustChain", async (t) => {
  const root = issueCertificate({ commonName: "root", isCa: true, validMs: yearMs });
  const ca = issueCertificate({ commonName: "ca", isCa: true, issuer: root, validMs: yearMs });
  const pair = issueCertificate({ hosts: ["127.0.0.1"], issuer: ca, validMs: yearMs });
  const options = { ...pair, ca: ca.cert, allowPartialTrustChain: true };
  const server = tls.createServer({ ...options, requestCert: true, rejectUnauthorized: false });

  const client = tls.connect(await listen(t, server), "127.0.0.1", options);
  t.after(() => client.destroy());
  const [[accepted]] = await Promise.all([
    once(server, "secureConnection"),
    once(client, "secureConnect"),
  ]);
  t.after(() => accepted.destroy());

  assert.equal(client.authorized, true);
  assert.equal(accepted.authorizationError, "UNABLE_TO_GET_ISSUER_CERT");
});

test("gateway/gateway.ts, server/faultProxy: a socket that is shutting down cannot be reset", () => {
  // The handle of that socket is never closed, so the program must exit explicitly.
  const program = `
    const net = require("node:net");
    const server = net.createServer().listen(0, "127.0.0.1", () => {
      const socket = net.connect(server.address().port, "127.0.0.1", () => {
        socket.end();
        process.nextTick(() => socket.resetAndDestroy());
      });
      socket.on("error", ({ code }) => console.log(code));
      socket.on("error", () => process.exit());
      socket.on("close", () => process.exit());
    });`;
  assert.equal(runNode([], program).stdout, "EINVAL\n");
});

test("server/http/http1.ts: a connection with an unsent response counts as idle", async (t) => {
  const server = http.createServer();
  const client = await connectTo(t, server);
  client.on("error", () => {});
  client.write("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
  const [{ socket }, response] = await once(server, "request");
  await new Promise(setImmediate);

  response.end(Buffer.alloc(64 << 20));
  assert.ok(socket.writableLength > 0);
  server.closeIdleConnections();
  assert.equal(socket.destroyed, true);
});

test("server/http/http1.ts: the body of an upgraded request is not passed on as bytes", async (t) => {
  const server = http.createServer();
  const client = await connectTo(t, server);
  const headers = "Host: a\r\nConnection: Upgrade\r\nUpgrade: h2c\r\nContent-Length: 4";
  client.end(`POST / HTTP/1.1\r\n${headers}\r\n\r\nbodyrest`);

  const [request, stream, head] = await once(server, "upgrade");
  t.after(() => stream.destroy());
  assert.equal(await text(request), "body");
  assert.equal(`${head}${await text(stream)}`, "rest");
});

test("server/http/http1.ts: the writes of one tick are joined into one chunk", async (t) => {
  const server = http.createServer((_, response) => {
    response.write("a");
    response.write("b");
    process.nextTick(() => response.end());
  });
  const client = await connectTo(t, server);
  client.write("GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");

  assert.match(await text(client), /\r\n2\r\nab\r\n/);
});

test("backup/destination/s3Agent.ts: a request fails if its socket has unread bytes", {
  skip: /^v26\.1[34]\./.test(process.version) && "needs Node 26.15",
}, async (t) => {
  const server = createServer((socket) => socket.on("error", () => {}).end("unread"));
  const socket = await connectTo(t, server);
  await once(socket, "readable");

  const [error] = await once(http.get({ createConnection: () => socket }), "error");
  assert.equal(error.code, "ECONNRESET");
});

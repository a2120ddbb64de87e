// The gRPC transport and the command line's retries, against a scripted HTTP/2 server.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { ClusterConnection } from "../../../src/admin/connection/clusterConnection.ts";
import {
  errCanceled,
  errNoLeader,
  errServiceNotServed,
  errTimeout,
} from "../../../src/base/errors.ts";
import { errReconnected, isTransient } from "../../../src/client/connection/retry.ts";
import type { SocketChannel } from "../../../src/client/connection/socketChannel.ts";

const put = "/etcdserverpb.KV/Put";
const range = "/etcdserverpb.KV/Range";
const message = Uint8Array.of(1, 2, 3);

type Script = (stream: ServerHttp2Stream) => void;

const echo: Script = (stream) => {
  stream.respond({}, { waitForTrailers: true });
  stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": 0 })).pipe(stream);
};

const failWith =
  ({ code, message }: typeof errNoLeader): Script =>
  (stream) =>
    stream.respond({ "grpc-status": code, "grpc-message": message }, { endStream: true });

/** The server runs one script for each put or range, and repeats the last one. */
async function serve(t: TestContext, scripts: readonly Script[], commandTimeoutMs = 30_000) {
  let requests = 0;
  const tokens: unknown[] = [];
  const server = createServer().listen(0, "127.0.0.1");
  server.on("stream", (stream: ServerHttp2Stream, { ":path": path = "", token }) => {
    stream.on("error", () => {});
    if (path === range) tokens.push(token);
    if (path === put || path === range) scripts[Math.min(requests++, scripts.length - 1)]?.(stream);
    else failWith(errServiceNotServed(path))(stream);
  });
  await once(server, "listening");

  const cluster = new ClusterConnection({
    endpoints: [`127.0.0.1:${(server.address() as AddressInfo).port}`],
    isSecure: false,
    tls: {},
    idleTimeoutMs: 30_000,
    credentials: undefined,
    token: "",
    dialTimeoutMs: 30_000,
    commandTimeoutMs,
    hasDetailedErrors: true,
  });
  t.after(() => {
    cluster.close();
    server.close();
  });

  return { cluster, tokens, requests: () => requests };
}

test("a stream opened before the connection sends a copy of its message", async (t) => {
  const { cluster } = await serve(t, [echo]);

  const received = await new Promise((onMessage, onEnd) => {
    const reused = message.slice();
    cluster.channel.stream(range, { onMessage, onEnd }).send(reused);
    reused.fill(0);
  });

  assert.deepEqual(received, message);
});

test("an empty token is left out, since etcd would log it as an invalid one", async (t) => {
  const { cluster, tokens } = await serve(t, [echo]);
  const channel = cluster.channel as SocketChannel;

  for (const token of ["first", "", "second"]) {
    channel.header("token", token);
    await channel.unary(range, message);
  }

  assert.deepEqual(tokens, ["first", undefined, "second"]);
});

test("GOAWAY ends a stream, and a write in progress still completes", async (t) => {
  const drain: Script = (stream) => {
    stream.session?.goaway();
    echo(stream);
  };
  const { cluster } = await serve(t, [() => {}, drain]);
  const ended = new Promise((onEnd) => cluster.channel.stream(range, { onMessage() {}, onEnd }));

  assert.deepEqual(await cluster.call(put, message), message);
  assert.equal(await ended, errReconnected);
});

test("a stream that the server cancels ends with a temporary error", async (t) => {
  const { cluster } = await serve(t, [failWith(errCanceled)]);
  const ended = new Promise((onEnd) => cluster.channel.stream(range, { onMessage() {}, onEnd }));

  assert.equal(isTransient(await ended), true);
});

test("the command line retries a read, but not a write that may have been applied", async (t) => {
  const disconnect: Script = (stream) => stream.session?.destroy();
  for (const fail of [failWith(errTimeout), disconnect]) {
    const { cluster, requests } = await serve(t, [fail, fail, echo]);

    await assert.rejects(cluster.call(put, message), { code: errTimeout.code });
    assert.equal(requests(), 1);
    assert.deepEqual(await cluster.call(range, message), message);
  }
});

test("the command line's timeout error names the last failure", async (t) => {
  const { cluster } = await serve(t, [failWith(errNoLeader)], 500);
  await cluster.connect();
  await assert.rejects(cluster.call(put, message), { message: errNoLeader.message });
  await assert.rejects(cluster.call(range, message), /within 500ms: etcdserver: no leader/);
});

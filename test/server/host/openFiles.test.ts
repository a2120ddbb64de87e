// The division of file descriptors, and the limits that the listeners derive from it.
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { type TestContext, test } from "node:test";
import { StartError } from "../../../src/base/startError.ts";
import {
  checkOpenFiles,
  divideFiles,
  FileBudget,
  releaseFiles,
  reserveFiles,
} from "../../../src/server/host/openFiles.ts";
import { isPermanent } from "../../../src/server/host/permanent.ts";
import { openHttpFrontend } from "../../../src/server/listener/httpFrontend.ts";
import { Listener, type ListenerOptions } from "../../../src/server/listener/listener.ts";
import { LogFault } from "../../../src/storage/wal/log.ts";

const all = { hasPeerPort: true, hasMetricsPort: true };
const none = { hasPeerPort: false, hasMetricsPort: false };
const host = "127.0.0.1";

async function openListener(t: TestContext, options: ListenerOptions) {
  const listener = new Listener(options);
  t.after(() => listener.close({ graceMs: 0 }));
  const clients = await listener.listen({ host, port: 0 });
  const metrics = await listener.listen({ host, port: 0 }, { serves: "metrics" });

  const methods = { unary: new Map(), stream: new Map() };
  const http = openHttpFrontend({
    methods,
    pages: new Map([["/health", (_request, reply) => reply.respond(200, [], "healthy")]]),
    onInternalError: assert.ifError,
  });
  listener.serve(methods, http);
  return { clients: clients.port, metrics: metrics.port };
}

async function open(t: TestContext, port: number): Promise<Socket> {
  const socket = connect(port, host).on("error", () => {});
  t.after(() => socket.destroy());
  await once(socket, "connect");
  return socket.resume();
}

/** Leaves the connection open. */
async function isServed(t: TestContext, port: number): Promise<boolean> {
  const socket = await open(t, port);
  socket.write("GET /health HTTP/1.1\r\nhost: localhost\r\n\r\n");
  return new Promise((resolve) => {
    socket.once("data", (data) => resolve(data.includes("200 OK")));
    socket.once("close", () => resolve(false));
  });
}

test("the shares never exceed the limit, and every listener has one", () => {
  assert.deepEqual(divideFiles(1_024, 1, all), { peers: 64, metrics: 16, clients: 840 });
  assert.deepEqual(divideFiles(1_024, 3, none), { peers: 0, metrics: 0, clients: 828 });
  assert.deepEqual(divideFiles(Infinity, 1, all), { peers: 256, metrics: 64, clients: Infinity });

  for (let filesMax = 64; filesMax < 20_000; filesMax += 7) {
    const { peers, metrics, clients } = divideFiles(filesMax, 1, all);
    assert.ok(peers > 0 && metrics > 0 && clients > 0, `${filesMax}`);
    assert.ok(peers + metrics + clients + 32 < filesMax, `${filesMax}`);
  }

  checkOpenFiles(3, 52);
  assert.throws(() => checkOpenFiles(3, 51), StartError);
});

test("members share the descriptors for clients, and one that exits returns its own", () => {
  const first = reserveFiles(1_024);
  const second = reserveFiles(1_024);
  const a = new FileBudget(first, none);
  const b = new FileBudget(second, none);
  const takeAll = (budget: FileBudget): number => {
    let taken = 0;
    while (budget.take()) taken++;
    return taken;
  };

  assert.equal(takeAll(a), divideFiles(1_024, 2, none).clients);
  assert.equal(takeAll(b), 0);

  a.give();
  assert.equal(takeAll(b), 1);

  releaseFiles(first);
  assert.equal(takeAll(b), divideFiles(1_024, 1, none).clients - 1);
  releaseFiles(second);
});

test("a client is rejected while the clients of another member use all descriptors", async (t) => {
  const counters = [reserveFiles(46), reserveFiles(46)];
  t.after(() => counters.map(releaseFiles));
  const [a, b] = await Promise.all(
    counters.map((each) => openListener(t, { files: new FileBudget(each, none) })),
  );
  assert.ok(a && b);

  assert.ok(await isServed(t, a.clients));
  assert.ok(await isServed(t, a.clients));
  assert.equal(await isServed(t, b.clients), false);
  assert.ok(await isServed(t, b.metrics));
});

test("the metrics port serves /health while it and the client port are full", async (t) => {
  const ports = await openListener(t, { connectionsMax: 2, metricsConnectionsMax: 2 });
  const oldest = await open(t, ports.metrics);
  const replaced = once(oldest, "close");
  await open(t, ports.metrics);

  for (const isAccepted of [true, true, false]) {
    assert.equal(await isServed(t, ports.clients), isAccepted);
  }

  assert.ok(await isServed(t, ports.metrics));
  await replaced;
});

test("a member restarts after it ran out of descriptors, but not after an I/O error", () => {
  const fault = (code: string): LogFault =>
    new LogFault({ kind: "io", file: "a", code }, { cause: Object.assign(new Error(), { code }) });

  assert.equal(isPermanent(fault("EMFILE"), "run"), false);
  assert.equal(isPermanent(fault("EIO"), "run"), true);
});

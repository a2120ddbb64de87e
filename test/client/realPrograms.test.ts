// The helpers with other libraries, proxies, large values, slow links and many instances.
import assert from "node:assert/strict";
import { getEventListeners, once } from "node:events";
import { createServer as createHttp1Server } from "node:http";
import {
  createServer as createHttp2Server,
  type OutgoingHttpHeaders,
  type ServerHttp2Stream,
} from "node:http2";
import type { AddressInfo, Server } from "node:net";
import { after, before, type TestContext, test } from "node:test";
import { errNoLeader, errResponseTooLarge } from "../../src/base/errors.ts";
import { CallError, deadlineExceeded } from "../../src/client/callError.ts";
import type { KeyStore } from "../../src/client/concurrency/keyStore.ts";
import type { Channel } from "../../src/client/connection/channel.ts";
import type { WaitOptions } from "../../src/client/connection/retry.ts";
import { isPermanent } from "../../src/client/helpers/backgroundTask.ts";
import { CleanupTimeout } from "../../src/client/helpers/cleanupTimeout.ts";
import { type PageOptions, readRangePages } from "../../src/client/kv/pages.ts";
import { realTime } from "../../src/client/platform.ts";
import { Client, Cluster, connect, EtcdError, json, op, StatusCode } from "../../src/quorlet.ts";
import { turnsUntil } from "../support/turns.ts";

let cluster: Cluster;
let client: Client;

before(async () => {
  cluster = await Cluster.start({ members: 1 });
  client = cluster.client();
});
after(() => cluster.close());

/** @returns a function that moves the client's clock without running its timers. */
function mockClock(t: TestContext): (ms: number) => void {
  const { nowMs } = realTime;
  let offsetMs = 0;
  t.mock.method(realTime, "nowMs", () => nowMs() + offsetMs);
  return (ms) => {
    offsetMs += ms;
  };
}

/** A client whose requests fail with the error that `faultOf` returns. */
function clientWith(faultOf: (path: string) => EtcdError | undefined) {
  const inner = cluster.connect();
  const interruptions = new Set<() => void>();
  const channel: Channel = {
    closed: false,
    unary: (path, ...rest) => {
      const error = faultOf(path);
      return error ? Promise.reject(error) : inner.unary(path, ...rest);
    },
    stream: (path, reader, options) => {
      const stream = inner.stream(path, reader, options);
      const end = (error = errNoLeader): void => {
        stream.cancel();
        queueMicrotask(() => reader.onEnd(error));
      };
      const error = faultOf(path);
      if (error) end(error);
      else interruptions.add(end);
      return stream;
    },
    close: () => inner.close(),
  };
  const interrupt = (): void => {
    for (const end of interruptions) end();
  };
  return Object.assign(new Client(channel), { interrupt });
}

test("a leader loop reports a loss at once, and survives an unfamiliar abort error", async () => {
  const errors: string[] = [];
  const finish = new AbortController();
  let terms = 0;
  const run = async ({ signal }: { signal: AbortSignal }): Promise<void> => {
    await once(++terms === 1 ? finish.signal : signal, "abort");
    throw new Error("canceled");
  };
  const onError = ({ message }: Error): void => void errors.push(message);

  const loop = client.election("loss").lead("", run, { onError });
  await turnsUntil(() => loop.isLeader, "the first term");

  await client.delete({ prefix: "loss/" });
  await turnsUntil(() => errors.length > 0, "the report");

  finish.abort();
  await turnsUntil(() => terms === 2, "the second term");
  await loop.close();
  await loop.done;

  assert.match(errors.join(), /^key "loss\/\w+" was deleted,canceled,canceled$/);
});

test("leaders, locks and registrations consult the clock before any timer runs", async (t) => {
  using own = cluster.client();
  const options = { ttl: 3_600 };
  const loop = own.election("clock").lead("", ({ signal }) => once(signal, "abort"), options);
  const lock = await own.lock("clock-lock", options);
  const registration = await own.register("clock-key", "", options);
  await turnsUntil(() => loop.isLeader, "the first term");

  mockClock(t)(3_600_000);
  assert.deepEqual(
    {
      isLeader: loop.isLeader,
      isLockHeld: !lock.lost.aborted,
      isRegistered: registration.isRegistered,
    },
    { isLeader: false, isLockHeld: false, isRegistered: false },
  );
});

test("pages adapt to the limit of responses and to a slow link", async (t) => {
  await client
    .txn()
    .then(...Array.from({ length: 120 }, (_, i) => op.put(`pages/${i}`, new Uint8Array(10_000))))
    .commit();
  const advance = mockClock(t);

  async function sizesWith(onPage: (size: number) => void, options: PageOptions = {}) {
    const getAll: KeyStore["getAll"] = async (range, request) => {
      const page = await client.getAll(range, request);
      onPage(page.pairs.length);
      return page;
    };
    const sizes: number[] = [];
    for await (const { pairs } of readRangePages({ getAll }, { prefix: "pages/" }, options)) {
      sizes.push(pairs.length);
    }
    assert.equal(
      sizes.reduce((a, b) => a + b),
      120,
    );
    return sizes;
  }

  const limited = (size: number): void => {
    if (size > 50) throw errResponseTooLarge(size, 50);
  };
  assert.equal((await sizesWith(limited))[0], 10);
  assert.deepEqual(await sizesWith(limited, { size: 50 }), [50, 50, 20]);

  let timeouts = 0;
  const slow = (size: number): void => {
    advance(size * 1_000);
    if (size > 30 && ++timeouts) throw deadlineExceeded();
  };
  const largestPage = Math.max(...(await sizesWith(slow)));
  assert.deepEqual({ largestPage, timeouts }, { largestPage: 10, timeouts: 1 });
});

test("a view is disconnected and reports errors while its reload fails", async () => {
  let readsLeft = Infinity;
  using own = clientWith((path) =>
    path.endsWith("/Range") && readsLeft-- <= 0 ? errNoLeader : undefined,
  );
  const errors: Error[] = [];
  await using view = await own.view("reload/", { onError: (error) => errors.push(error) });

  readsLeft = 0;
  own.interrupt();
  await turnsUntil(() => !view.isConnected, "the first outage");

  await client.put("reload/a", "1");
  await client.compact((await client.put("other", "")).header.revision);
  // The view learns of the compaction, and then cannot read its keys.
  readsLeft = 1;
  await turnsUntil(() => readsLeft < -1, "the reload fails");
  assert.deepEqual(
    { isConnected: view.isConnected, hasErrors: errors.length > 0 },
    { isConnected: false, hasErrors: true },
  );

  readsLeft = Infinity;
  assert.equal(await view.waitUntil(() => view.get("a")), "1");
});

test("a view has key order and revisions, and waits for a condition", async () => {
  await using view = await client.view("order/", { codec: json<number>() });
  const sawTwo = view.waitUntil(({ size }) => size === 2);

  // In UTF-16, the last two keys have the opposite order.
  const keys = ["a", "b", "\uffff", "😀"];
  for (const key of keys.toReversed()) await client.put(`order/${key}`, "1");
  const { revision } = (await client.put("order/a", "1")).header;
  await view.waitFor((await client.put("order/a", "invalid")).header.revision);

  assert.deepEqual([...view.keys()], keys);
  assert.equal(await sawTwo, true);
  assert.equal(view.revisionOf("a"), revision);
  assert.equal(view.revisionOf("absent"), undefined);

  await assert.rejects(
    view.waitUntil(async () => false),
    /must be synchronous/,
  );

  const failing = view.waitUntil(() => view.has("c") && assert.fail("from the condition"));
  await Promise.all([assert.rejects(failing, /from the condition/), client.put("order/c", "1")]);
  assert.ok(view.isConnected);
});

async function connectTo(t: TestContext, server: Server): Promise<Client> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  const proxied = connect(`127.0.0.1:${(server.address() as AddressInfo).port}`);
  t.after(() => {
    proxied.close();
    server.close();
  });
  return proxied;
}

test("a response from a proxy is a temporary error that names the HTTP status", async (t) => {
  let headers: OutgoingHttpHeaders = {};
  const http2 = createHttp2Server().on("stream", (stream: ServerHttp2Stream) => {
    stream.on("error", () => {}).respond(headers, { endStream: true });
  });
  const proxied = await connectTo(t, http2);
  const responses: { response: OutgoingHttpHeaders; status: string; maybeApplied: boolean }[] = [
    { response: { ":status": 404 }, status: "404", maybeApplied: false },
    { response: { ":status": 403 }, status: "403", maybeApplied: false },
    { response: { ":status": 408 }, status: "408", maybeApplied: true },
    { response: { ":status": 500 }, status: "500", maybeApplied: true },
    { response: { "content-type": "text/html" }, status: "200 with text/html", maybeApplied: true },
    { response: { "grpc-status": 12 }, status: "200 with gRPC status 12", maybeApplied: true },
  ];

  for (const { response, status, maybeApplied } of responses) {
    headers = response;
    const error = await proxied.put("k", "").catch((error: unknown) => error);
    assert.ok(error instanceof CallError && !isPermanent(error));
    assert.equal(error.message, `HTTP status ${status}`);
    assert.equal(error.reason, "unavailable");
    assert.equal(error.maybeApplied, maybeApplied);
  }

  // A missing route for one of Quorlet's own services is not waited for.
  headers = { ":status": 404 };
  assert.equal(await proxied.historyId({ retryForMs: 3_600_000 }), undefined);

  const http1 = createHttp1Server((_, response) => response.writeHead(404).end());
  await assert.rejects((await connectTo(t, http1)).get("k"), /HTTP status 404 from a server/);
});

test("keep-alives continue after their stream was rejected", async () => {
  let opens = 0;
  const noRoute = new EtcdError(StatusCode.unimplemented, "HTTP status 404");
  using own = clientWith((path) =>
    path.endsWith("KeepAlive") && ++opens === 1 ? noRoute : undefined,
  );

  // The first keep-alive of an adopted lease is sent at once.
  await own.keepLease((await client.lease({ ttl: 3_600 })).id);
  await turnsUntil(() => opens === 2, "the stream is opened again");
});

test("many helpers share one listener of a signal, and one report of an outage", async (t) => {
  t.mock.method(realTime, "nowMs", () => 0);
  let failures = 0;
  using own = clientWith(() => (++failures ? errNoLeader : undefined));
  const stop = new AbortController();
  let reports = 0;
  const options = { signal: stop.signal, onError: () => reports++ };

  const loops = Array.from({ length: 50 }, () => own.election("many").lead("", () => {}, options));
  await turnsUntil(() => failures > 150, "each helper has retried");
  assert.deepEqual(
    { listeners: getEventListeners(stop.signal, "abort").length, reports },
    { listeners: 1, reports: 1 },
  );

  t.mock.method(realTime, "nowMs", () => 10_000);
  await turnsUntil(() => reports === 2, "the report is repeated");

  stop.abort();
  await Promise.all(loops.map(({ done }) => done));
  assert.deepEqual(getEventListeners(stop.signal, "abort"), []);
});

test("helpers that close in turn wait for an outage only once", async (t) => {
  t.mock.method(realTime, "nowMs", () => 0);
  const cleanup = new CleanupTimeout();
  const timeouts: unknown[] = [];
  const timeOut = ({ timeoutMs }: WaitOptions): Promise<never> => {
    timeouts.push(timeoutMs);
    return Promise.reject(deadlineExceeded());
  };

  await assert.rejects(cleanup.run(timeOut));
  await assert.rejects(cleanup.run(timeOut));
  t.mock.method(realTime, "nowMs", () => 5_000);
  await assert.rejects(cleanup.run(timeOut));

  assert.deepEqual(timeouts, [5_000, 250, 5_000]);
});

test("a transaction whose response is lost is not repeated, despite retryForMs", async () => {
  await using proxy = await cluster.proxy();
  await proxy.loseResponse();
  const modified = proxy.client({ retryForMs: 60_000 }).modify("once", (text = "") => `${text}+`);
  await assert.rejects(modified, { maybeApplied: true });
  assert.equal((await client.get("once"))?.text(), "+");
});

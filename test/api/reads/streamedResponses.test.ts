// Responses whose rows are read again while the client receives them.
import assert from "node:assert/strict";
import { connect } from "node:http2";
import { type TestContext, test } from "node:test";
import type { UnaryCall } from "../../../src/api/call.ts";
import { type EtcdError, errTimeout, StatusCode } from "../../../src/base/errors.ts";
import { defaultTiming } from "../../../src/member/events.ts";
import { LongReads } from "../../../src/member/reads/longReads.ts";
import { DiskLimit } from "../../../src/member/space/diskLimit.ts";
import { IndexLimit } from "../../../src/member/space/indexLimit.ts";
import { compactionDelayMsMax } from "../../../src/member/store/historyTasks.ts";
import { quotaRequest, settingRequest } from "../../../src/protocol/proto/configCodec.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { GrpcStats } from "../../../src/server/grpc/stats.ts";
import { openHttpFrontend } from "../../../src/server/listener/httpFrontend.ts";
import { Listener } from "../../../src/server/listener/listener.ts";
import { CommandKind } from "../../../src/state/apply/command.ts";
import { defaultReadBounds } from "../../../src/state/read/readBounds.ts";
import { propose } from "../../member/support.ts";
import { grpcMessage } from "../../protocol/http2/rawPeer.ts";
import { turnsUntil } from "../../support/turns.ts";
import { type CallState, LocalServer, message } from "../localServer.ts";

const kv = "/etcdserverpb.KV";
const keyCount = 40;
const valueBytes = 100_000;
const freeBytes = 2 ** 40;
const delayTicks = compactionDelayMsMax / defaultTiming.tickMs;

async function filledServer(): Promise<LocalServer> {
  const readBounds = { ...defaultReadBounds, singleStepKeysMax: 10 };
  const memoryLimits = { keptResponseBytes: valueBytes };
  const server = new LocalServer({
    thresholds: { readBounds, memoryLimits },
    diskOf: () => ({
      id: 1,
      measure: (done) => done({ storeBytes: freeBytes, logBytes: freeBytes }),
    }),
  });
  for (let i = 0; i < keyCount; i++) {
    server.call("a", `${kv}/Put`, message(`k${i}`, "v".repeat(valueBytes)));
  }
  await server.settle(10);
  return server;
}

/** A client that receives one part for each call of `request`. */
function readerOf({ later }: CallState) {
  assert.ok(later, "the response is streamed");
  const reader = {
    bytes: 0,
    errors: [] as EtcdError[],
    later,
    request: (): void =>
      later.request({
        onPart: (part) => {
          reader.bytes += part.length;
        },
        onFailed: (error) => void reader.errors.push(error),
      }),
  };
  return reader;
}

for (const [method, request] of [
  ["Range", message("k", "l")],
  ["DeleteRange", message("k", "l", 1)],
] as const) {
  for (const hasBegun of [true, false]) {
    test(`a ${method} whose client ${hasBegun ? "pauses" : "reads nothing"} fails once it has delayed a compaction too long`, async () => {
      const server = await filledServer();
      const call = server.call("a", `${kv}/${method}`, request);
      await server.settle();
      const reader = readerOf(call);
      assert.equal(reader.later.hasEffect, method === "DeleteRange");

      if (hasBegun) reader.request();

      server.call("b", `${kv}/Put`, message("k9", ""));
      await server.settle(2 * delayTicks);
      assert.equal(reader.errors.length, 0, "a pause alone does not end it");

      const compaction = server.call("b", `${kv}/Compact`, message(keyCount + 2, 1));
      await server.settle(delayTicks - 1);
      assert.deepEqual(
        { compaction: compaction.result, errorCount: reader.errors.length },
        { compaction: "waiting", errorCount: 0 },
      );

      await server.settle(10);
      assert.equal(compaction.result, "ok");

      if (!hasBegun) reader.request();
      await server.settle();
      assert.deepEqual(reader.errors, [errTimeout]);
      assert.equal(reader.bytes > 0, hasBegun);
    });
  }
}

/** A member whose compaction has long been waiting for the reader. */
async function delayedCompaction() {
  const server = await filledServer();
  setQuota(server, "k", 1e9);
  await server.settle(10);

  const call = server.call("a", `${kv}/Range`, message("k", "l"));
  await server.settle();
  const reader = readerOf(call);
  const ends: (EtcdError | undefined)[] = [];
  reader.later.onEnd((error) => ends.push(error));
  reader.request();

  server.call("b", `${kv}/Put`, message("k9", ""));
  server.call("b", `${kv}/Compact`, message(keyCount + 2));
  await server.settle(3 * delayTicks);

  const { store } = server.cluster.leader().internals.applier;
  assert.deepEqual({ isHeld: store.isCompactionHeld, ends }, { isHeld: true, ends: [] });
  return { server, reader, store, ends };
}

test("a slow client receives its whole response if nothing waits for the compaction", async () => {
  const { server, reader, store, ends } = await delayedCompaction();

  for (let parts = 0; parts < keyCount && ends.length === 0; parts++) {
    reader.request();
    await server.settle(5);
  }
  reader.later.close();

  assert.deepEqual(
    { bytes: reader.bytes, ends, isCompacted: store.compactionSettled },
    { bytes: reader.later.length, ends: [undefined], isCompacted: true },
  );
});

const configure = (server: LocalServer, kind: CommandKind, body: Uint8Array): unknown =>
  propose(server.cluster.leader(), kind, body);

const setQuota = (server: LocalServer, prefix: string, bytesMax: number): unknown =>
  configure(
    server,
    CommandKind.quota,
    quotaRequest.encode(new Writer(), { prefix, bytesMax, keysMax: 0 }),
  );

const needs: Readonly<Record<string, (server: LocalServer, t: TestContext) => unknown>> = {
  "a defragmentation": (server) =>
    server.call("b", "/etcdserverpb.Maintenance/Defragment", message()),
  "a nearly full storage quota": (server) =>
    configure(
      server,
      CommandKind.setting,
      settingRequest.encode(new Writer(), { name: "storage-quota", text: "5MB" }),
    ),
  "a nearly full prefix": (server) => setQuota(server, "k", 5e6),
  "a new quota of a prefix": (server) => setQuota(server, "other", 1e9),
  "a full index": (_, t) => t.mock.getter(IndexLimit.prototype, "chargedBytes", () => Infinity),
  "a nearly full disk": (_, t) =>
    t.mock.getter(DiskLimit.prototype, "usedBytes", () => 0.8 * freeBytes),
};

for (const [need, cause] of Object.entries(needs)) {
  test(`${need} ends a response that delays a compaction`, async (t) => {
    const { server, store, ends } = await delayedCompaction();

    cause(server, t);
    await server.settle(10);

    assert.deepEqual(ends, [errTimeout]);
    assert.equal(store.compactionSettled, true);
  });
}

for (const protocol of ["gRPC", "JSON"]) {
  test(`a streamed response over ${protocol} is counted with the status of its end`, async (t) => {
    const server = await filledServer();
    const stats = new GrpcStats();
    const path = `${kv}/Range`;
    const onInternalError = assert.ifError;
    const calls: UnaryCall[] = [];
    const methods = {
      unary: new Map([[path, (call: UnaryCall) => void calls.push(call)]]),
      stream: new Map(),
    };

    const listener = new Listener({ onInternalError, stats });
    const { port } = await listener.listen({ host: "127.0.0.1", port: 0 });
    listener.serve(methods, openHttpFrontend({ methods, onInternalError, stats }));
    t.after(() => listener.close({ graceMs: 0 }));

    const session = connect(`http://127.0.0.1:${port}`).on("error", () => {});
    t.after(() => session.destroy());
    const isJson = protocol === "JSON";
    const headers = isJson
      ? { ":path": "/v3/kv/range" }
      : { ":path": path, "content-type": "application/grpc" };
    // The client never reads.
    const request = session.request({ ":method": "POST", ...headers }).on("error", () => {});
    request.end(isJson ? "{}" : grpcMessage(message()));
    await turnsUntil(() => calls.length > 0, "the request arrives");

    const read = server.call("a", path, message("k", "l"));
    await server.settle();
    calls[0]?.respondInParts([read.response ?? assert.fail()], read.later);

    server.call("b", `${kv}/Put`, message("k9", ""));
    server.call("b", `${kv}/Compact`, message(keyCount + 2, 1));
    await server.settle(2 * delayTicks);

    const { handled } = stats.of(path);
    assert.deepEqual(
      { ok: handled[StatusCode.ok], timedOut: handled[errTimeout.code] },
      { ok: 0, timedOut: 1 },
    );
  });
}

test("a read of few keys that turns out to be streamed starts again among the large reads", async (t) => {
  const server = await filledServer();
  const { mock } = t.mock.method(LongReads.prototype, "add");

  const call = server.call("a", `${kv}/Range`, message("k", "l"));
  await server.settle();
  const [first, second] = mock.calls;
  assert.equal(mock.callCount(), 2);
  assert.ok(first?.this !== second?.this && first?.arguments[0] === second?.arguments[0]);

  const reader = readerOf(call);
  for (let parts = 0; parts < keyCount && reader.bytes < reader.later.length; parts++) {
    reader.request();
    await server.settle(1);
  }
  assert.ok(reader.bytes > keyCount * valueBytes && reader.bytes === reader.later.length);
  const queues = new Set(mock.calls.map((each) => each.this));
  assert.equal(queues.size, 3, "the parts have a queue of their own");

  // Neither attempt still holds its revision.
  server.call("b", `${kv}/Put`, message("k9", ""));
  const compaction = server.call("b", `${kv}/Compact`, message(keyCount + 2, 1));
  await server.settle(10);
  assert.equal(compaction.result, "ok");
});

for (const isCancelled of [false, true]) {
  test(`the response to a write waits for memory until ${isCancelled ? "it is cancelled" : "there is some"}`, async () => {
    const server = await filledServer();
    const waiters: NonNullable<LocalServer["waiters"]> = [];
    server.waiters = waiters;

    const call = server.call("a", `${kv}/DeleteRange`, message("k", "l", 1));
    await server.settle();
    assert.deepEqual(
      { result: call.result, waiterCount: waiters.length },
      { result: "waiting", waiterCount: 1 },
    );

    server.waiters = undefined;
    if (isCancelled) {
      call.cancel();
    } else {
      waiters[0]?.onCapacity();
      assert.ok(readerOf(call).later.length > keyCount * valueBytes);
      call.later?.close();
    }

    const compaction = server.call("b", `${kv}/Compact`, message(keyCount + 2, 1));
    await server.settle(10);
    assert.equal(compaction.result, "ok");
  });
}

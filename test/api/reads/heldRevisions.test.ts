// A response that is read in steps holds exactly the history that it needs, and only until its call
// ends.
import assert from "node:assert/strict";
import { test } from "node:test";
import { SortOrder, SortTarget } from "../../../src/protocol/proto/kv.ts";
import { encode } from "../../../src/protocol/proto/message.ts";
import { type CallState, LocalServer, message } from "../localServer.ts";

const kv = "/etcdserverpb.KV";
const all = { key: "k", range_end: "l" };
const list = { request_range: all };
const clear = { request_delete_range: all };
const put = { request_put: { key: "k0" } };

const requests = [
  ["a range", "Range", all],
  [
    "a sorted range",
    "Range",
    { ...all, sort_order: SortOrder.descend, sort_target: SortTarget.mod },
  ],
  ["a range in the past", "Range", { ...all, revision: 10 }],
  ["a read-only txn", "Txn", { compare: [all], failure: [list, list] }],
  ["a deletion with prev_kv", "DeleteRange", { ...all, prev_kv: true }],
  ["a range before a write", "Txn", { success: [list, clear] }],
  ["a range between two writes", "Txn", { success: [put, list, { request_put: { key: "k9" } }] }],
] as const;

/** With `isStreamed`, the rows are read in small steps, and again when the client asks for them. */
function filledServer({ isStreamed }: { isStreamed: boolean }): LocalServer {
  const step = { keys: 1, rows: 1, bytes: 100 };
  const thresholds = {
    readBounds: { singleStepKeysMax: 1, singleStepBytesMax: 100, step },
    longDeletes: { keysMin: 2, keysPerStep: 100, batchRowsMax: 100 },
    memoryLimits: { keptResponseBytes: 100 },
    recentBytesMax: 0,
  };

  const server = new LocalServer(isStreamed ? { thresholds } : {});
  for (let i = 0; i < 12; i++) server.call("a", `${kv}/Put`, message(`k${i}`, `value ${i}`));
  server.cluster.tick(5);
  return server;
}

/** With `overwrites`, the rows that a read needs are deleted first. */
function compact(server: LocalServer, { overwrites }: { overwrites: boolean }): CallState {
  if (overwrites) server.call("b", `${kv}/DeleteRange`, message("k", "l"));
  server.cluster.settle();

  const { revision } = server.cluster.leader().service.state;
  const compaction = server.call("b", `${kv}/Compact`, message(revision, 1));
  server.cluster.tick(10);
  return compaction;
}

function receive({ cluster }: LocalServer, call: CallState): Buffer {
  cluster.settle();
  const parts: Uint8Array[] = [call.response ?? assert.fail("there is no response")];
  const onPart = (part: Uint8Array, isLast: boolean): void => {
    parts.push(part);
    if (!isLast) request();
  };
  const request = (): void => call.later?.request({ onPart, onFailed: assert.ifError });

  request();
  cluster.tick(10);
  return Buffer.concat(parts);
}

for (const [name, method, fields] of requests) {
  const request = Buffer.from(encode(`etcdserverpb.${method}Request`, fields));
  const send = (server: LocalServer): CallState => server.call("a", `${kv}/${method}`, request);

  test(`a compaction does not change the response to ${name}`, () => {
    const plain = filledServer({ isStreamed: false });
    const server = filledServer({ isStreamed: true });
    const { state } = server.cluster.leader().service;
    const { revision } = state;

    const call = send(server);
    server.cluster.settle();
    assert.ok(call.later, "the response is streamed");

    const compaction = compact(server, { overwrites: state.revision === revision });
    assert.deepEqual(receive(server, call), receive(plain, send(plain)));
    assert.equal(compaction.result, "ok");
  });

  test(`${name} holds no revision after it is cancelled in any turn`, () => {
    for (let turns = 0, hasResponse = false; !hasResponse; turns++) {
      assert.ok(turns < 200, "there is no response");
      const server = filledServer({ isStreamed: true });
      const call = send(server);
      for (let i = 0; i < turns; i++) server.cluster.leader().turn();
      hasResponse = call.result !== "waiting";

      call.cancel();
      server.cluster.settle();
      call.later?.close();

      const compaction = compact(server, { overwrites: true });
      assert.equal(compaction.result, "ok", `cancelled after ${turns} turns`);
    }
  });
}

// Each step would earn maintenance a share of the time, and thereby lengthen the read's steps.
test("a compaction takes no steps while it waits for a read", (t) => {
  const server = filledServer({ isStreamed: true });
  const request = Buffer.from(encode("etcdserverpb.RangeRequest", all));
  const read = server.call("a", `${kv}/Range`, request);
  server.cluster.settle();
  const compaction = compact(server, { overwrites: true });
  const sweep = t.mock.method(server.cluster.leader().internals.applier.store, "sweep");

  server.cluster.tick(5);
  assert.equal(compaction.result, "waiting");
  assert.equal(sweep.mock.callCount(), 0);

  receive(server, read);
  assert.equal(compaction.result, "ok");
});

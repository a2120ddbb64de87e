// A member with a small memory budget serves requests and responses that are larger than its
// shares.
import assert from "node:assert/strict";
import { once } from "node:events";
import { request as httpRequest } from "node:http";
import { connect as connectHttp2 } from "node:http2";
import { join } from "node:path";
import { after, before, test } from "node:test";
import type { ProcessCluster } from "../../../bench/harness/processCluster.ts";
import { tempDir } from "../../../bench/harness/tempDir.ts";
import { connect } from "../../../src/client.ts";
import { decodeRangeResponse } from "../../../src/protocol/proto/decodeResponses.ts";
import { Malformed } from "../../../src/protocol/proto/reader.ts";
import { grpcMessage } from "../../protocol/http2/rawPeer.ts";
import { serveMember } from "../../support/servers/servedMember.ts";

/**
 * Together, the values exceed the 16 MiB for unread responses and the 4.5 MiB for queued writes.
 */
const keys = Array.from({ length: 200 }, (_, i) => `k/${`${i}`.padStart(3, "0")}`);
const valueFor = (key: string): string => key.repeat(20_000);
const rangeRequest = Buffer.from("\x0a\x02k/\x12\x02k0", "latin1");

const patient = { timeoutMs: 120_000 };
const textOf = (bytes: Uint8Array = new Uint8Array()): string => Buffer.from(bytes).toString();

let member: ProcessCluster;
let address: string;
let client: ReturnType<typeof connect>;

function grpcCall(session: ReturnType<typeof connectHttp2>, method: string, message: Buffer) {
  const headers = { ":method": "POST", "content-type": "application/grpc" };
  return session
    .request({ ...headers, ":path": `/etcdserverpb.KV/${method}` })
    .end(grpcMessage(message));
}

before(async () => {
  // The access log wraps every call.
  const log = ["--access-log-reads", `--access-log=${join(tempDir(), "access.log")}`];
  member = await serveMember([`--memory-budget-bytes=${128 << 20}`, ...log]);
  address = member.endpoints[0] ?? "";
  client = connect(address);
  for (let from = 0; from < keys.length; from += 20) {
    await Promise.all(
      keys.slice(from, from + 20).map((key) => client.put(key, valueFor(key), patient)),
    );
  }
});

after(async () => {
  await client.close();
  await member[Symbol.asyncDispose]();
});

test("the typed client receives a long range in either order", async () => {
  const { pairs } = await client.getAll({ prefix: "k/" }, patient);
  assert.deepEqual(
    pairs.map(({ key }) => textOf(key)),
    keys,
  );
  assert.ok(pairs.every(({ key, value }) => textOf(value) === valueFor(textOf(key))));

  const reversed = await client.getAll({ prefix: "k/" }, { ...patient, order: "descend" });
  assert.deepEqual(
    reversed.pairs.map(({ key }) => textOf(key)),
    keys.toReversed(),
  );
});

test("sorting more values than fit is rejected with the limit", async () => {
  await assert.rejects(
    client.getAll({ prefix: "k/" }, { sortBy: "value" }),
    /\d+ bytes .* memory budget/,
  );
});

test("a JSON client receives a transaction with a long range", async () => {
  const key = btoa("k/");
  const range_end = btoa("k0");
  const success = [
    { request_range: { key, range_end } },
    { request_range: { key, range_end, limit: 1 } },
  ];

  const response = await fetch(`http://${address}/v3/kv/txn`, {
    method: "POST",
    body: JSON.stringify({ success }),
  });

  const { responses } = (await response.json()) as {
    responses: { response_range: { kvs: { value: string }[] } }[];
  };
  const [all, first] = responses.map(({ response_range }) =>
    response_range.kvs.map(({ value }) => atob(value)),
  );
  assert.ok(keys.every((each, i) => all?.[i] === valueFor(each)));
  assert.equal(first?.length, 1);
});

test("many connections that read a large value at once take turns", async (t) => {
  await client.put("large", "v".repeat(1_000_000), patient);
  const sessions = Array.from({ length: 40 }, () => connectHttp2(`http://${address}`));
  t.after(() => sessions.map((session) => session.destroy()));
  await Promise.all(sessions.map((session) => once(session, "remoteSettings")));

  const request = Buffer.from("\x0a\x05large", "latin1");
  const responses = await Promise.all(
    sessions.map((session) => grpcCall(session, "Range", request).toArray()),
  );

  assert.ok(responses.every((parts) => Buffer.concat(parts).length > 1_000_000));
});

test("only a limited number of long JSON requests wait for memory", async (t) => {
  const options = { method: "POST", agent: false, headers: { "content-length": 1_000_000 } };
  const requests = Array.from({ length: 200 }, () =>
    httpRequest(`http://${address}/v3/kv/put`, options).on("error", () => {}),
  );
  t.after(() => requests.map((request) => request.destroy()));

  for (const request of requests) request.write("{");
  const [response] = await Promise.any(requests.map((request) => once(request, "response")));

  assert.equal(response.statusCode, 429);
  await client.put("small", "is served", patient);
});

test("a deletion returns more previous values than fit into memory", async () => {
  for (let from = 0; from < keys.length; from += 20) {
    await Promise.all(
      keys.slice(from, from + 20).map((key) => client.put(`d${key}`, valueFor(key), patient)),
    );
  }

  const key = btoa("dk/");
  const range_end = btoa("dk0");
  const success = [
    { request_range: { key, range_end } },
    { request_delete_range: { key, range_end, prev_kv: true } },
  ];
  const response = await fetch(`http://${address}/v3/kv/txn`, {
    method: "POST",
    body: JSON.stringify({ success }),
  });

  assert.equal(
    response.status,
    200,
    await response
      .clone()
      .text()
      .then((text) => text.slice(0, 200)),
  );

  type Rows = { value: string }[];
  const { responses } = (await response.json()) as {
    responses: [{ response_range: { kvs: Rows } }, { response_delete_range: { prev_kvs: Rows } }];
  };
  for (const rows of [
    responses[0].response_range.kvs,
    responses[1].response_delete_range.prev_kvs,
  ]) {
    assert.ok(keys.every((each, i) => atob(rows[i]?.value ?? "") === valueFor(each)));
  }
});

test("a long gRPC response shows one revision, although its keys are deleted and compacted meanwhile", async (t) => {
  const session = connectHttp2(`http://${address}`);
  t.after(() => session.destroy());
  const read = grpcCall(session, "Range", rangeRequest);
  const abandoned = grpcCall(session, "Range", rangeRequest);
  await Promise.all([once(read, "response"), once(abandoned, "response")]);

  await client.compact((await client.delete({ prefix: "k/" })).header.revision);
  abandoned.destroy();

  const response = decodeRangeResponse(Buffer.concat(await read.toArray()).subarray(5));
  assert.ok(!(response instanceof Malformed));
  assert.ok(keys.every((key, i) => textOf(response.kvs[i]?.value) === valueFor(key)));

  // This waits until neither response holds its revision.
  await client.compact((await client.put("other", "")).header.revision, { physical: true });
  const metrics = await (await fetch(`http://${address}/metrics`)).text();
  assert.match(metrics, /^quorlet_memory_budget_bytes\{source="setting"\} 1.34217728e\+08$/m);
  assert.match(metrics, /^quorlet_memory_used_bytes\{share="unread_responses"\} 0$/m);
});

// Traces of real members, as a collector receives them.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import { freePorts } from "../../../bench/harness/ports.ts";
import { ProcessCluster } from "../../../bench/harness/processCluster.ts";
import type { EndedRequest } from "../../../src/api/observers/callObservers.ts";
import { MemberId } from "../../../src/base/brand.ts";
import { silentLog } from "../../../src/base/ports.ts";
import { encode } from "../../../src/protocol/proto/message.ts";
import { EntryKind } from "../../../src/raft/types.ts";
import { BatchTimes } from "../../../src/server/tracing/batchTimes.ts";
import { ExporterThread, pendingRecordsMax } from "../../../src/server/tracing/exporterThread.ts";
import type { TraceRecord } from "../../../src/server/tracing/traceRecord.ts";
import { Tracer } from "../../../src/server/tracing/tracer.ts";
import { BatchBuilder, CommandKind } from "../../../src/state/apply/command.ts";
import type { LogWrite, RaftLog } from "../../../src/storage/wal/log.ts";
import { GatewayClient } from "../../support/clients/gatewayClient.ts";
import { WireClient } from "../../support/clients/wireClient.ts";
import { Collector } from "../../support/servers/collector.ts";
import { turnsUntil } from "../../support/turns.ts";

const putPath = "/etcdserverpb.KV/Put";
const rangePath = "/etcdserverpb.KV/Range";
const put = encode("etcdserverpb.PutRequest", { key: "secret-key", value: "secret-value" });
const callerSpan = "00f067aa0ba902b7";

function newTrace(flags = "01"): { id: string; headers: Record<string, string> } {
  const id = randomBytes(16).toString("hex");
  return { id, headers: { traceparent: `00-${id}-${callerSpan}-${flags}` } };
}

test("members continue the caller's trace and show where a request waited", async (t) => {
  using collector = await Collector.start();
  await using cluster = await ProcessCluster.start({
    members: 2,
    flags: [
      "--experimental-enable-distributed-tracing",
      `--experimental-distributed-tracing-address=${collector.address}`,
      "--distributed-tracing-service-name=store",
    ],
  });

  for (const [at, endpoint] of cluster.endpoints.entries()) {
    const client = new WireClient(endpoint);
    t.after(() => client.close());
    const write = newTrace();
    const read = newTrace();
    const local = newTrace();
    const failed = newTrace();

    await client.call(putPath, put);
    await client.call(putPath, put, newTrace("00").headers);
    await client.call(putPath, put, { ...write.headers, tracestate: "vendor=1" });
    await client.call(rangePath, encode("etcdserverpb.RangeRequest", { key: "a" }), read.headers);
    await client.call(putPath, new Uint8Array(), failed.headers);
    const gateway = new GatewayClient(endpoint);
    const body = '{"key":"YQ==","serializable":true}';
    await gateway.request({ method: "POST", path: "/v3/kv/range", headers: local.headers, body });
    gateway.close();

    const { span, children } = await collector.trace(write.id);
    assert.equal(span.name, "etcdserverpb.KV/Put");
    assert.equal(span.parentId, callerSpan);
    assert.equal(span.traceState, "vendor=1");
    assert.equal(span.attributes["rpc.response.status_code"], "OK");
    assert.equal(span.resource["service.name"], "store");
    assert.equal(span.resource["service.instance.id"], cluster.member(at).name);
    assert.ok(Math.abs(Number(span.startNs / 1_000_000n) - Date.now()) < 120_000);

    assert.deepEqual(
      children.map(({ name }) => name),
      ["queue", "propose", "log sync", "quorum", "apply"],
    );
    assert.deepEqual(
      [...children.map(({ startNs }) => startNs), span.endNs],
      [span.startNs, ...children.map(({ endNs }) => endNs)],
    );

    const phasesOf = async ({ id }: { id: string }): Promise<readonly string[]> =>
      (await collector.trace(id)).children.map(({ name }) => name);
    assert.deepEqual(await phasesOf(read), ["quorum", "read"]);
    assert.deepEqual(await phasesOf(local), []);
    const { attributes } = (await collector.trace(failed.id)).span;
    assert.equal(attributes["rpc.response.status_code"], "INVALID_ARGUMENT");
  }

  // At the default rate of 0, only the callers' sampled traces were exported.
  assert.equal(new Set(collector.spans.map(({ traceId }) => traceId)).size, 8);
  assert.doesNotMatch(JSON.stringify(collector.spans.map((span) => span.attributes)), /secret/);
});

test("a member serves while its collector is down, and exports again when it is back", async (t) => {
  const [port = 0] = await freePorts(1);
  await using cluster = await ProcessCluster.start({
    members: 1,
    flags: [
      "--enable-distributed-tracing",
      `--distributed-tracing-address=127.0.0.1:${port}`,
      "--distributed-tracing-sampling-rate=1000000",
      "--distributed-tracing-instance-id=one",
    ],
  });
  const client = new WireClient(cluster.endpoint);
  t.after(() => client.close());
  const putUntil = async (pattern: RegExp): Promise<void> => {
    while (!pattern.test(cluster.output)) {
      t.signal.throwIfAborted();
      assert.equal((await client.call(putPath, put)).kind, "ok");
    }
  };

  await putUntil(/failed to export traces/);

  using collector = await Collector.start(port);
  await putUntil(/exporting traces again/);
  assert.equal(cluster.output.match(/failed to export traces/g)?.length, 1);
  assert.ok(collector.spans.some(({ name, parentId }) => name.endsWith("/Put") && parentId === ""));
  assert.equal(collector.spans[0]?.resource["service.instance.id"], "one");

  collector.isHanging = true;
  await client.call(putPath, put);
  await cluster.stop();
  assert.equal(cluster.member(0).child.ending, "ended with 0");
});

function setUp(samplesPerMillion: number) {
  const clock = { ms: 0, nowMs: () => clock.ms };
  const self = { id: MemberId(1n), incarnation: 1 };
  const batches = new BatchTimes(clock, self);
  const records: TraceRecord[] = [];
  const exporter = { hasCapacity: true, add: (record: TraceRecord) => void records.push(record) };
  const tracer = new Tracer({ samplesPerMillion, clock, batches, exporter });
  const begin = (traceparent?: string) =>
    tracer.begin({ metadata: (name) => (name === "traceparent" ? traceparent : undefined) });
  return { clock, self, batches, records, begin };
}

test("the sampling rate applies unless a valid traceparent decides", (t) => {
  const { begin } = setUp(250_000);
  let draws = 0;
  t.mock.method(Math, "random", () => (draws++ % 100) / 100);
  const sampled = (header?: string): number =>
    Array.from({ length: 100 }, () => begin(header)).filter(Boolean).length;
  const ids = `${"a".repeat(32)}-${callerSpan}`;

  assert.deepEqual(
    [`00-${ids}-01`, `00-${ids}-03`, `01-${ids}-01-x`].map(sampled),
    [100, 100, 100],
  );
  assert.deepEqual([`00-${ids}-00`, `00-${ids}-02`].map(sampled), [0, 0]);

  const zeros = [
    `00-${"0".repeat(32)}-${callerSpan}-01`,
    `00-${"a".repeat(32)}-${"0".repeat(16)}-01`,
  ];
  for (const invalid of [undefined, "", "x", `ff-${ids}-01`, `00-${ids}-01-x`, ...zeros]) {
    assert.equal(sampled(invalid), 25, invalid);
  }
});

test("each wait of a write counts for its phase, also if the write times out", async () => {
  for (const { stepCount, expected } of [
    { stepCount: 4, expected: "queue 1, propose 2, log sync 30, quorum 400, apply 5000" },
    { stepCount: 3, expected: "queue 1, propose 2, log sync 30, quorum 5000" },
    { stepCount: 2, expected: "queue 1, propose 2, log sync 5000" },
    { stepCount: 1, expected: "queue 1, propose 5000" },
  ]) {
    const { clock, self, batches, records, begin } = setUp(1_000_000);
    let onSynced = (): void => {};
    const log: Pick<RaftLog, "save"> = {
      save: (_write, _mustSync, done) => {
        onSynced = done;
        return false;
      },
    };
    batches.timeSaves(log);

    const builder = new BatchBuilder();
    builder.add(CommandKind.put, put);
    const data = builder.finish({ member: self.id, incarnation: 1, sequence: 1 });
    const write = { entries: [{ kind: EntryKind.normal, data }] } as unknown as LogWrite;
    const steps: readonly { waitMs: number; step: () => void }[] = [
      { waitMs: 1, step: () => batches.onBatch(1) },
      { waitMs: 2, step: () => log.save(write, true, () => {}) },
      { waitMs: 30, step: () => onSynced() },
      {
        waitMs: 400,
        step: () => {
          batches.onApply();
          batches.onOutcome(1);
        },
      },
    ];

    const trace = begin();
    await Promise.resolve();
    for (const { waitMs, step } of steps.slice(0, stepCount)) {
      clock.ms += waitMs;
      step();
    }

    const request = {
      path: putPath,
      startMs: 0,
      endMs: clock.ms + 5_000,
      client: () => ({ user: "", address: "" }),
      summary: () => ({ kind: "write" }),
    };
    trace?.onRequest(request as EndedRequest);

    const phases = records[0]?.phases.map(({ name, fromMs, toMs }) => `${name} ${toMs - fromMs}`);
    assert.equal(phases?.join(", "), expected);
  }
});

test("records for the exporter's thread are limited, and its failure only ends tracing", async () => {
  const errors: string[] = [];
  const log = { ...silentLog, error: (message: string) => void errors.push(message) };
  const data = { url: "", serviceName: "", instanceId: "", samplesPerMillion: 0, memberId: "1" };
  const exporter = new ExporterThread(data, log, new URL("file:///missing/traceExporter.js"));

  let added = 0;
  for (; exporter.hasCapacity; added++) exporter.add({} as TraceRecord);
  assert.equal(added, pendingRecordsMax);

  await turnsUntil(() => errors.length > 0, "the failure is logged");
  await exporter.close();
});

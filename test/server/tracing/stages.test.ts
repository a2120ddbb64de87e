// Inspect.Stages on members with a virtual clock. test/bench/explainRun.slow.test.ts covers users
// and TLS.

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { StreamHandler, UnaryCall } from "../../../src/api/call.ts";
import { bindMethods } from "../../../src/api/methods.ts";
import type { EtcdError } from "../../../src/base/errors.ts";
import { encode } from "../../../src/protocol/proto/message.ts";
import { markHeader, type StagesReport, stagesPath } from "../../../src/protocol/stages.ts";
import { DiskCounters } from "../../../src/server/metrics/diskCounters.ts";
import { replaceMethod } from "../../../src/server/tracing/replaceMethod.ts";
import {
  pendingActivitiesMax,
  pendingSamplesMax,
} from "../../../src/server/tracing/stageRecorder.ts";
import {
  StageStreams,
  stageIdleMsMax,
  stageStreamsMax,
} from "../../../src/server/tracing/stageStreams.ts";
import { threadTotals } from "../../../src/server/tracing/threadTotals.ts";
import { callUnary, sendToStream } from "../../support/lentMessages.ts";
import { LocalCluster } from "../../support/localCluster.ts";

const putPath = "/etcdserverpb.KV/Put";
const rangePath = "/etcdserverpb.KV/Range";
const put = encode("etcdserverpb.PutRequest", { key: "secret", value: "secret" });
const read = ({ serializable }: { serializable: boolean }) =>
  encode("etcdserverpb.RangeRequest", { key: "secret", serializable });

const callWith = (mark?: string): UnaryCall => ({
  metadata: (name) => (name === markHeader ? mark : undefined),
  responseBytesMax: Infinity,
  cancelled: false,
  mustWait: () => false,
  onCancel() {},
  respond() {},
  respondInParts() {},
  fail: (error) => assert.fail(error),
});

function setUp(t: TestContext) {
  const cluster = new LocalCluster(3);
  cluster.tick(50);
  const member = cluster.leader();
  const { unary, observers } = bindMethods(member.service);
  const parts = { member, observers, incarnation: 1, name: "m", disk: new DiskCounters() };
  const streams = new StageStreams({ ...parts, link: {} });
  t.after(() => streams.close());

  const call = (path: string, message: Uint8Array, mark?: string): void =>
    callUnary(unary.get(path), callWith(mark), message);
  /** The requests wait this long for the member's next turn. */
  const finish = async (ms: number): Promise<void> => {
    await Promise.resolve();
    cluster.pass(ms);
    cluster.settle();
  };

  return {
    cluster,
    member,
    observers,
    call,
    finish,
    open: (name = "r") => new Client(streams, name),
  };
}

class Client {
  readonly handler: StreamHandler;
  error: EtcdError | undefined;
  backlogBytes = 0;
  readonly cancelled = false;
  readonly #recording: string;
  #text = "null";

  constructor(streams: StageStreams, recording: string) {
    this.#recording = recording;
    this.handler = streams.methods.stream.get(stagesPath)?.(this) ?? assert.fail();
  }

  report(samplesPerMillion = 0): StagesReport {
    const request = { recording: this.#recording, samplesPerMillion };
    sendToStream(this.handler, Buffer.from(JSON.stringify(request)));
    assert.doesNotMatch(this.#text, /secret/);
    return JSON.parse(this.#text);
  }

  writeInParts = (): boolean => assert.fail("no message is long");

  write(message: Uint8Array): boolean {
    this.#text = Buffer.from(message).toString();
    return true;
  }

  fail(error: EtcdError): void {
    this.error = error;
  }

  metadata(): undefined {}

  end(): void {}
}

test("a recording has the stages of the requests that are marked for it", async (t) => {
  const { call, finish, open } = setUp(t);
  const mine = open("mine");
  const other = open("other");
  assert.equal(mine.report().isLeader, true);
  other.report();

  call(putPath, put, "mine.1");
  for (const mark of [undefined, "other.9", "nobody.1", "mine.x"]) call(putPath, put, mark);
  await finish(7);
  call(rangePath, read({ serializable: false }), "mine.2");
  call(rangePath, read({ serializable: true }), "mine.3");
  await finish(3);

  const samples = mine.report().samples.toSorted((a, b) => a.id - b.id);
  const instant = { forwarding: 0, "log sync": 0, quorum: 0, apply: 0, response: 0 };
  assert.deepEqual(
    samples.map(({ id, durationMs, stages }) => ({ id, durationMs, stages })),
    [
      { id: 1, durationMs: 7, stages: { "write window": 0, batching: 7, ...instant } },
      { id: 2, durationMs: 3, stages: { quorum: 3, read: 0 } },
      { id: 3, durationMs: 0, stages: { quorum: 0, read: 0 } },
    ],
  );
  assert.deepEqual(
    other.report().samples.map(({ id }) => id),
    [9],
  );
  assert.deepEqual(mine.report().samples, []);
});

test("a serializable read that waits for rows has not waited for a quorum", async (t) => {
  const { cluster, observers, open } = setUp(t);
  const client = open();
  client.report();

  const call = observers.unary(rangePath, callWith("r.1"), read({ serializable: true }));
  const attempt = () => call.mustWait(0, { onCapacity() {} });
  attempt();
  await Promise.resolve();
  cluster.pass(9);
  attempt();
  call.respond(Buffer.of());

  assert.deepEqual(client.report().samples[0]?.stages, { quorum: 0, read: 9 });
});

test("a write's wait for the write window is a stage of its own", (t) => {
  const { cluster, call, open } = setUp(t);
  const client = open();
  client.report();

  const large = encode("etcdserverpb.PutRequest", { key: "k", value: Buffer.alloc(1 << 20) });
  for (let id = 0; id < 40; id++) call(putPath, large, `r.${id}`);
  cluster.pass(7);
  cluster.settle();

  const waits = client
    .report()
    .samples.map(({ stages }) => ({ window: stages["write window"], batching: stages.batching }));
  assert.equal(waits.length, 40);
  assert.equal(waits[0]?.window, 0);
  assert.deepEqual(waits.at(-1), { window: 7, batching: 0 });
});

test("a member is observed only while a recording is open", (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const { member, observers, open } = setUp(t);
  const { raftLog } = member.internals;
  const { storeFlushSec } = member.internals.numbers().counters;
  const state = () => [observers.isActive, raftLog.save, storeFlushSec.observe];
  const before = state();
  const endings: readonly ((client: Client) => void)[] = [
    ({ handler }) => handler.onCancel(),
    ({ handler }) => handler.onHalfClose(),
    (client) => {
      t.mock.timers.tick(stageIdleMsMax);
      assert.match(`${client.error}`, /no report was requested for 30 s/);
    },
    (client) => {
      sendToStream(client.handler, Buffer.from("{}"));
      assert.match(`${client.error}`, /samplesPerMillion must be a non-negative integer/);
    },
    (client) => {
      client.backlogBytes = Infinity;
      client.report();
      assert.match(`${client.error}`, /too many requests/);
    },
  ];

  for (const end of endings) {
    const client = open();
    client.report();
    for (const [i, part] of state().entries()) assert.notEqual(part, before[i]);

    end(client);
    client.report();
    assert.deepEqual(state(), before);
  }
});

test("recordings, and their samples and activities, are limited", (t) => {
  const { member, call, open } = setUp(t);
  const clients = Array.from({ length: stageStreamsMax + 1 }, () => open());
  assert.equal(
    clients.findIndex(({ error }) => error),
    stageStreamsMax,
  );

  const [client = assert.fail()] = clients;
  client.report(1_000_000);
  const message = read({ serializable: true });
  for (let i = 0; i <= pendingSamplesMax; i++) call(rangePath, message);
  const { storeFlushSec } = member.internals.numbers().counters;
  for (let i = 0; i <= pendingActivitiesMax; i++) storeFlushSec.observe(0.004);

  const { samples, activities, nowMs } = client.report();
  assert.equal(samples.length, pendingSamplesMax);
  assert.equal(activities.length, pendingActivitiesMax);
  assert.deepEqual(activities[0], { kind: "store commit", startMs: nowMs - 4, durationMs: 4 });
});

test("the end of a replacement keeps a later one", () => {
  const object = { next: (n: number) => n };
  const restore = replaceMethod(object, "next", (next) => (n) => next(n) + 1);
  replaceMethod(object, "next", (next) => (n) => next(n) + 10);
  assert.equal(object.next(0), 11);

  restore();
  assert.equal(object.next(0), 10);
});

test("a thread's totals include the nearest CPU limit in both versions of control groups", () => {
  const totalsOf = (files: Readonly<Record<string, string>>) => {
    const { activeMs: _, ...totals } = threadTotals((path) => files[path] ?? "");
    return totals;
  };
  const limited = "usage_usec 1\nnr_periods 40\nnr_throttled 30\n";
  const throttling = { periods: 40, throttledPeriods: 30 };

  assert.deepEqual(totalsOf({}), {});
  assert.deepEqual(
    totalsOf({
      "/proc/thread-self/schedstat": "5000000 2000000 9\n",
      "/proc/thread-self/stat": "7 (a) b) R 1 1 1 0 -1 64 100 0 12 0",
      "/proc/self/io": "rchar: 9000\nread_bytes: 4096\nwrite_bytes: 1\n",
      "/proc/self/cgroup": "0::/pod/member\n",
      "/sys/fs/cgroup/pod/member/cpu.stat": "nr_periods 0\nnr_throttled 0\n",
      "/sys/fs/cgroup/pod/cpu.stat": limited,
    }),
    { cpuMs: 5, runQueueMs: 2, majorFaults: 12, diskReadBytes: 4096, ...throttling },
  );
  assert.deepEqual(
    totalsOf({
      "/proc/self/cgroup": "3:cpuset:/\n2:cpu,cpuacct:/docker/1\n0::/\n",
      "/sys/fs/cgroup/cpu/cpu.stat": limited,
    }),
    throttling,
  );
});

// Watch streams over the wire: odd requests beside a real etcd, slow and hostile clients, the end
// of a member.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { after, before, suite, test } from "node:test";
import { ProcessCluster } from "../../../bench/harness/processCluster.ts";
import { WatchClient, type WireWatchResponse } from "../../support/clients/watchClient.ts";
import { WireClient } from "../../support/clients/wireClient.ts";
import { encodeMessage } from "../../support/messages.ts";
import { Etcd, findEtcd, noEtcdReason } from "../../support/servers/etcd.ts";
import { onEngines } from "../../support/servers/onEngines.ts";
import { type RunningCluster, Server } from "../../support/servers/server.ts";
import { retryTransient } from "../../support/turns.ts";

const binary = findEtcd();
const flags = ["--unsafe-no-fsync"];
const k = Buffer.from("k");
const bytes = (text: string): Buffer => Buffer.from(text, "latin1");

interface Case {
  readonly name: string;
  /** Each step is sent after the `responses` of the previous ones have arrived. */
  readonly steps: readonly Step[];
}

type Step =
  /** Waits for this many more responses. */
  | { readonly send: object; readonly responses: number }
  | { readonly raw: string; readonly responses: number }
  | { readonly put: string; readonly value?: string; readonly responses: number }
  | { readonly txn: readonly string[]; readonly responses: number }
  | { readonly compact: number };

const create = (fields: object, { responses = 1 } = {}): Step => ({
  send: { create_request: fields },
  responses,
});

const cancel = (watch_id: string | number, { responses = 1 } = {}): Step => ({
  send: { cancel_request: { watch_id } },
  responses,
});

const progress = ({ responses }: { responses: number }): Step => ({
  send: { progress_request: {} },
  responses,
});

/**
 * Each case starts with revisions 2 to 6 of "k", compacted at 4. A request without a response is
 * followed by a create.
 */
const cases: readonly Case[] = [
  {
    name: "empty ranges",
    steps: [
      create({ key: k, range_end: k }),
      create({ key: k, range_end: bytes("a") }),
      create({ key: k }),
    ],
  },
  {
    name: "an empty key",
    steps: [create({}), create({ range_end: bytes("\0") }), { put: "k", responses: 1 }],
  },
  {
    name: "explicit, duplicate, negative and huge watch IDs",
    steps: [
      create({ key: k, watch_id: 1 }),
      create({ key: k, watch_id: 1 }),
      create({ key: k }),
      create({ key: k }),
      create({ key: k, watch_id: -5 }),
      create({ key: k, watch_id: "9223372036854775807" }),
      create({ key: k, watch_id: "-9223372036854775808" }),
      cancel("9223372036854775807"),
      cancel(0),
    ],
  },
  {
    name: "cancelling an unknown watch",
    steps: [cancel(0, { responses: 0 }), cancel(77, { responses: 0 }), create({ key: k })],
  },
  {
    name: "reusing the ID of a cancelled watch",
    steps: [create({ key: k, watch_id: 9 }), cancel(9), create({ key: k, watch_id: 9 }), cancel(9)],
  },
  { name: "negative starts", steps: [create({ key: k, start_revision: -1 }), create({ key: k })] },
  {
    name: "start revisions below, at and above the compacted revision",
    steps: [
      create({ key: k, start_revision: 1 }, { responses: 2 }),
      create({ key: k, start_revision: 3 }, { responses: 2 }),
      create({ key: k, start_revision: 4 }, { responses: 2 }),
      create({ key: k, start_revision: 6, prev_kv: true }, { responses: 2 }),
      create({ key: k, start_revision: 7, watch_id: 50 }),
      cancel(0),
      create({ key: bytes("other") }),
    ],
  },
  {
    name: "previous values that were compacted",
    steps: [
      create({ key: k, start_revision: 4, prev_kv: true }, { responses: 2 }),
      { put: "k", value: "new", responses: 1 },
      { txn: ["-k", "+l"], responses: 1 },
    ],
  },
  {
    name: "known and unknown filters",
    steps: [
      create({ key: k, filters: [0] }),
      create({ key: k, filters: [1] }),
      create({ key: k, filters: [7, -1] }),
      { put: "k", responses: 2 },
      { txn: ["-k"], responses: 2 },
    ],
  },
  {
    name: "progress requests with no watcher, a future watcher and a current watcher",
    steps: [
      progress({ responses: 0 }),
      create({ key: k, start_revision: 9 }),
      progress({ responses: 0 }),
      cancel(0),
      create({ key: k }),
      progress({ responses: 1 }),
    ],
  },
  {
    name: "an empty request, and unknown fields",
    steps: [{ raw: "", responses: 0 }, { raw: "22020801", responses: 0 }, create({ key: k })],
  },
  {
    name: "a future start revision receives no earlier events",
    steps: [
      create({ key: k, start_revision: 9 }),
      { put: "k", value: "7", responses: 0 },
      { put: "k", value: "8", responses: 0 },
      { put: "k", value: "9", responses: 1 },
    ],
  },
];

async function play(cluster: RunningCluster, { steps }: Case): Promise<string[]> {
  const endpoint = cluster.endpoints[0] ?? "";
  const kv = new WireClient(endpoint);
  const stream = new WatchClient(endpoint);
  let wanted = 0;
  const shown: string[] = [];

  try {
    for (const step of steps) {
      if ("send" in step) stream.send(step.send);
      else if ("raw" in step) stream.sendBytes(Buffer.from(step.raw, "hex"));
      else if ("put" in step) await put(kv, step.put, step.value ?? "v");
      else if ("txn" in step) await txn(kv, step.txn);
      else await compact(kv, step.compact);
      wanted += "responses" in step ? step.responses : 0;
      const count = wanted;
      await stream.until(`${count} answers`, () => stream.responses.length >= count);
      // Between watchers a revision has no order: etcd takes them as its map gives them.
      const fresh = stream.responses.slice(shown.length);
      shown.push(...fresh.toSorted((a, b) => Number(watchIdOf(a) - watchIdOf(b))).map(show));
    }
    return shown;
  } finally {
    stream.close();
    kv.close();
  }
}

const watchIdOf = (response: WireWatchResponse): bigint => BigInt(response.watch_id ?? 0);

/** Ids of cluster, member and term differ by nature. */
function show(response: WireWatchResponse): string {
  const revision = response.header?.revision;
  return JSON.stringify({ ...response, header: { revision } }, (_, value: unknown) =>
    value instanceof Uint8Array ? Buffer.from(value).toString("latin1") : value,
  );
}

async function put(kv: WireClient, key: string, value: string): Promise<void> {
  await ok(kv, "Put", encodeMessage("PutRequest", { key: bytes(key), value: bytes(value) }));
}

async function txn(kv: WireClient, steps: readonly string[]): Promise<void> {
  const success = steps.map((step) => {
    const key = bytes(step.slice(1));
    return step.startsWith("+")
      ? { request_put: { key, value: key } }
      : { request_delete_range: { key } };
  });
  await ok(kv, "Txn", encodeMessage("TxnRequest", { success }));
}

async function compact(kv: WireClient, revision: number): Promise<void> {
  await ok(kv, "Compact", encodeMessage("CompactionRequest", { revision, physical: true }));
}

async function ok(kv: WireClient, method: string, request: Uint8Array): Promise<void> {
  const response = await kv.call(`/etcdserverpb.KV/${method}`, request);
  assert.equal(response.kind, "ok", `${method}: ${JSON.stringify(response)}`);
}

/** Both with revisions 2 to 6 of "k" and compaction at 4. */
class Pair implements AsyncDisposable {
  readonly oracle: ProcessCluster;
  readonly subject: ProcessCluster;

  private constructor(oracle: ProcessCluster, subject: ProcessCluster) {
    this.oracle = oracle;
    this.subject = subject;
  }

  static async start(): Promise<Pair> {
    assert.ok(binary);
    const oracle = await Etcd.start({ binary, flags });
    const subject = await Server.start({ members: 1, flags: ["--log-level", "error"] });
    for (const cluster of [oracle, subject]) {
      const kv = new WireClient(cluster.endpoints[0] ?? "");
      for (let i = 2; i <= 6; i++) await put(kv, "k", String(i));
      await compact(kv, 4);
      kv.close();
    }
    return new Pair(oracle, subject);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.oracle[Symbol.asyncDispose]();
    await this.subject.stop();
  }
}

suite("watch streams behave as in etcd", { skip: binary ? false : noEtcdReason }, () => {
  const check = async ({ oracle, subject }: Pair, each: Case): Promise<void> => {
    const [want, got] = await Promise.all([play(oracle, each), play(subject, each)]);
    assert.deepEqual(got, want);
  };
  const isReading = ({ steps }: Case): boolean =>
    steps.every((step) => "send" in step || "raw" in step);

  const kept: { pair?: Pair } = {};
  before(async () => {
    kept.pair = await Pair.start();
  });
  after(() => kept.pair?.[Symbol.asyncDispose]());

  for (const each of cases.filter(isReading)) {
    test(each.name, () => check(kept.pair ?? assert.fail("it runs"), each));
  }
  for (const each of cases.filter((one) => !isReading(one))) {
    test(each.name, async () => {
      await using pair = await Pair.start();
      await check(pair, each);
    });
  }
});

test("a malformed watch request ends only its own stream", async () => {
  await using server = await Server.start({ members: 1 });
  const endpoint = server.endpoints[0] ?? "";
  const bad = new WatchClient(endpoint);
  const good = new WatchClient(endpoint);
  good.create({ key: k });
  await good.until("created", () => good.responses.length === 1);

  bad.sendBytes(Buffer.from("0a7f", "hex"));
  assert.equal((await bad.ended()).code, 13);

  const kv = new WireClient(endpoint);
  await put(kv, "k", "v");
  await good.until("an event", () => good.responses.length === 2);
  for (const each of [bad, good, kv]) each.close();
});

test("events continue after a half-close, and server shutdown ends the stream with Unavailable", async () => {
  const server = await Server.start({ members: 1 });
  const stream = new WatchClient(server.endpoints[0] ?? "");
  stream.create({ key: k });
  stream.halfClose();
  const kv = new WireClient(server.endpoints[0] ?? "");
  await stream.until("created", () => stream.responses.length === 1);

  await put(kv, "k", "v");
  await stream.until("an event", () => stream.responses.length === 2);

  await server.stop();
  assert.equal((await stream.ended()).code, 14);
  stream.close();
  kv.close();
});

test("a member that loses its leader ends only the streams that require a leader", async () => {
  await using processes = await ProcessCluster.start({ member: onEngines() });
  const [survivor = "", ...others] = processes.names;
  const { endpoint } = processes.member(survivor);
  const led = new WatchClient(endpoint, { hasleader: "true" });
  const free = new WatchClient(endpoint);
  for (const stream of [led, free]) {
    stream.create({ key: k });
    await stream.until("created", () => stream.responses.length === 1);
  }

  await Promise.all(others.map((name) => processes.member(name).child.kill9()));
  assert.deepEqual(await led.ended(), { code: 14, text: "etcdserver: no leader" });

  const late = new WatchClient(endpoint, { hasleader: "true" });
  assert.deepEqual(await late.ended(), { code: 14, text: "etcdserver: no leader" });
  assert.equal(free.end, undefined);
  for (const stream of [led, free, late]) stream.close();
});

test("memory and service recover after a burst of 10,000 watch creations and dropped streams", async (t) => {
  await using server = await Server.start({ members: 1 });
  const endpoint = server.endpoints[0] ?? "";
  const kv = new WireClient(endpoint);
  await put(kv, "k", "v");
  const before = rssMib(server);

  for (let round = 0; round < 3; round++) {
    const stream = new WatchClient(endpoint);
    for (let i = 0; i < 10_000; i++) {
      stream.create({ key: bytes(`key${i}`), range_end: i % 2 === 0 ? bytes("~") : bytes("") });
    }
    const enough = round === 0 ? 10_000 : 100;
    await stream.until("creations", () => stream.responses.length >= enough);
    stream.close();
  }

  const after = new WatchClient(endpoint);
  after.create({ key: k });
  await after.until("created", () => after.responses.length === 1);
  await put(kv, "k", "v");
  await after.until("an event", () => after.responses.length === 2);

  const grownMib = rssMib(server) - before;
  t.diagnostic(`grown by ${grownMib} MiB`);
  assert.ok(grownMib < 200, `grown by ${grownMib} MiB`);

  // None is left of the streams that went, nor of what is cancelled.
  await awaitWatchers(endpoint, 1);
  after.send({ cancel_request: { watch_id: 0 } });
  await awaitWatchers(endpoint, 0);
  after.close();
  kv.close();
});

test("a stalled watch client blocks no others, uses bounded memory, and later receives every event", async () => {
  await using server = await Server.start({ members: 1 });
  const endpoint = server.endpoints[0] ?? "";
  const kv = new WireClient(endpoint);
  const slow = new WatchClient(endpoint);
  const fast = new WatchClient(endpoint);
  for (const stream of [slow, fast]) {
    stream.create({ key: k });
    await stream.until("created", () => stream.responses.length === 1);
  }

  slow.pause();
  const value = "x".repeat(400_000);
  const puts = 400;
  for (let i = 0; i < puts; i++) await put(kv, "k", value);
  const revisions = (stream: WatchClient): number[] =>
    stream.responses.flatMap(({ events = [] }) =>
      events.map(({ kv: pair }) => Number(pair?.mod_revision)),
    );
  await fast.until("all events", () => revisions(fast).length === puts);

  // Heap and buffers, of which code and caches take about 50 MiB; garbage counts at first. Resident
  // memory would also count the store's mapped file, and what the allocator keeps for later.
  await retryTransient(async () => {
    const usedMib = (await metric(endpoint, "go_memstats_alloc_bytes")) / 2 ** 20;
    assert.ok(usedMib < 100, `${usedMib} MiB are in use`);
  }, "160 MB that are not read cost no memory");

  slow.resume();
  await slow.until("all events", () => revisions(slow).length === puts);
  assert.deepEqual(revisions(slow), revisions(fast));
  for (const each of [slow, fast, kv]) each.close();
});

/** The server hears of the end of a stream a moment later. */
async function awaitWatchers(endpoint: string, count: number): Promise<void> {
  for (const endMs = performance.now() + 30_000; ;) {
    const found = await metric(endpoint, "etcd_debugging_mvcc_watcher_total");
    if (found === count) return;
    assert.ok(performance.now() < endMs, `${found} watchers are left, not ${count}`);
  }
}

async function metric(endpoint: string, name: string): Promise<number> {
  const page = await (await fetch(`http://${endpoint}/metrics`)).text();
  return Number(new RegExp(`^${name} (\\S+)$`, "m").exec(page)?.[1]);
}

function rssMib(server: ProcessCluster): number {
  const kib = execFileSync("ps", ["-o", "rss=", "-p", `${server.pids[0]}`], { encoding: "utf8" });
  return Math.round(Number(kib) / 1024);
}

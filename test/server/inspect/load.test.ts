// Sampling, naming and merging of the load report, with a virtual clock.
import assert from "node:assert/strict";
import { test } from "node:test";
import { heldLeasesMax, LeaseHolders } from "../../../src/api/leases/leaseHolders.ts";
import { CallObservers, type EndedRequest } from "../../../src/api/observers/callObservers.ts";
import { summarizers, summaryKeyBytesMax } from "../../../src/api/observers/requestSummary.ts";
import { LeaseId } from "../../../src/base/brand.ts";
import { withPrefix } from "../../../src/base/collections/intervals.ts";
import { errNoSpace, errTooManyRequests } from "../../../src/base/errors.ts";
import { Prng } from "../../../src/base/prng.ts";
import type { MemberService } from "../../../src/member/service.ts";
import {
  defaultLoadRequest,
  type LoadRequest,
  mergeLoad,
} from "../../../src/protocol/inspect/loadReport.ts";
import { encode, type Fields } from "../../../src/protocol/proto/message.ts";
import {
  LoadMonitor,
  type LoadSources,
  loadIdleMs,
  loadReport,
  rowsPerMeasureMax,
} from "../../../src/server/inspect/load.ts";
import { LoadSampler, samplesPerSliceMax } from "../../../src/server/inspect/loadSampler.ts";
import { FakeMember } from "../../api/fakeMember.ts";

const seed = Number(process.env.QUORLET_SEED ?? 1);

function setUp() {
  const clock = { ms: 0, nowMs: () => clock.ms };
  const random = new Prng(seed);
  const sampler = new LoadSampler(clock, () => random.integer(2 ** 32) / 2 ** 32);
  const revoked = new Set<LeaseId>();
  const leases = { exists: (id: LeaseId) => !revoked.has(id) };
  const holders = new LeaseHolders({ times: clock, leases } as unknown as MemberService);

  const read = (address: string, key: string, fields: Partial<EndedRequest> = {}): void =>
    sampler.onRequest({
      path: "/etcdserverpb.KV/Range",
      startMs: clock.ms - 1,
      endMs: clock.ms,
      requestBytes: 20,
      responseBytes: 80,
      error: undefined,
      isLoad: true,
      client: () => ({ user: "", address }),
      summary: () => ({ kind: "read", keys: { from: key, to: `${key}\0` } }),
      ...fields,
    });

  const report = (request: Partial<LoadRequest> = {}, member = "1") => {
    const state = { hub: { streams: [] }, applier: { lessor: { count: 0, all: () => [] } } };
    const { access } = new FakeMember();
    const sources = { ...state, member, access, sampler, holders, nowMs: clock.ms };
    return loadReport(sources as unknown as LoadSources, { ...defaultLoadRequest, ...request });
  };

  return { clock, sampler, holders, revoked, read, report };
}

test(`a bounded sample estimates rates, and finds rare large responses (seed ${seed})`, () => {
  const { clock, sampler, read, report } = setUp();
  for (let i = 0; i < 290_000; i++) {
    clock.ms = i / 100;
    read(i % 10 === 0 ? "a:1" : "b:1", "/small/key");
    if (i % 100_000 === 50_000) read("c:1", "/large/key", { responseBytes: 100e6 });
  }

  let samples = 0;
  sampler.forEach(() => {
    samples++;
  });
  assert.ok(samples < 3 * samplesPerSliceMax, `${samples} samples`);

  const clients = new Map(report().clients.map((row) => [row.client, row]));
  assert.ok(Math.abs((clients.get("b:1")?.readsPerSec ?? 0) / 90_000 - 1) < 0.1);
  assert.ok(Math.abs((clients.get("c:1")?.bytesPerSec ?? 0) / (300e6 / 2.9) - 1) < 0.01);
});

test("rates cover three seconds and slow requests thirty, without waits for locks", () => {
  const { clock, read, report } = setUp();
  read("a:1", "/slow", { startMs: -700 });
  read("a:1", "/lock", { startMs: -9_000, path: "/v3lockpb.Lock/Lock" });
  for (let i = 0; i < 100; i++) read("a:1", "/fast");

  clock.ms = 2_000;
  assert.equal(report().clients[0]?.readsPerSec, 51);

  clock.ms = 3_000;
  assert.deepEqual(report().clients, []);
  assert.deepEqual(
    { key: report().slowest[0]?.keys?.from, durationMs: report().slowest[0]?.durationMs },
    { key: "/slow", durationMs: 700 },
  );

  clock.ms = 1e9;
  assert.deepEqual(report().slowest, []);
});

test("the probes of top and of a backup are left out, and a failed write counts only by its bytes", () => {
  const { clock, read, report } = setUp();
  for (const key of ["health", "\0"]) read("probe:1", key);
  const summary = () => ({ kind: "write", keys: undefined }) as const;
  for (const error of [undefined, errNoSpace, errNoSpace]) read("a:1", "", { summary, error });
  clock.ms = 1_000;

  const rows = report().clients.map(({ client, writesPerSec, bytesPerSec }) => ({
    client,
    writesPerSec,
    bytesPerSec,
  }));
  assert.deepEqual(rows, [{ client: "a:1", writesPerSec: 1, bytesPerSec: 300 }]);
});

test("requests that are rejected for overload count for their client and prefix, on all members", () => {
  const { clock, read, report } = setUp();
  for (const error of [undefined, errTooManyRequests, errTooManyRequests]) {
    read("a:1", "/a/b", { error });
  }
  clock.ms = 1_000;

  const own = report();
  const { clients, prefixes } = mergeLoad([own, { ...own, member: "other" }]);
  const rates = [...clients, ...prefixes].map(({ readsPerSec, rejectedPerSec }) => ({
    readsPerSec,
    rejectedPerSec,
  }));
  assert.deepEqual(rates, [
    { readsPerSec: 2, rejectedPerSec: 4 },
    { readsPerSec: 2, rejectedPerSec: 4 },
  ]);
});

test("connections with one request each count as one client of their host", () => {
  const { clock, read, report } = setUp();
  for (let port = 1; port <= 90; port++) read(`[::1]:${port}`, `/${port}/key`);
  for (let i = 0; i < 10; i++) read("[::1]:5000", "/key");
  clock.ms = 1_000;

  const rates = (request: Partial<LoadRequest>): readonly string[] =>
    report(request).clients.map(({ client, readsPerSec }) => `${client} ${readsPerSec}`);
  assert.deepEqual(rates({}), ["[::1]:* 90", "[::1]:5000 10"]);
  assert.deepEqual(rates({ groupBy: "host" }), ["[::1] 100"]);
  assert.equal(report().prefixes.length, rowsPerMeasureMax);
});

test("a request counts under the longest prefix within the depth that contains its keys", () => {
  const rows = [
    [{ from: "/a/b/c/d", to: "/a/b/c/d\0" }, "/a/b/"],
    [{ from: "a/b/c", to: "a/b/c\0" }, "a/b/"],
    [{ from: "plain", to: "plain\0" }, "plain"],
    [withPrefix("/a/"), "/a/"],
    [withPrefix("job-"), "job-"],
    [{ from: "/a/b/page2", to: "/a0" }, "/a/"],
    [{ from: "\0", to: undefined }, ""],
  ] as const;

  for (const [keys, prefix] of rows) {
    const { read, report } = setUp();
    read("a:1", "", { summary: () => ({ kind: "read", keys }) });
    assert.equal(report().prefixes[0]?.prefix, prefix);
  }
});

test("a transaction counts as a write of its first written key, and long keys are shortened", () => {
  const summary = (method: string, fields: Fields) =>
    summarizers.get(`/etcdserverpb.KV/${method}`)?.(
      encode(`etcdserverpb.${method}Request`, fields),
    );
  const read = { request_range: { key: "r" } };
  const nested = { request_txn: { failure: [{ request_put: { key: "w" } }] } };

  assert.deepEqual(summary("Txn", { success: [read, nested] }), {
    kind: "write",
    keys: { from: "w", to: "w\0" },
  });
  assert.equal(summary("Txn", { success: [read] })?.kind, "read");

  const long = summary("Put", { key: "k".repeat(100_000) });
  assert.deepEqual(long?.keys, withPrefix("k".repeat(summaryKeyBytesMax)));
  assert.equal(summarizers.get("/etcdserverpb.KV/Put")?.(Buffer.from([0xff]))?.keys, undefined);
});

test("merging counts a member once, and a lease for the client that used it last", () => {
  const first = setUp();
  const second = setUp();
  first.holders.hold(LeaseId(7n), 60, { user: "", address: "a:1" }, "renewal");
  second.clock.ms = 500;
  second.holders.hold(LeaseId(7n), 60, { user: "", address: "a:2" }, "renewal");
  for (const member of [first, second]) {
    member.read("b:1", "/key");
    member.clock.ms = 1_000;
  }

  const { clients } = mergeLoad([first.report(), first.report(), second.report({}, "2")]);
  assert.deepEqual(
    clients.map(({ client, readsPerSec, leases }) => `${client} ${readsPerSec} ${leases}`),
    ["b:1 2 0", "a:2 0 1"],
  );
});

for (const { title, grantMs, renewalMs, holder } of [
  { title: "a renewal just after the grant", grantMs: 0, renewalMs: 1, holder: "renewer:1" },
  { title: "a new grant of a used id", grantMs: 20_000, renewalMs: 0, holder: "granter:1" },
]) {
  test(`${title} decides the holder, in whichever order the members report`, () => {
    for (const delayMs of [-5_000, 0, 5_000]) {
      const first = setUp();
      const second = setUp();
      first.clock.ms = grantMs;
      first.holders.hold(LeaseId(7n), 60, { user: "", address: "granter:1" }, "grant");
      second.clock.ms = renewalMs;
      second.holders.hold(LeaseId(7n), 60, { user: "", address: "renewer:1" }, "renewal");
      first.clock.ms = 30_000;
      second.clock.ms = 30_000 + delayMs;

      const { clients } = mergeLoad([first.report(), second.report({}, "2")]);
      assert.deepEqual(
        clients.map(({ client, leases }) => ({ client, leases })),
        [{ client: holder, leases: 1 }],
      );
    }
  });
}

test("the table of lease holders is bounded, and revoked leases make space in it", () => {
  const { clock, holders, revoked } = setUp();
  const client = { user: "", address: "a:1" };

  for (let id = 0n; id <= heldLeasesMax; id++) holders.hold(LeaseId(id), 60, client, "grant");
  assert.deepEqual(
    { size: holders.current().size, isComplete: holders.isComplete },
    { size: heldLeasesMax, isComplete: false },
  );

  revoked.add(LeaseId(0n));
  clock.ms = 1_000;
  holders.hold(LeaseId(-1n), 600, client, "grant");
  clock.ms = 60_000;
  assert.deepEqual(
    { leases: [...holders.current().keys()], isComplete: holders.isComplete },
    { leases: [-1n], isComplete: true },
  );
});

test("requests are observed only until some time after the last report", (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const observers = new CallObservers(new FakeMember(), () => "");
  const monitor = new LoadMonitor(observers);
  assert.equal(observers.isActive, false);

  void monitor.sampler();
  t.mock.timers.tick(loadIdleMs - 1);
  void monitor.sampler();
  t.mock.timers.tick(loadIdleMs - 1);
  assert.equal(observers.isActive, true);

  t.mock.timers.tick(1);
  assert.deepEqual(
    { isActive: observers.isActive, load: observers.load },
    { isActive: false, load: undefined },
  );
});

// The limits of a load test, with members whose reports the test decides.
import assert from "node:assert/strict";
import { test } from "node:test";
import { paths } from "../../bench/load/requests.ts";
import { chargeRequest, newWriteMeter } from "../../bench/load/writeMeter.ts";
import { newAllowance, readSpent, record } from "../../src/admin/check/allowance.ts";
import { noFootprint } from "../../src/admin/check/footprint.ts";
import { LoadGuard } from "../../src/admin/check/loadGuard.ts";
import { MemberCeilings } from "../../src/admin/check/memberCeilings.ts";
import { estimatePermanentRate } from "../../src/admin/check/permanentRate.ts";
import { computeHeadroom } from "../../src/admin/check/thresholds.ts";
import { metricValues } from "../../src/admin/metrics/metricValues.ts";
import { spaceRules } from "../../src/member/space/spaceRules.ts";
import { encode, type Fields, Message } from "../../src/protocol/proto/message.ts";

const scope = { prefix: Buffer.from("/app/run/"), mayCompact: false };

const messageOf = (name: string, fields: Fields): Message =>
  Message.decode(name, encode(name, fields));

const quorlet = "quorlet_build_info 1\n";
const store = (used: number, quota = 1_000): string =>
  `etcd_server_quota_backend_bytes ${quota}\netcd_mvcc_db_total_size_in_use_in_bytes ${used}\n`;

const headroom = (page: string, { mayCompact = false } = {}) =>
  Object.fromEntries(computeHeadroom({ metrics: metricValues(page) }, { ...scope, mayCompact }));

test("the permanent rate follows from the tightest limit and the minimum of history", () => {
  const each = { ...noFootprint, storeBytes: 1_000, indexBytes: 10 };
  const estimate = (minimum: string, quota: number, index: number, load = each) => {
    const lines = [
      `quorlet_retention_min_info{value="${minimum}"} 1`,
      `quorlet_space_limit_bytes{limit="quota"} ${quota}`,
      `quorlet_space_limit_bytes{limit="index"} ${index}`,
    ];
    const metrics = metricValues(lines.join("\n"));
    return estimatePermanentRate(metrics, { fill: noFootprint, each: load })?.perSec;
  };

  assert.equal(estimate("5m", 350e6, 1e9), 1_000);
  assert.equal(estimate("50m", 350e6, 1e9), 100);
  assert.equal(estimate("5m", 350e6, 0.7e6), 200);
  assert.equal(estimate("5m", 350e6, 1e9, noFootprint), undefined);
  assert.equal(estimate("1000 revisions", 350e6, 1e9), undefined);
});

test("the headroom ends a tenth below the size at which a server acts", () => {
  assert.deepEqual(headroom(quorlet + store(100)), { storage: 575 });
  assert.deepEqual(headroom(quorlet + store(100), { mayCompact: true }), { storage: 800 });
  assert.deepEqual(headroom(store(100)), { storage: 800 });
  assert.equal(headroom(`${store(100)}etcd_mvcc_db_total_size_in_bytes 950`).file, -50);

  const disk = `${quorlet}quorlet_disk_available_bytes{directory="store"}`;
  const large = `${disk} ${spaceRules.bytes.segment + spaceRules.bytes.reserveMargin + 2e9}`;
  const withMinimum = `${large}\nquorlet_retention_min_info{value="1h"} 1`;
  const shared = `${large}\nquorlet_space_limit_bytes{limit="disk"} 1e9`;
  assert.deepEqual(headroom(large), { capacity: 675e6 });
  assert.deepEqual(headroom(withMinimum), { capacity: 405e6 });
  assert.deepEqual(headroom(withMinimum, { mayCompact: true }), { capacity: 675e6 });
  assert.deepEqual(headroom(shared), { capacity: 337.5e6 });
  assert.ok((headroom(`${disk} 0`).capacity ?? 1) < 1);

  const inMemory = 'quorlet_in_memory_info 1\nquorlet_memory_limit_bytes{share="index"} 1000';
  assert.deepEqual(headroom(quorlet + inMemory), { index: 675, capacity: 675 });
});

test("a ceiling follows other clients and compactions, but not a stalled or silent member", async () => {
  const allowance = newAllowance();
  let page = "";
  let nowMs = 0;
  const source = { call: () => Promise.resolve(undefined), metrics: () => Promise.resolve(page) };
  const member = new MemberCeilings(source, scope, allowance);
  const ceilingAt = async (text: string): Promise<number | undefined> => {
    page = text;
    nowMs = nowMs + 2_000;
    await member.update(nowMs, false);
    return member.ceilings.get("storage");
  };

  assert.equal(await ceilingAt(store(100)), 800);

  record(allowance, { ...noFootprint, storeBytes: 300, deletionBytes: 50 });
  for (const text of [store(100), store(100), "", store(350)]) {
    assert.equal(await ceilingAt(text), 800);
  }

  assert.equal(await ceilingAt(store(550)), 600);
  assert.equal(await ceilingAt(store(50)), 1_100);
});

test("without an endpoint's metrics, the limits come from its API and from the other members", async () => {
  const members = [1, 2, 3].map((ID) => ({ ID, name: `m${ID}`, clientURLs: [`url${ID}`] }));
  const responses: Record<string, Message> = {
    [paths.members]: messageOf("etcdserverpb.MemberListResponse", { members }),
    "/quorlet.Quota/List": messageOf("quorlet.QuotaListResponse", {
      quotas: [
        { prefix: "/ab/", keys_max: 1 },
        { prefix: "/app/", keys_max: 100, keys: 20 },
      ],
    }),
  };
  const pages: Record<string, string> = {
    url2: `${quorlet}${store(0)}etcd_server_id{server_id="2"} 1`,
    url3: `${quorlet}${store(0, 10)}etcd_server_id{server_id="99"} 1`,
  };
  using guard = new LoadGuard(
    {
      endpoints: ["url1"],
      call: (_, path) =>
        responses[path] ? Promise.resolve(responses[path]) : Promise.reject(new Error("denied")),
      metrics: (url) => Promise.resolve(pages[url]),
    },
    scope,
    "--compact",
  );

  assert.match((await guard.start()).join(), /cannot read \/metrics of m1, m3,/);
  const { keys, storeBytes } = await guard.free();
  assert.deepEqual({ keys, storeBytes }, { keys: 70, storeBytes: 675 });
});

test("a plan does not wait for an endpoint that has never responded", async () => {
  let hasStarted = false;
  const unreachable = (): Promise<undefined> =>
    hasStarted ? new Promise(() => {}) : Promise.resolve(undefined);
  using guard = new LoadGuard(
    {
      endpoints: ["up", "down"],
      call: () => Promise.reject(new Error("denied")),
      metrics: (url) => (url === "up" ? Promise.resolve(store(100)) : unreachable()),
    },
    scope,
    "--compact",
  );

  assert.match((await guard.start()).join(), /cannot read \/metrics of down,/);

  hasStarted = true;
  assert.equal((await guard.free()).storeBytes, 800);
});

test("the meter counts existing keys, and one revision for each transaction", () => {
  const meter = newWriteMeter(newAllowance());
  const send = (path: string, type: string, fields: Fields) => {
    assert.equal(chargeRequest(meter, path, encode(type, fields)), undefined);
    const { keys, revisions } = readSpent(meter.allowance);
    return { keys, revisions };
  };

  const success = ["a", "b"].map((key) => ({ request_put: { key } }));
  const afterTxn = send(paths.txn, "etcdserverpb.TxnRequest", { success });
  assert.deepEqual(afterTxn, { keys: 2, revisions: 1 });

  const afterPut = send(paths.put, "etcdserverpb.PutRequest", { key: "a" });
  assert.deepEqual(afterPut, { keys: 2, revisions: 2 });

  const afterLock = send(paths.lock, "v3lockpb.LockRequest", { name: "l", lease: 255 });
  assert.deepEqual(afterLock, { keys: 3, revisions: 3 });

  meter.allowance.ceilings.fill(0);
  const afterUnlock = send(paths.unlock, "v3lockpb.UnlockRequest", { key: "l/ff" });
  assert.deepEqual(afterUnlock, { keys: 2, revisions: 4 });

  const afterDelete = send(paths.delete, "etcdserverpb.DeleteRangeRequest", { key: "a" });
  assert.deepEqual(afterDelete, { keys: 1, revisions: 5 });

  const afterEmptyTxn = send(paths.txn, "etcdserverpb.TxnRequest", {});
  assert.deepEqual(afterEmptyTxn, { keys: 1, revisions: 5 });
});

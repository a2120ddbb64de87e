// Replicated settings and quotas on members with a virtual clock.

import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId } from "../../src/base/brand.ts";
import { errNoSpace } from "../../src/base/errors.ts";
import { features } from "../../src/base/features.ts";
import { silentLog } from "../../src/base/ports.ts";
import { quotaRequest, settingRequest } from "../../src/protocol/proto/configCodec.ts";
import { encodeDeleteRangeRequest } from "../../src/protocol/proto/encodeRequests.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { CommandKind } from "../../src/state/apply/command.ts";
import { quotasMax, settingsMax } from "../../src/state/config/clusterConfig.ts";
import { computeCharge } from "../../src/state/mvcc/prefixQuotas.ts";
import { IncomingSteps } from "../../src/storage/incomingSteps.ts";
import { MemoryBackend } from "../../src/storage/memory/memoryBackend.ts";
import { MemoryEngine } from "../../src/storage/memory/memoryEngine.ts";
import type { StoreBackend } from "../../src/storage/storeBackend.ts";
import { LocalCluster, type LocalOptions } from "../support/localCluster.ts";
import { compact, kindOf, propose, put, type Result, remove } from "./support.ts";

function started(count: number, options: LocalOptions = {}): LocalCluster {
  const cluster = new LocalCluster(count, 1, { release: "0.7.0", ...options });
  cluster.tick(40);
  cluster
    .leader()
    .service.useFeature(features.settings, { onResult() {}, onRejected: assert.fail });
  cluster.tick(1);
  return cluster;
}

const setting = (cluster: LocalCluster, name: string, text: string): Result =>
  propose(
    cluster.leader(),
    CommandKind.setting,
    settingRequest.encode(new Writer(), { name, text }),
  );

const quota = (cluster: LocalCluster, prefix: string, bytesMax: number): Result =>
  propose(
    cluster.leader(),
    CommandKind.quota,
    quotaRequest.encode(new Writer(), { prefix, bytesMax, keysMax: 0 }),
  );

function outcomeOf(cluster: LocalCluster, result: Result): string {
  cluster.tick(1);
  return result.outcome?.kind === "rejected" ? result.outcome.error.message : kindOf(result);
}

const storeOf = (cluster: LocalCluster) => cluster.leader().internals.applier.store;

test("all members have the same use after a count, a compaction, a restart and a snapshot", () => {
  const cluster = started(3, { compaction: { snapshotEntries: 4, catchUpEntries: 2 } });
  const leader = cluster.leader();
  const [restarted = leader.id, lagging = leader.id] = cluster.ids.filter((id) => id !== leader.id);
  cluster.crash(lagging);
  for (const key of ["a/1", "a/1", "a/2", "a0", "a"]) outcomeOf(cluster, put(leader, key, "12345"));
  quota(cluster, "a/", 1_000_000);
  put(leader, "a/3", "12345");
  remove(leader, "a/2");

  const expectUse = (use: { keys: number; dataBytes: number; usedBytes: number }): void => {
    cluster.tick(40);
    const expected = { prefix: "a/", bytesMax: 1_000_000, keysMax: 0, isCounting: false };
    for (const { service } of cluster.members.values()) {
      assert.deepEqual(service.config.replicated.quotas(), [{ ...expected, ...use }]);
    }
  };

  expectUse({
    keys: 2,
    dataBytes: 4 * 8 + 3,
    usedBytes: 3 * computeCharge(3, 5, true) + computeCharge(3, 5, false),
  });

  compact(leader, storeOf(cluster).revision);
  for (let i = 0; i < 20; i++) outcomeOf(cluster, put(leader, "other", ""));
  cluster.crash(restarted);
  cluster.start(restarted);
  cluster.start(lagging);
  expectUse({ keys: 2, dataBytes: 2 * 8, usedBytes: 2 * computeCharge(3, 5, true) });
  assert.equal(cluster.member(lagging).internals.numbers().counters.snapshots.received.size, 1);
});

test("a large deletion across several quotas is counted in each of them", () => {
  const cluster = started(1);
  const leader = cluster.leader();
  for (const prefix of ["e/", "cc/", "removed", "b/", "ddd/", "\xff"]) quota(cluster, prefix, 1e9);
  quota(cluster, "removed", 0);
  for (const [prefix, count] of Object.entries({
    "a/": 5,
    "b/": 10_001,
    "c/": 5,
    "ddd/": 600,
    "e/": 2,
  })) {
    for (let i = 0; i < count; i++) put(leader, `${prefix}${10_000 + i}`, "");
  }
  cluster.tick(20);

  const range = { key: Buffer.from("a"), rangeEnd: Buffer.from("e/10001"), prevKv: false };
  propose(leader, CommandKind.deleteRange, encodeDeleteRangeRequest(new Writer(), range));
  cluster.tick(20);

  assert.deepEqual(
    leader.service.config.replicated
      .quotas()
      .map(({ prefix, keys, dataBytes }) => ({ prefix, keys, dataBytes })),
    [
      { prefix: "b/", keys: 0, dataBytes: 2 * 10_001 * 7 },
      { prefix: "cc/", keys: 0, dataBytes: 0 },
      { prefix: "ddd/", keys: 0, dataBytes: 2 * 600 * 9 },
      { prefix: "e/", keys: 1, dataBytes: 3 * 7 },
      { prefix: "\xff", keys: 0, dataBytes: 0 },
    ],
  );
});

test("the storage quota can be changed during its alarm, and removing it clears the alarm", () => {
  const cluster = started(3);
  const leader = cluster.leader();
  outcomeOf(cluster, put(leader, "large", Buffer.alloc(10_000)));

  for (const remedy of ["1MB", ""]) {
    assert.equal(outcomeOf(cluster, setting(cluster, "storage-quota", "2KiB")), "done");
    cluster.tick(20);
    assert.equal(outcomeOf(cluster, put(leader, "k", "v")), errNoSpace.message);

    assert.equal(outcomeOf(cluster, setting(cluster, "storage-quota", remedy)), "done");
    cluster.tick(20);
    assert.deepEqual(leader.service.alarms(), []);
    assert.equal(outcomeOf(cluster, put(leader, "k", "v")), "put");
  }
});

test("retention takes effect without a restart, unless a flag overrides it", () => {
  for (const autoCompaction of [false, true]) {
    const cluster = started(1, { turnedOff: { autoCompaction } });
    for (let i = 0; i < 3; i++) outcomeOf(cluster, put(cluster.leader(), "k", "v"));

    setting(cluster, "retention", "2s");
    cluster.tick(15);
    assert.equal(storeOf(cluster).compactedRevision, -1);

    cluster.tick(15);
    assert.equal(storeOf(cluster).compactedRevision, autoCompaction ? -1 : 4);
  }
});

test("early compaction keeps the store below its quota, and never removes the minimum", () => {
  const warnings: string[] = [];
  const cluster = started(1, {
    log: { ...silentLog, warn: (message) => void warnings.push(message) },
  });
  const leader = cluster.leader();
  setting(cluster, "storage-quota", "100kB");
  setting(cluster, "retention-min", "3s");
  const write = (bytes: number): string => {
    const outcome = outcomeOf(cluster, put(leader, "k", Buffer.alloc(bytes)));
    const { revision, compactedRevision } = storeOf(cluster);
    // There is at most one write in each tick of 100 ms.
    if (outcome === "put" && bytes === 1_000) {
      assert.ok(compactedRevision <= Math.max(0, revision - 29));
    }
    return outcome;
  };

  for (let i = 0; i < 300; i++) assert.equal(write(1_000), "put");
  const { earlyCompactions } = leader.service.config.history();
  assert.ok(earlyCompactions > 2);
  assert.equal(warnings.filter((text) => text.includes("history early")).length, earlyCompactions);

  // Three seconds of these writes do not fit.
  assert.ok(Array.from({ length: 20 }, () => write(10_000)).includes(errNoSpace.message));
});

test("after a restart, the recorded times decide which history is older than the minimum", () => {
  const cluster = started(1, { wallStartMs: () => Date.UTC(2026, 0) });
  const id = MemberId(1n);
  const write = (): string => outcomeOf(cluster, put(cluster.leader(), "k", Buffer.alloc(10_000)));
  for (let i = 0; i < 5; i++) write();
  cluster.tick(700);
  for (let i = 0; i < 5; i++) write();

  cluster.crash(id);
  cluster.start(id);
  cluster.tick(10);
  setting(cluster, "storage-quota", "60kB");
  setting(cluster, "retention-min", "1m");
  cluster.tick(50);

  assert.equal(storeOf(cluster).compactedRevision, 6);
});

test("a full prefix causes an early compaction, but only one that frees space for it", () => {
  const cluster = started(3);
  const write = (key: string, bytes: number): string =>
    outcomeOf(cluster, put(cluster.leader(), key, Buffer.alloc(bytes)));
  setting(cluster, "retention-min", "3s");
  quota(cluster, "a/", 100_000);
  for (const key of ["other", "other", "a/1", "other"]) write(key, 50_000);
  cluster.tick(100);

  assert.equal(write("a/2", 0), "put");
  assert.match(write("a/3", 50_000), /free their space after about 3s \(retention-min\)/);
  assert.match(write("a/3", 100_000), /write less at once/);

  assert.equal(write("a/1", 0), "put");
  const { revision } = storeOf(cluster);
  cluster.tick(25);
  assert.equal(storeOf(cluster).compactedRevision, -1);

  cluster.tick(25);
  assert.equal(storeOf(cluster).compactedRevision, revision);
  assert.equal(write("a/3", 50_000), "put");
});

/** Makes space short, so that automatic compaction does not wait for watchers. */
function fillQuota(cluster: LocalCluster): void {
  put(cluster.leader(), "large", Buffer.alloc(50_000));
  assert.equal(outcomeOf(cluster, setting(cluster, "storage-quota", "60kB")), "done");
}

test("an automatic defragmentation writes only what the disk has space for", (t) => {
  const { size } = MemoryEngine.prototype;
  // Nine tenths of each page are empty.
  t.mock.method(MemoryEngine.prototype, "size", function (this: MemoryEngine) {
    const bytes = 10 * size.call(this).inUseBytes;
    return { inUseBytes: bytes, allocatedBytes: bytes };
  });
  const writes = t.mock.method(IncomingSteps.prototype, "change").mock;
  const begins = t.mock.method(MemoryBackend.prototype, "begin").mock;

  for (const { freeBytes, laterFreeBytes, expected } of [
    { freeBytes: 3e6, laterFreeBytes: 3e6, expected: "not started" },
    { freeBytes: 6e6, laterFreeBytes: 2e6, expected: "stopped" },
    { freeBytes: 6e6, laterFreeBytes: 6e6, expected: "finished" },
  ] as const) {
    const lines: string[] = [];
    const record = (text: string, fields?: object): void =>
      void lines.push(text + JSON.stringify(fields));
    const cluster = started(1, { log: { ...silentLog, info: record, warn: record } });

    const defragment = (): void => {
      cluster.leader().service.defragment({ onResult() {}, onRejected: assert.fail });
      cluster.tick(5);
      assert.match(`${lines.splice(0)}`, /finished defragmenting/);
    };

    defragment();
    const backend = begins.calls.at(-1)?.this as StoreBackend;
    writes.resetCalls();
    backend.freeBytes = () => (writes.callCount() === 0 ? freeBytes : laterFreeBytes);

    for (let i = 0; i <= 30; i++) put(cluster.leader(), `k${i % 30}`, Buffer.alloc(100_000));
    cluster.tick(5);
    outcomeOf(cluster, compact(cluster.leader(), storeOf(cluster).revision));
    setting(cluster, "retention-min", "1h");
    setting(cluster, "storage-quota", "32MB");
    cluster.tick(30);

    assert.match(
      `${lines.splice(0)}`,
      expected === "finished" ? /finished defragmenting/ : /more disk space/,
    );
    assert.equal(writes.callCount() === 0, expected === "not started");
    assert.ok(backend.engine.size().inUseBytes > 30e6, "all rows remain");

    // An operator's request is not limited.
    defragment();
  }
});

test("retention counts from the stored times of revisions, unless the clock is implausible", () => {
  for (const { downDays, compacted } of [
    { downDays: 0, compacted: 3 },
    { downDays: 1, compacted: 4 },
    { downDays: 365, compacted: 3 },
  ]) {
    let wallStartMs = Date.UTC(2026, 0);
    const cluster = started(1, { wallStartMs: () => wallStartMs });
    for (const ticks of [1, 700, 30]) {
      put(cluster.leader(), "k", "v");
      cluster.tick(ticks);
    }

    cluster.crash(MemberId(1n));
    wallStartMs += downDays * 86_400_000;
    cluster.start(MemberId(1n), { autoCompaction: { mode: "periodic", periodMs: 60_000 } });
    cluster.tick(30);
    assert.equal(storeOf(cluster).compactedRevision, -1, "watchers can resume");

    fillQuota(cluster);
    cluster.tick(30);
    assert.equal(storeOf(cluster).compactedRevision, compacted, `after ${downDays} days`);
  }
});

test("retention counts neither a step of the clock, nor a wrong date that outlasts a restart", () => {
  for (const { aheadMs, restarts } of [
    { aheadMs: 50_000, restarts: 0 },
    { aheadMs: 365 * 86_400_000, restarts: 2 },
  ]) {
    let wallStartMs = Date.UTC(2026, 0);
    const cluster = started(1, { wallStartMs: () => wallStartMs });
    const write = (): void => {
      put(cluster.leader(), "k", "v");
      cluster.tick(100);
    };

    write();
    write();

    wallStartMs += aheadMs;
    for (let i = 0; i < restarts; i++) {
      cluster.crash(MemberId(1n));
      cluster.start(MemberId(1n));
      cluster.tick(30);
      write();
    }

    assert.equal(outcomeOf(cluster, setting(cluster, "retention", "60s")), "done");
    fillQuota(cluster);
    cluster.tick(30);

    assert.ok(storeOf(cluster).compactedRevision <= 0, `${aheadMs} ms ahead`);
  }
});

test("the numbers of settings and quotas are limited", () => {
  const cluster = started(1);
  for (let i = 0; i < settingsMax; i++) setting(cluster, `user.${i}.watchers`, "1");
  assert.match(
    outcomeOf(cluster, setting(cluster, "user.x.watchers", "1")),
    /at most 5000 settings/,
  );
  assert.equal(outcomeOf(cluster, setting(cluster, "retention", "1h")), "done");

  for (let i = 0; i < quotasMax; i++) quota(cluster, `${i}/`, 1);
  const last = quota(cluster, "x", 1);
  const { config } = cluster.leader().internals.applier;
  cluster.leader().turn();
  assert.equal(config.quotas().length, quotasMax);
  assert.match(
    last.outcome?.kind === "rejected" ? last.outcome.error.message : "",
    /at most 10000 quotas/,
  );
});

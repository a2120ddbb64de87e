// Quotas of prefixes that do not fit, and floods of leases.
import assert from "node:assert/strict";
import { test } from "node:test";
import { shortageWarnings } from "../../../src/api/quotaWarnings.ts";
import { MemberId } from "../../../src/base/brand.ts";
import { errTooManyLeases } from "../../../src/base/errors.ts";
import { features } from "../../../src/base/features.ts";
import { quotaRequest } from "../../../src/protocol/proto/configCodec.ts";
import { encodeDeleteRangeRequest } from "../../../src/protocol/proto/encodeRequests.ts";
import { encodeLeaseGrantRequest } from "../../../src/protocol/proto/leaseCodec.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { CommandKind } from "../../../src/state/apply/command.ts";
import { LocalCluster } from "../../support/localCluster.ts";
import { compact, kindOf, propose, put } from "../support.ts";

const mib = 2 ** 20;

function started(...limits: readonly number[]): LocalCluster {
  const cluster = new LocalCluster(limits.length, 1, { release: "0.7.0" });
  for (const [i, indexBytes] of limits.entries()) {
    cluster.crash(MemberId(BigInt(i + 1)));
    cluster.start(MemberId(BigInt(i + 1)), { thresholds: { memoryLimits: { indexBytes } } });
  }
  cluster.tick(60);
  cluster
    .leader()
    .service.useFeature(features.settings, { onResult() {}, onRejected: assert.fail });
  cluster.tick(1);
  return cluster;
}

function setQuota(cluster: LocalCluster, bytesMax: number): void {
  const body = quotaRequest.encode(new Writer(), { prefix: "a/", bytesMax, keysMax: 0 });
  propose(cluster.leader(), CommandKind.quota, body);
  cluster.tick(20);
}

/** Sends many grants at once, several times. @returns how many were granted. */
function flood(
  cluster: LocalCluster,
  user: string,
  { rounds, atOnce = 500 }: { rounds: number; atOnce?: number },
): number {
  const { service } = cluster.leader();
  let granted = 0;
  for (let round = 0; round < rounds; round++, cluster.tick(2)) {
    for (let i = 0; i < atOnce; i++) {
      const request = { id: service.leases.pickId(), ttlSec: 3_600 };
      service.propose(CommandKind.leaseGrant, encodeLeaseGrantRequest(new Writer(), request), {
        user,
        onOutcome: ({ kind }) => {
          granted += Number(kind === "leaseGrant");
        },
        onRejected: (error) => assert.equal(error, errTooManyLeases),
      });
    }
  }
  return granted;
}

test("every member compares the quotas with the memory of the smallest voter", () => {
  const cluster = started(1_024 * mib, 48 * mib, 1_024 * mib);
  const warnings = () =>
    [...cluster.members.values()].flatMap(({ service }) => [...shortageWarnings(service)]);

  setQuota(cluster, 500e6);
  assert.equal(warnings().length, 3);
  for (const warning of warnings()) {
    assert.match(warning, /500 MB.* memory of m?2,.* a sum of 25MB, or a memory budget of \d/);
  }

  setQuota(cluster, 25e6);
  assert.deepEqual(warnings(), []);
});

test("a flood of leases is rejected before the alarm, and other users still get leases", () => {
  const cluster = started(mib);
  const granted = flood(cluster, "team", { rounds: 10 });
  assert.ok(granted > 0.9 * 4_096 && granted < 4_096, `${granted}`);
  assert.ok(flood(cluster, "other", { rounds: 1 }) > 100);

  const { internals, service } = cluster.leader();
  assert.equal(internals.numbers().leaseFlood()?.client, "team");
  assert.deepEqual(service.alarms(), []);
});

test("floods of many users together do not raise the alarm", () => {
  const cluster = started(mib);
  for (const user of "abcd") flood(cluster, user, { rounds: user === "a" ? 8 : 1 });
  assert.deepEqual(cluster.leader().service.alarms(), []);
});

test("leases are limited by the heap too", () => {
  const cluster = started(1_024 * mib);
  const id = cluster.leader().id;
  cluster.crash(id);
  cluster.start(id, { thresholds: { memoryLimits: { objectBytes: mib / 4 } } });
  cluster.tick(60);

  const granted = flood(cluster, "team", { rounds: 5 });
  assert.ok(granted > 1_000 && granted < 2_048, `${granted}`);
});

test("leases are granted when keys fill a minority's memory, or the last percent of all", () => {
  for (const { rounds, limits } of [
    { rounds: 3, limits: [8 * mib, 64 * mib, 64 * mib] },
    { rounds: 2, limits: [32 * mib] },
  ] as const) {
    const cluster = started(...limits);
    const numbers = () => cluster.leader().internals.numbers();

    flood(cluster, "", { rounds });
    for (let i = 0, left: number = limits[0]; left > 0.009 * limits[0]; i++) {
      put(cluster.leader(), `${i}/`.padEnd(Math.max(66_000, Math.min(mib, left / 2)), "x"), "");
      cluster.tick(2);
      left = limits[0] - numbers().memory.indexBytes;
    }

    assert.equal(numbers().leaseFlood(), undefined);
    assert.equal(flood(cluster, "", { rounds: 1, atOnce: 10 }), 10);
  }
});

test("a quota that does not fit beside the existing leases does not stop their grants", () => {
  const cluster = started(mib);
  flood(cluster, "team", { rounds: 4 });
  setQuota(cluster, 450_000);
  assert.equal([...shortageWarnings(cluster.leader().service)].length, 1);
  assert.equal(flood(cluster, "team", { rounds: 1 }), 500);
});

test("a prefix can fill a quota that fits after a flood of leases, also twice and with long keys", () => {
  const cluster = started(4 * mib);
  const { service, internals } = cluster.leader();
  setQuota(cluster, 2 * mib);
  assert.deepEqual([...shortageWarnings(service)], []);
  assert.ok(flood(cluster, "team", { rounds: 10 }) < 4_096);

  const fill = (round: number): void => {
    for (let i = 0; i < 30; i++) put(cluster.leader(), `a/${round}/${i}/`.padEnd(53_000, "x"), "");
    cluster.tick(20);
  };

  fill(0);
  const all = { key: Buffer.from("a/"), rangeEnd: Buffer.from("a0"), prevKv: false };
  propose(cluster.leader(), CommandKind.deleteRange, encodeDeleteRangeRequest(new Writer(), all));
  cluster.tick(5);
  compact(cluster.leader(), service.status().revision);
  cluster.tick(20);

  fill(1);
  assert.equal(internals.applier.store.keyCount, 2 * 19);

  const other = put(cluster.leader(), "b/key", "v");
  cluster.tick(5);
  assert.equal(kindOf(other), "put");
});

// Quotas of prefixes that do not fit, and floods of leases.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId } from "../../src/base/brand.ts";
import { errTooManyLeases } from "../../src/base/errors.ts";
import { quotaRequest } from "../../src/protocol/proto/configCodec.ts";
import { encodeDeleteRangeRequest } from "../../src/protocol/proto/encodeRequests.ts";
import { encodeLeaseGrantRequest } from "../../src/protocol/proto/leaseCodec.ts";
import { Writer } from "../../src/protocol/proto/writer.ts";
import { shortageWarnings } from "../../src/server/api/quotaWarnings.ts";
import { CommandKind } from "../../src/state/apply/command.ts";
import { LocalCluster } from "../support/localCluster.ts";
import { compact, kindOf, propose, put } from "./support.ts";

const mib = 2 ** 20;

function started(...limits: readonly number[]): LocalCluster {
  const cluster = new LocalCluster(limits.length, 1, { release: "0.7.0" });
  for (const [i, indexBytes] of limits.entries()) {
    cluster.crash(MemberId(BigInt(i + 1)));
    cluster.start(MemberId(BigInt(i + 1)), { thresholds: { memoryLimits: { indexBytes } } });
  }
  cluster.tick(60);
  cluster.leader().service.useFeature("settings", { onResult() {}, onRejected: assert.fail });
  cluster.tick(1);
  return cluster;
}

function setQuota(cluster: LocalCluster, bytesMax: number): void {
  const body = quotaRequest.encode(new Writer(), { prefix: "a/", bytesMax, keysMax: 0 });
  propose(cluster.leader(), CommandKind.quota, body);
  cluster.tick(20);
}

/** Sends 500 grants at once, several times. @returns how many were granted. */
function flood(cluster: LocalCluster, user: string, rounds: number): number {
  const { service } = cluster.leader();
  let granted = 0;
  for (let round = 0; round < rounds; round++, cluster.tick(2)) {
    for (let i = 0; i < 500; i++) {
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
  for (const warning of warnings())
    assert.match(warning, /500 MB.* memory of m?2,.* a sum of 25MB, or a memory budget of \d/);
  setQuota(cluster, 25e6);
  assert.deepEqual(warnings(), []);
});

test("a flood of leases is rejected before the alarm, and other users still get leases", () => {
  const cluster = started(mib);
  const granted = flood(cluster, "team", 10);
  assert.ok(granted > 0.9 * 4_096 && granted < 4_096, `${granted}`);
  assert.ok(flood(cluster, "other", 1) > 100);
  const { internals, service } = cluster.leader();
  assert.equal(internals.numbers().leaseFlood()?.client, "team");
  assert.deepEqual(service.alarms(), []);
});

test("a prefix can fill a quota that fits after a flood of leases, also twice and with long keys", () => {
  const cluster = started(4 * mib);
  const { service, internals } = cluster.leader();
  setQuota(cluster, 2 * mib);
  assert.deepEqual([...shortageWarnings(service)], []);
  assert.ok(flood(cluster, "team", 10) < 4_096);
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

// The NOSPACE alarm for an index of keys that outgrows the memory budget.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId } from "../../../src/base/brand.ts";
import { errNoSpace } from "../../../src/base/errors.ts";
import { silentLog } from "../../../src/base/ports.ts";
import { encodeDeleteRangeRequest } from "../../../src/protocol/proto/encodeRequests.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import { CommandKind } from "../../../src/state/apply/command.ts";
import { LocalCluster } from "../../support/localCluster.ts";
import { compact, kindOf, propose, put } from "../support.ts";

const m1 = MemberId(1n);
const m2 = MemberId(2n);
const small = { thresholds: { memoryLimits: { indexBytes: 2_000 } } };
const longKey = (name: string): string => name.padEnd(800, "-");

function started(smallMembers: readonly MemberId[]) {
  const warnings: string[] = [];
  const log = { ...silentLog, warn: (message: string) => void warnings.push(message) };
  const cluster = new LocalCluster(3, 1, { log });
  for (const id of smallMembers) restart(cluster, id, small);
  cluster.tick(40);

  const write = (name: string): string => {
    const result = put(cluster.leader(), longKey(name), "v");
    cluster.tick(30);
    return result.outcome?.kind === "rejected" ? result.outcome.error.message : kindOf(result);
  };
  return { cluster, warnings, write };
}

function restart(cluster: LocalCluster, id: MemberId, settings = {}): void {
  cluster.crash(id);
  cluster.start(id, settings);
  cluster.tick(60);
}

test("a warning precedes the alarm, which ends when keys are deleted and compacted", () => {
  const { cluster, warnings, write } = started([m1, m2]);

  assert.deepEqual(["a", "b"].map(write), ["put", "put"]);
  assert.match(warnings.join(), /index of keys is approaching its share/);

  assert.deepEqual(["c", "d"].map(write), ["put", errNoSpace.message]);
  assert.match(warnings.join(), /no memory is left for the index of keys/);
  assert.equal(cluster.member(m1).service.status().isOutOfMemory, true);

  restart(cluster, m1, small);
  restart(cluster, m2, small);
  assert.equal(cluster.leader().service.alarms().length, 2);

  // The compaction keeps these tombstones, and no later revision can be written.
  const all = { key: Buffer.from("a"), rangeEnd: Buffer.from("z"), prevKv: false };
  propose(cluster.leader(), CommandKind.deleteRange, encodeDeleteRangeRequest(new Writer(), all));
  cluster.tick(5);
  compact(cluster.leader(), cluster.leader().service.status().revision);
  cluster.tick(60);
  assert.equal(write("d"), "put");
});

test("the alarm ends when the members are restarted with more memory", () => {
  const { cluster, write } = started([m1, m2]);
  assert.equal(["a", "b", "c", "d"].map(write).at(-1), errNoSpace.message);

  restart(cluster, m1);
  restart(cluster, m2);
  assert.equal(write("d"), "put");
});

test("one voter with less memory warns, and does not stop the writes of the cluster", () => {
  const { warnings, write } = started([m1]);
  assert.deepEqual(["a", "b", "c", "d"].map(write), ["put", "put", "put", "put"]);
  assert.match(warnings.join(), /index of keys has reached its share/);
});

test("deleting 30% of the keys and compacting once ends the alarm, also above the limit", () => {
  const cluster = new LocalCluster(1, 1);
  restart(cluster, m1, { thresholds: { memoryLimits: { indexBytes: 76_000 } } });
  const member = cluster.leader();
  for (let i = 0; i < 100; i++) put(member, longKey(`${100 + i}`), "v");
  cluster.tick(30);
  assert.equal(member.service.alarms().length, 1);

  const range = { key: Buffer.from("100"), rangeEnd: Buffer.from("130"), prevKv: false };
  propose(member, CommandKind.deleteRange, encodeDeleteRangeRequest(new Writer(), range));
  cluster.tick(5);
  compact(member, member.service.status().revision);
  cluster.tick(30);
  assert.deepEqual(member.service.alarms(), []);
});

// What a member and doctor say about retention-min, and the rate that it allows.
import assert from "node:assert/strict";
import { test } from "node:test";
import { minimumProblems, parseMinimumStop } from "../../../src/admin/doctor/minimum.ts";
import { metricValues } from "../../../src/admin/metrics/metricValues.ts";
import { features } from "../../../src/base/features.ts";
import { type LogFields, silentLog } from "../../../src/base/ports.ts";
import { logTexts } from "../../../src/member/logTexts.ts";
import { computeSustainableRate } from "../../../src/member/space/minimumPolicy.ts";
import { quotaRequest } from "../../../src/protocol/proto/configCodec.ts";
import { Writer } from "../../../src/protocol/proto/writer.ts";
import type { SpaceAdvice } from "../../../src/protocol/usage/advice.ts";
import { writeSpace } from "../../../src/server/metrics/spaceFamilies.ts";
import { CommandKind } from "../../../src/state/apply/command.ts";
import { MetricsText } from "../../../src/telemetry/metricsText.ts";
import type { LocalOptions } from "../../support/localCluster.ts";
import { propose, put, remove } from "../support.ts";
import { mib, minuteMs } from "./situations.ts";
import { disksOf, kib, SizedCluster } from "./sizedDisks.ts";

const quota = { bytes: 400 * kib };

function start(options: LocalOptions, diskKib = 9_000) {
  const warnings = new Map<string, LogFields | undefined>();
  const warn = (message: string, fields?: LogFields): void => void warnings.set(message, fields);
  const sized = new SizedCluster(disksOf(diskKib), { log: { ...silentLog, warn }, ...options });
  return { sized, warnings };
}

function askDoctor(sized: SizedCluster, space?: SpaceAdvice): readonly string[] {
  const text = new MetricsText();
  writeSpace(text, sized.leader.internals.numbers());
  const minimumStop = parseMinimumStop(metricValues(text.take()));
  const status = {
    leader: "1",
    version: "",
    commitIndex: 1,
    appliedIndex: 1,
    errors: [],
    links: {},
  };
  const members = [{ id: "1", name: "m1", isLearner: false, status: { ...status, minimumStop } }];
  const problems = minimumProblems(members, (...words) => words.join(" "), space);
  return Array.from(problems, ({ problem, remedy }) => `${problem} ${remedy}`);
}

test("the history of the minimum must fit beside the live keys", () => {
  const rate = (limit: number, live: number, minutes: number): number => {
    const use = { bytes: limit * mib, liveBytes: live * mib, bytesPerWrite: 1_000 };
    return Math.round(computeSustainableRate(use, minutes * minuteMs));
  };
  assert.equal(rate(256, 0, 5), 767);
  assert.equal(rate(256, 0, 60), 64);
  assert.equal(rate(256, 115, 5), 384);
  assert.equal(rate(256, 250, 5), 0);
  assert.equal(rate(Infinity, 250, 5), Infinity);
});

test("the log and doctor name the minimum that fills the quota, and their command ends the stop", () => {
  const { sized, warnings } = start({ quota, initialRetentionMin: "4m" });
  assert.ok(sized.writeUpTo(200) < 200);
  sized.cluster.tick(20);

  assert.deepEqual(warnings.get(logTexts.minimumStopsWrites), {
    limit: "quota",
    "retention-min": "4m",
    fits: "about 0.34 writes per second",
    remedy: "raise the limit, or keep less history with: quorlet config set retention-min 1m",
  });
  assert.match(askDoctor(sized).join(), /m1 has reached its quota.* 0\.34 .*set retention-min 1m,/);

  const liveKeys: SpaceAdvice = { step: "delete", largest: undefined, copyBytes: 0, text: "" };
  assert.deepEqual(askDoctor(sized, liveKeys), [], "a count of the keys overrules the estimate");

  sized.set("retention-min", "1m");
  sized.cluster.tick(700);
  assert.equal(sized.write(), "put");
  assert.deepEqual(askDoctor(sized), []);
});

test("the rate that a member reports does fit", () => {
  const options = { quota, initialRetentionMin: "1m" };
  const stopped = start(options).sized;
  stopped.writeUpTo(200);
  stopped.cluster.tick(20);
  const { writesPerSec } = stopped.leader.internals.numbers().minimumStop ?? assert.fail();

  const { sized } = start(options);
  const ticks = Math.ceil(10 / writesPerSec);
  for (let i = 0; i < 300; i++) {
    assert.equal(sized.finish(put(sized.leader, "key", Buffer.alloc(4 * kib)), ticks), "put");
  }
});

test("a minimum of revisions that fills the disk gets a lower one, but no rate", () => {
  const { sized } = start({ initialRetentionMin: "1000 revisions" }, 400);
  assert.ok(sized.writeUpTo(200) < 200);
  sized.cluster.tick(20);
  assert.match(askDoctor(sized).join(), /its disk\. Keep .* retention-min '2\d revisions'/);
});

test("the minimum is named for the index and for the quota of a prefix", () => {
  const thresholds = { memoryLimits: { indexBytes: 40_000 } };
  const { sized: indexed } = start({ thresholds, initialRetentionMin: "1h" });
  for (let i = 0; i < 70; i++) {
    const key = `${i}`.padEnd(800, "-");
    indexed.finish(put(indexed.leader, key, ""));
    indexed.finish(remove(indexed.leader, key));
  }
  assert.match(askDoctor(indexed).join(), /limit of its index.*retention-min 5m/);

  const { sized } = start({ initialRetentionMin: "1h" });
  sized.leader.service.useFeature(features.settings, { onResult() {}, onRejected: assert.fail });
  const body = quotaRequest.encode(new Writer(), { prefix: "k", bytesMax: 200 * kib, keysMax: 0 });
  sized.finish(propose(sized.leader, CommandKind.quota, body), 20);
  assert.ok(sized.writeUpTo(100) < 100);
  sized.cluster.tick(20);
  assert.match(askDoctor(sized).join(), /a prefix has reached its quota/);
});

test("the minimum is not blamed if live keys fill the quota", () => {
  const { sized, warnings } = start({ quota, initialRetentionMin: "1h" });
  for (let i = 0; i < 120; i++) sized.finish(put(sized.leader, `key${i}`, Buffer.alloc(4 * kib)));

  assert.equal(sized.leader.service.alarms().length, 1);
  assert.equal(warnings.has(logTexts.minimumStopsWrites), false);
  assert.deepEqual(askDoctor(sized), []);
});

test("a member warns if the minimum may keep less than its flag asks for", () => {
  const autoCompaction = { mode: "periodic", periodMs: 60 * minuteMs } as const;
  const findRemedy = (initialRetentionMin: string) => {
    const { warnings } = start({ autoCompaction, initialRetentionMin });
    return warnings.get(logTexts.minimumKeepsLess)?.remedy;
  };

  const remedy = "to stop writes instead, run: quorlet config set retention-min 1h";
  assert.deepEqual(["5m", "9 revisions"].map(findRemedy), [remedy, remedy]);
  assert.deepEqual(["1h", ""].map(findRemedy), [undefined, undefined]);
});

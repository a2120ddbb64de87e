// The usage scan against a plain count of the changes that a test has made.
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { type UsageRequest, usageNameBytesMax } from "../../../../src/protocol/usage/report.ts";
import { scaled } from "../../../support/scale.ts";
import { bytes, StoreHarness } from "../support.ts";

const request: UsageRequest = {
  prefix: "",
  separator: "/",
  depth: 2,
  limit: 3,
  serializable: true,
};
const allKeys = [{ from: bytes(""), to: undefined }];
const smallSteps = { keys: 3, rows: 3, bytes: 1 << 20, batchRows: 7 };

interface Change {
  readonly key: string;
  readonly revision: number;
  /** Undefined for a deletion. */
  readonly value: string | undefined;
}

/** Counts the changes of the keys with a prefix. */
function count(changes: readonly Change[], compacted: number, prefix: string) {
  const counts = { keys: 0, liveBytes: 0, historyBytes: 0, revisions: 0 };
  for (const [at, { key, value, revision }] of changes.entries()) {
    const next = changes.slice(at + 1).find((later) => later.key === key);
    const isGone = (value === undefined ? revision : (next?.revision ?? Infinity)) <= compacted;
    if (isGone || !key.startsWith(prefix)) continue;

    const isLive = value !== undefined && next === undefined;
    counts.keys += Number(isLive);
    counts[isLive ? "liveBytes" : "historyBytes"] += key.length + (value?.length ?? 0);
    counts.revisions++;
  }
  return counts;
}

const key = fc.string({ unit: fc.constantFrom("a", "b", "/", "\xff"), minLength: 1, maxLength: 4 });
const action = fc.record({
  kind: fc.constantFrom("put", "put", "put", "delete", "both", "compact", "sweep", "flush"),
  key,
  value: fc.string({ maxLength: 9 }).map((text) => text.replaceAll("=", "")),
});
const actions = fc.array(action, { maxLength: 80, size: "max" });

test("a scan counts the state at its start, despite writes and compactions between its steps", async () => {
  const property = fc.property(actions, actions, (before, during) => {
    const harness = new StoreHarness({ keysPerIndexChunk: 4 });
    const { store } = harness;
    const changes: Change[] = [];
    const run = ({ kind, key, value }: (typeof before)[number]): void => {
      const revision = store.revision + 1;
      if (kind === "put") harness.put(key, value);
      if (kind === "both") harness.txn(`${key}=${value}`, `-${key}`);
      if (kind === "put" || kind === "both") changes.push({ key, value, revision });
      if (kind === "both" || (kind === "delete" && harness.delete(key) > 0)) {
        changes.push({ key, value: undefined, revision });
      }
      if (kind === "compact") store.compact(Math.max(1, store.revision - value.length));
      if (kind === "sweep") store.sweep(1 + 5 * value.length);
      if (kind === "flush") harness.flush();
    };

    before.forEach(run);
    const seen = [...changes];
    const { revision, compactedRevision } = store;

    const task = store.read.usage(request, smallSteps).run(allKeys);
    let step = task.next();
    for (; !step.done; step = task.next()) during.splice(0, 3).forEach(run);

    const names = new Set(
      seen.flatMap(({ key }) => /^(\/?[^/]*\/)(?<!^\/)([^/]*\/)?/.exec(key)?.slice(0, 2) ?? []),
    );
    const prefixes = [...names]
      .map((name) => ({ name, ...count(seen, compactedRevision, name) }))
      .filter(({ revisions }) => revisions > 0)
      .sort(
        (a, b) =>
          b.liveBytes + b.historyBytes - a.liveBytes - a.historyBytes || (a.name < b.name ? -1 : 1),
      );

    const report = step.value;
    assert.equal(report.revision, revision);
    assert.deepEqual(report.total, count(seen, compactedRevision, ""));
    assert.deepEqual(
      report.prefixes.map(({ depth: _, ...prefix }) => prefix),
      prefixes.slice(0, request.limit),
    );
    assert.equal(report.omittedPrefixes, Math.max(0, prefixes.length - request.limit));
  });

  const seed = Number(process.env.QUORLET_SEED ?? Date.now() % 1e9);
  await fc.assert(property, { seed, numRuns: scaled(300) });
});

test("the history of one key is counted in several steps", () => {
  const harness = new StoreHarness();
  for (let i = 0; i < 100; i++) harness.put("hot", "12");

  const task = harness.store.read.usage(request, smallSteps).run(allKeys);
  let step = task.next();
  let steps = 0;
  for (; !step.done; step = task.next()) steps++;

  assert.ok(steps >= 100 / smallSteps.keys, `${steps} steps`);
  assert.deepEqual(step.value.mostRewrittenKeys, [
    {
      name: "hot",
      isTruncated: false,
      keys: 1,
      liveBytes: 5,
      historyBytes: 495,
      revisions: 100,
      version: 100,
    },
  ]);
});

test("a cancelled scan lets the compaction continue", () => {
  const harness = new StoreHarness();
  for (let i = 0; i < 10; i++) harness.put("a");
  const task: Generator = harness.store.read.usage(request, smallSteps).run(allKeys);
  task.next();

  harness.store.compact(harness.store.revision);
  harness.sweepAll();
  assert.equal(harness.store.counters.compactedRows, 0);

  task.return(undefined);
  harness.sweepAll();
  assert.equal(harness.store.counters.compactedRows, 9);
});

test("a long key is counted in full and reported by its beginning", () => {
  const harness = new StoreHarness();
  harness.put(`a/${"x".repeat(100_000)}/b`, "");

  const task = harness.store.read.usage(request, smallSteps).run(allKeys);
  let step = task.next();
  while (!step.done) step = task.next();

  const { prefixes, largestKeys } = step.value;
  assert.deepEqual(
    [...prefixes, ...largestKeys].map(({ name, liveBytes }) => ({
      nameLength: name.length,
      liveBytes,
    })),
    [
      { nameLength: 2, liveBytes: 100_004 },
      { nameLength: usageNameBytesMax, liveBytes: 100_004 },
    ],
  );
  assert.ok(largestKeys[0]?.isTruncated);
});

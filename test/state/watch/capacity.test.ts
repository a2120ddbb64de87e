// At the limit of watchers, the heaviest client loses some, and not whoever comes next.

import assert from "node:assert/strict";
import { test } from "node:test";
import { reasonTooManyWatchers } from "../../../src/base/errors.ts";
import { fullMemoryLimits } from "../../../src/base/memory/memoryLimits.ts";
import { spec, TestSink, WatchHarness } from "./support.ts";

function openClient({ hub }: WatchHarness) {
  const sink = Object.assign(new TestSink(), { client: { user: "", address: "" } });
  return { sink, stream: hub.open(sink) };
}

for (const [name, options] of [
  ["number", { limits: { watchersMax: 10 } }],
  ["memory", { memoryLimits: { ...fullMemoryLimits, watcherBytes: 6_100 } }],
] as const) {
  test(`at the limit of their ${name}, a new client displaces the newest watcher of the heaviest`, () => {
    const harness = new WatchHarness(options);
    const light = openClient(harness);
    const heavy = openClient(harness);
    const late = openClient(harness);

    light.stream.create(spec("light"));
    const ids = Array.from({ length: 10 }, (_, i) => heavy.stream.create(spec(`k${i}`)));
    assert.deepEqual(ids.slice(8), [8, "tooMany"]);

    assert.equal(late.stream.create(spec("late")), 0);
    assert.deepEqual(heavy.sink.denied, [{ id: 8, reason: reasonTooManyWatchers }]);
    assert.deepEqual(light.sink.denied, []);
    assert.equal(heavy.stream.create(spec("again")), "tooMany");

    for (const { stream } of [light, heavy, late]) stream.close();
    assert.equal(harness.hub.bytes, 0);
  });
}

test("when the limit of memory falls, the heaviest client loses watchers", () => {
  const memoryLimits = { ...fullMemoryLimits };
  const harness = new WatchHarness({ memoryLimits });
  const light = openClient(harness);
  const heavy = openClient(harness);
  light.stream.create(spec("light"));
  for (let i = 0; i < 10; i++) heavy.stream.create(spec(`k${i}`));

  memoryLimits.watcherBytes = 3_100;
  harness.hub.tick();

  assert.equal(light.sink.denied.length, 0);
  assert.equal(heavy.sink.denied.length, 6);
});

test("watchers of one range share its memory, until the last of them is cancelled", () => {
  const harness = new WatchHarness();
  const { stream } = openClient(harness);
  stream.create(spec("k".repeat(1_000)));
  const alone = harness.hub.bytes;

  stream.create(spec("k".repeat(1_000)));
  assert.ok(harness.hub.bytes < alone + 1_000);

  stream.cancel(0);
  assert.equal(harness.hub.bytes, alone);
});

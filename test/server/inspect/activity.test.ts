// A member works for the page only while one is open and keeps up.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { StreamCall } from "../../../src/api/call.ts";
import { Histogram } from "../../../src/base/collections/histogram.ts";
import { Prng } from "../../../src/base/prng.ts";
import { sampleMs } from "../../../src/protocol/inspect/protocol.ts";
import { Activity } from "../../../src/server/inspect/activity.ts";
import { SimCluster } from "../../../src/simulator/cluster.ts";
import { drawConfig } from "../../../src/simulator/seedConfig.ts";

class Reader implements StreamCall {
  readonly cancelled = false;
  backlogBytes = 0;
  samples = 0;
  metadata = (): undefined => undefined;
  write = (): boolean => ++this.samples > 0;
  writeInParts = (): boolean => assert.fail("no message is long");
  end = (): void => assert.fail("the stream has no end");
  fail = (error: Error): void => assert.fail(error);
}

test("a lagging reader misses samples, and sampling stops when the last reader leaves", (t) => {
  const random = new Prng(1);
  const cluster = new SimCluster({
    random,
    config: drawConfig(random),
    doubles: {},
    traceSink: undefined,
  });
  cluster.begin();
  const { member, clock } = cluster.members[0] ?? {};
  assert.ok(member && clock);

  t.mock.timers.enable({ apis: ["setTimeout"] });
  const stopObserving = t.mock.fn();
  const observe = t.mock.method(member.internals, "observe", () => stopObserving);
  const activity = new Activity({ member, clock, link: {}, syncSec: new Histogram([]) });
  assert.equal(observe.mock.callCount(), 0);

  const quick = new Reader();
  const slow = new Reader();
  slow.backlogBytes = 1;
  const streams = [quick, slow].map((reader) => activity.open(reader, member.service.access));
  t.mock.timers.tick(2 * sampleMs);
  assert.ok(quick.samples > 0);
  assert.equal(slow.samples, 0);

  for (const stream of streams) stream.onCancel();
  const status = t.mock.method(member.service, "status");
  t.mock.timers.tick(10 * sampleMs);
  assert.equal(status.mock.callCount(), 0);
  assert.equal(stopObserving.mock.callCount(), 1);
});

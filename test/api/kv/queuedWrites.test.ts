// Requests that meet the write queue, through the handlers of a whole member: their order and
// errors.
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  errNoLeader,
  errNoSpace,
  errResponseBacklog,
  errResponseTooLarge,
  errTimeout,
  isOutcomeUnknown,
} from "../../../src/base/errors.ts";
import { fullMemoryLimits } from "../../../src/base/memory/memoryLimits.ts";
import { Reads } from "../../../src/member/reads/reads.ts";
import { NoSpaceAlarm } from "../../../src/member/space/noSpaceAlarm.ts";
import { Quota } from "../../../src/member/space/quota.ts";
import type { QuotaFacts } from "../../../src/member/space/writePolicy.ts";
import { Applier } from "../../../src/state/apply/applier.ts";
import { LocalServer, message } from "../localServer.ts";

for (const acquire of ["/v3lockpb.Lock/Lock", "/v3electionpb.Election/Campaign"]) {
  test(`${acquire} does not pass an earlier release on its own connection`, async () => {
    const server = new LocalServer();
    for (const id of [1, 2]) server.call("a", "/etcdserverpb.Lease/LeaseGrant", message(100, id));
    server.call("a", acquire, message("job", 1));
    await server.settle();

    server.flood("a");
    const release = server.call("a", "/v3lockpb.Lock/Unlock", message("job/1"));
    const again = server.call("a", acquire, message("job", 1));
    await server.settle();
    const other = server.call("b", acquire, message("job", 2));
    await server.settle();

    assert.deepEqual(
      { release: release.result, again: again.result, other: other.result },
      { release: "ok", again: "ok", other: "waiting" },
    );
  });
}

test("a compaction waits for the queued writes that create its revision", async () => {
  const server = new LocalServer();
  server.flood("a");
  const compaction = server.call("a", "/etcdserverpb.KV/Compact", message(9));
  await server.settle();
  assert.equal(compaction.result, "ok");
});

test("queued writes do not exceed the quota by more than one of them", async () => {
  const server = new LocalServer({ quota: { bytes: 2_000_000 } });

  const puts = server.flood("a", 40);
  await server.settle();

  const stored = puts.filter(({ result }) => result === "ok").length;
  assert.ok(stored >= 4 && stored <= 5, `${stored} values of 400 kB were stored`);
  assert.equal(puts.filter(({ result }) => result === errNoSpace).length, 40 - stored);
});

test("a write that has waited in the queue does not also wait for the NOSPACE alarm", async (t) => {
  const server = new LocalServer({ quota: { bytes: 100_000_000 } });
  const unflushed = t.mock.getter(
    Applier.prototype,
    "unflushedBytes",
    () => fullMemoryLimits.storeBacklogBytes - 1,
  );
  const empty: QuotaFacts = {
    name: "quota",
    bytes: 1e8,
    usedBytes: 0,
    creditBytes: 0,
    isManual: false,
  };
  const limit = t.mock.getter(Quota.prototype, "limit", () => empty);

  const [put] = server.flood("a", 1);
  await server.settle();
  assert.equal(put?.result, "waiting");

  t.mock.method(NoSpaceAlarm.prototype, "raise", () => {});
  limit.mock.mockImplementation(() => ({ ...empty, usedBytes: empty.bytes }));
  unflushed.mock.restore();
  await server.settle();
  assert.equal(put?.result, errNoSpace);
});

test("an applied write whose long response is rejected does not promise that it had no effect", async (t) => {
  const server = new LocalServer();
  server.flood("a", 40);
  await server.settle();
  t.mock.method(Reads.prototype, "addLong", (read: Parameters<Reads["addLong"]>[0]) =>
    read.onRejected(errNoLeader),
  );

  const deletion = server.call("a", "/etcdserverpb.KV/DeleteRange", message("key/", "key0", 1));
  await server.settle();

  assert.equal(deletion.result, errTimeout);
});

test("a write whose response cannot be sent may have been applied", () => {
  assert.equal(isOutcomeUnknown(errResponseTooLarge(2, 1)), true);
  assert.equal(isOutcomeUnknown(errResponseBacklog), true);

  assert.equal(isOutcomeUnknown(errNoLeader), false);
  assert.equal(isOutcomeUnknown(errNoSpace), false);
});

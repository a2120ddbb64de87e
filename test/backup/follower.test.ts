// Which histories continue a backup, and which revisions and times count as recorded.
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { ChangeBuffer } from "../../src/backup/changeBuffer.ts";
import { decodeEventChanges } from "../../src/backup/events.ts";
import { Follower, findGap, HistoryGap } from "../../src/backup/follower.ts";
import type { Period } from "../../src/backup/format.ts";
import { Source } from "../../src/backup/source.ts";
import { LeaseId } from "../../src/base/brand.ts";
import { EtcdError, StatusCode } from "../../src/base/errors.ts";
import { errLost, eventOf, ScriptedCluster } from "./scriptedCluster.ts";
import { SteppedRuntime } from "./steppedRuntime.ts";

const errTooLarge = new EtcdError(StatusCode.resourceExhausted, "message larger than max");
const file = { name: "", bytes: 0, sha256: "", nextSegment: 1, authVersion: "", eventBytes: 0 };

/** Starts a period at the cluster's revision, and follows it for one second. */
async function follow(t: TestContext, cluster = new ScriptedCluster("a=1")) {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const runtime = new SteppedRuntime();
  const source = new Source(cluster, runtime, runtime.uptimeMs);
  const { clusterId, historyId, revision } = await source.head();
  const end = { segment: 0, revision, receivedMs: 0, confirmedMs: 0, eventBytes: 0, digests: [] };
  let period: Period = { number: 1, clusterId, historyId, gapReason: "", snapshots: [], end };

  const buffer = new ChangeBuffer(source, end);
  const errors: string[] = [];
  const segmentEnds: number[] = [];
  const follower = new Follower({
    source,
    buffer,
    period: () => period,
    whenFull: async () => void segmentEnds.push((await buffer.take()).end.revision),
    onError: ({ message }) => void errors.push(message),
  });

  const stop = new AbortController();
  let gap: string | undefined;
  Promise.all([follower.watchChanges(stop.signal), follower.watchHead(stop.signal)]).catch(
    (error: unknown) => {
      assert.ok(error instanceof HistoryGap, `${error}`);
      gap = `${error.mayBeReset ? "reset" : "gap"}: ${error.message}`;
      stop.abort();
    },
  );

  /** @returns the gap, or else the last revision and whether the current time is confirmed. */
  const pass = async (seconds: number): Promise<string> => {
    for (let step = 0; step < 2 * seconds; step++) {
      await runtime.advance(500);
      t.mock.timers.tick(500);
    }
    return (
      gap ??
      `${buffer.confirmedMs === runtime.uptimeMs() ? "current" : "behind"} at ${buffer.revision}`
    );
  };

  await pass(1);
  period = { ...period, snapshots: [{ ...file, revision, timeMs: 0 }] };
  return { cluster, source, period, buffer, follower, errors, segmentEnds, stop, pass };
}

/** What has changed after the revisions "a=1", "b=1 a" and "c=1 b", and the result. */
const reconnections: readonly (readonly [Partial<ScriptedCluster>, RegExp])[] = [
  [{}, /^current at 4/],
  [{ history: ["a=1", "b=1 a", "c=1 b", "d=1", "e=1"] }, /^current at 6/],
  [{ clusterId: 2n }, /^reset: cluster 2 replaced/],
  [{ historyId: "other" }, /^reset: .*history ID changed/],
  [{ historyId: "" }, /^current at 4/],
  [{ history: ["a=1", "b=1 a"] }, /^reset: .*fell from 4 to 3/],
  [{ history: ["a=2", "b=1 a", "c=1 b"] }, /^reset: .*revision 2 differs/],
  [{ history: ["a=1", "b=1", "c=1 b"] }, /^reset: .*revision 3 differs/],
  [{ history: ["a=1", "b=1 a", "c=2 b"] }, /^reset: .*revision 4 differs/],
  [{ history: ["a=1", "b=1 a", "", "d=1"] }, /^reset: .*revision 4 differs/],
  [{ history: ["a=1", "b=1 a", ""] }, /^behind at 4/],
  [{ history: ["a=1", "b=1 a", "c=1 b", "", "e=1"] }, /^reset: .*no events for revision 5/],
  [{ compacted: 4 }, /^current at 4/],
  [{ compacted: 3, history: ["", "b=1", "c=1 b"] }, /^current at 4/],
  [{ compacted: 4, history: ["", "", ""] }, /^reset: .*revision 4 differs/],
  [{ compacted: 5, history: ["", "", "", "d=1"] }, /^gap: .*compacted$/],
  [{ compacted: 5, history: ["", "", "", "d=1"], historyId: "" }, /^reset: .*or the cluster was/],
  [{ isSilent: true }, /^behind at 4/],
];

for (const [change, expected] of reconnections) {
  test(`a reconnection with [${Object.entries(change).join("; ")}] gives ${expected}`, async (t) => {
    const { cluster, pass } = await follow(t);
    cluster.write("b=1 a", "c=1 b");
    assert.equal(await pass(1), "current at 4");

    Object.assign(cluster, change).disconnect();
    assert.match(await pass(12), expected);
  });
}

for (const [revision, expected] of [
  [5, /^current/],
  [6, /revision 6 differs/],
] as const) {
  test(`the last 16 of 21 revisions are compared, so a change of revision ${revision} gives ${expected}`, async (t) => {
    const { cluster, buffer, pass } = await follow(t);
    cluster.write(...Array.from({ length: 19 }, () => "b=1 c=1"));
    await pass(1);
    assert.equal((await buffer.take()).end.digests.length, 16);

    cluster.history[revision - 2] = "b=2 c=1";
    cluster.disconnect();
    assert.match(await pass(1), expected);
  });
}

for (const [history, expected] of [
  [["a=1", ""], /^current at 3/],
  [["a=1", "", "c=1"], /^current at 4/],
  [["a=1", "b=1"], /^reset: .*revision 3 differs/],
] as const) {
  test(`after a bumped revision, the history ${history} gives ${expected}`, async (t) => {
    const { cluster, pass } = await follow(t, new ScriptedCluster("a=1", ""));
    Object.assign(cluster, { history }).disconnect();
    assert.match(await pass(2), expected);
  });
}

test("a period without a history ID adopts that of a cluster which continues it", async (t) => {
  const { cluster, follower, pass } = await follow(
    t,
    Object.assign(new ScriptedCluster("a=1"), { historyId: "" }),
  );
  await pass(2);

  cluster.historyId = "new";
  assert.equal(await pass(3), "current at 2");
  assert.equal(follower.historyId, "new");
  assert.equal(cluster.watchRequests.length, 2);
});

for (const isReconnected of [false, true]) {
  test(`without history IDs, a compaction ${isReconnected ? "may be a reset after a reconnection" : "is no reset on an open stream"}`, async (t) => {
    const { cluster, pass } = await follow(
      t,
      Object.assign(new ScriptedCluster("a=1"), { historyId: "" }),
    );

    cluster.compacted = 3;
    if (isReconnected) cluster.disconnect();
    else cluster.send({ compact_revision: 3 });

    assert.match(await pass(1), isReconnected ? /^reset/ : /^gap/);
  });
}

for (const isInterrupted of [false, true]) {
  test(`a revision counts only after its last fragment${isInterrupted ? ", also on a new stream" : ""}`, async (t) => {
    const { cluster, buffer, pass } = await follow(t);
    const take = async (): Promise<string> =>
      Array.from(decodeEventChanges((await buffer.take()).events), ({ key }) =>
        Buffer.from(key),
      ).join();

    cluster.write("b=1");
    cluster.history.push("c=1 d=1");
    cluster.send({ fragment: true, events: [eventOf(4, "c=1")] });
    cluster.send({});
    assert.equal(await pass(1), "behind at 3");
    assert.equal(await take(), "b");

    if (isInterrupted) cluster.disconnect();
    else cluster.send({ events: [eventOf(4, "d=1")] });
    assert.equal(await pass(1), "current at 4");
    assert.equal(await take(), "c,d");
  });
}

test("a late revision is dated by the first read that showed it", async (t) => {
  const { cluster, buffer, follower, stop, pass } = await follow(t);
  cluster.history.push("b=1");
  await pass(2);

  const timeout = new AbortController();
  const abandoned = follower.catchUp(timeout.signal);
  await pass(1);
  timeout.abort();
  assert.equal(await abandoned, false);

  const caughtUp = follower.catchUp(stop.signal);
  cluster.sendFrom(3);
  await pass(1);
  assert.equal(await caughtUp, true);

  const { times, end, firstRevision, events } = await buffer.take();
  assert.deepEqual(times, [[3, 1_000, 2_000]]);
  assert.equal(firstRevision, 3);
  assert.equal(end.receivedMs, 2_000);
  assert.equal(end.eventBytes, events.length);
  assert.deepEqual((await buffer.take()).end, end);
});

test("a stream is replaced when it is behind and silent for a minute, but not when it is idle", async (t) => {
  const { cluster, pass } = await follow(t);
  await pass(65);

  cluster.history.push("b=1");
  assert.equal(await pass(60), "behind at 2");
  assert.equal(await pass(4), "current at 3");

  cluster.disconnect();
  await pass(1);

  // Fragments are requested after a stall, and only until the watch has caught up.
  const [initial, afterStall, afterDisconnect] = cluster.watchRequests;
  assert.equal(cluster.watchRequests.length, 3);
  assert.equal(initial?.fragment, false);
  assert.equal(afterStall?.fragment, true);
  assert.equal(afterDisconnect?.fragment, false);
});

test("a revision that is too large even in fragments is a gap", async (t) => {
  const { cluster, pass } = await follow(t);
  cluster.disconnect(errTooLarge);
  assert.equal(await pass(1), "current at 2");

  cluster.disconnect(errTooLarge);
  assert.match(await pass(1), /^gap: revision 3 cannot be received/);
});

test("repeated revisions that are too large are skipped, except for the last one", async (t) => {
  const { cluster, pass } = await follow(t, new ScriptedCluster("a=1", "b=1"));
  cluster.isSilent = true;

  for (const expected of [/^behind/, /^behind/, /^behind/, /^gap: revision 3 cannot/]) {
    cluster.disconnect(errTooLarge);
    assert.match(await pass(2), expected);
  }

  assert.deepEqual(
    cluster.watchRequests.map(({ startRevision }) => startRevision),
    [1, 1, 2, 3],
  );
});

test("a cancelled watch and a failed read are reported and repeated", async (t) => {
  const { cluster, errors, pass } = await follow(t);
  cluster.send({ canceled: true, cancel_reason: "expired" });
  await pass(1);

  cluster.error = errLost;
  assert.equal(await pass(1), "behind at 2");

  cluster.error = undefined;
  assert.equal(await pass(1), "current at 2");

  assert.equal(cluster.logins, 1);
  assert.deepEqual(errors, ["watch canceled: expired", errLost.message]);
});

test("a full buffer is stored between two revisions, also within a message", async (t) => {
  const { cluster, buffer, segmentEnds, pass } = await follow(t);
  Object.defineProperty(buffer, "isFull", {
    get: () => buffer.revision >= (segmentEnds.at(-1) ?? 2) + 2,
  });

  cluster.history.push("b=1", "c=1 d=1", "e=1", "f=1");
  cluster.sendFrom(3);

  assert.equal(await pass(1), "current at 6");
  assert.deepEqual(segmentEnds, [4, 6]);
});

for (const { count, bytes } of [
  { count: 16, bytes: 1 << 20 },
  { count: 10_000, bytes: 1 },
]) {
  test(`a buffer is full after ${count} leased events of ${bytes} bytes`, async (t) => {
    const buffer = new ChangeBuffer({ leaseTtl: async () => 0 }, (await follow(t)).period.end);
    const event = Buffer.alloc(bytes);

    for (let revision = 1; revision <= count; revision++) {
      buffer.add(event, {
        revision,
        isDelete: false,
        key: event,
        keyValue: event,
        lease: LeaseId(BigInt(revision)),
      });
      assert.equal(buffer.isFull, false);
      buffer.completeRevision(0);
    }

    assert.equal(buffer.isFull, true);
  });
}

test("a comparison finds a gap or none, and fails if it could not be completed", async (t) => {
  const { cluster, source, period, buffer, stop, pass } = await follow(t);
  stop.abort();
  await pass(1);
  const recorded = { ...period, end: (await buffer.take()).end };
  const { signal } = new AbortController();

  assert.equal(await findGap(source, recorded, signal), undefined);
  await assert.rejects(findGap(source, recorded, stop.signal), { code: StatusCode.canceled });

  cluster.history = ["a=2"];
  assert.match(`${await findGap(source, recorded, signal)}`, /revision 2 differs/);

  cluster.error = errLost;
  await assert.rejects(findGap(source, recorded, signal), errLost);
});

test("leases whose TTLs must be requested again do not fill an empty buffer", async (t) => {
  const buffer = new ChangeBuffer(
    { leaseTtl: () => Promise.reject(errLost) },
    (await follow(t)).period.end,
  );
  const event = Buffer.of();

  for (let id = 1n; id <= 10_000n; id++) {
    buffer.add(event, {
      revision: 3,
      isDelete: false,
      key: event,
      keyValue: event,
      lease: LeaseId(id),
    });
  }
  buffer.completeRevision(0);
  await buffer.take();

  assert.equal(buffer.isFull, false);
});

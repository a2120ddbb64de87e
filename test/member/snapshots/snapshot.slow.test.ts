// A member that lags behind a compacted log receives a snapshot and resumes from it.
import assert from "node:assert/strict";
import test from "node:test";
import { setImmediate } from "node:timers/promises";
import type { MemberId } from "../../../src/base/brand.ts";
import { errTimeoutLeaderFail } from "../../../src/base/errors.ts";
import { Prng } from "../../../src/base/prng.ts";
import { decodeMessage, frameKind } from "../../../src/member/peer/messageFrame.ts";
import type { PeerMessage } from "../../../src/member/peer/messages.ts";
import { thisThread } from "../../../src/server/host/memory/idleMemory.ts";
import { writeSnapshots } from "../../../src/server/metrics/memberFamilies.ts";
import { MetricsText } from "../../../src/telemetry/metricsText.ts";
import { type Frame, LocalCluster } from "../../support/localCluster.ts";
import { type Family, numberOf, parseMetrics } from "../../support/metricsPage.ts";
import { assertEqualStates, compact, hashOf, kindOf, put, watchAll } from "../support.ts";

const compaction = { snapshotEntries: 4, catchUpEntries: 2 };
const rounds = 30;

function started(seed: number): LocalCluster {
  const cluster = new LocalCluster(3, seed, { compaction });
  cluster.tick(30);
  return cluster;
}

function followersOf(cluster: LocalCluster): [MemberId, MemberId] {
  const { id } = cluster.leader();
  const [one, two] = cluster.ids.filter((each) => each !== id);
  assert.ok(one !== undefined && two !== undefined);
  return [one, two];
}

/** One entry each, and time for the store to take them. */
function putEach(cluster: LocalCluster, count: number, value: string | Uint8Array = "v"): void {
  for (let i = 0; i < count; i++) {
    const result = put(cluster.leader(), `k${i}`, value);
    cluster.tick(1);
    assert.equal(kindOf(result), "put");
  }
}

function assertCaughtUp(cluster: LocalCluster): void {
  cluster.tick(10);
  assert.deepEqual(cluster.faults, []);
  assertEqualStates(cluster);
}

function snapshotMessageOf({ bytes }: Frame): PeerMessage | undefined {
  if (!frameKind(bytes).startsWith("snapshot")) return undefined;
  const message = decodeMessage(bytes);
  assert.ok(message.kind !== "bad" && message.kind !== "unknown");
  return message;
}

/** Kinds of the snapshot frames that left, in order; `lose` says which are lost. */
function watchSnapshots(
  cluster: LocalCluster,
  lose: (frame: PeerMessage) => boolean = () => false,
) {
  const kinds: PeerMessage["kind"][] = [];
  cluster.isLost = (frame) => {
    const snapshot = snapshotMessageOf(frame);
    if (snapshot === undefined) return false;
    kinds.push(snapshot.kind);
    return lose(snapshot);
  };
  return kinds;
}

test("the log discards entries that are in the store, except for a margin", () => {
  const cluster = started(1);

  putEach(cluster, rounds);
  cluster.tick(3);

  for (const id of cluster.ids) {
    const log = cluster.logOf(id);
    assert.ok(log.firstIndex() > 20, `member ${id} begins at ${log.firstIndex()}`);
    const held = log.lastIndex() - log.firstIndex() + 1;
    assert.ok(held >= compaction.catchUpEntries && held <= 12, `member ${id} holds ${held}`);
  }
});

test("every store that a snapshot replaces can be garbage collected", async () => {
  const cluster = started(2);
  const [away] = followersOf(cluster);
  const member = cluster.member(away);
  watchAll(member, 1);

  for (const snapshot of [1, 2]) {
    const replaced = new WeakRef(member.internals.applier.store);
    cluster.cut.add(away);
    putEach(cluster, rounds);
    cluster.cut.clear();
    assertCaughtUp(cluster);

    // A WeakRef keeps its target until the current task ends.
    await setImmediate();
    await new Promise<void>((resolve) => thisThread().collectOnce(resolve));
    assert.ok(replaced.deref() === undefined, `still reachable after snapshot ${snapshot}`);
  }
});

test("a member that is behind the compacted log catches up from a snapshot", () => {
  const cluster = started(2);
  const [away] = followersOf(cluster);
  cluster.cut.add(away);
  putEach(cluster, rounds);

  const kinds = watchSnapshots(cluster);
  cluster.cut.clear();
  assertCaughtUp(cluster);
  assert.deepEqual(
    [...new Set(kinds)],
    ["snapshotOffer", "snapshotAck", "snapshotChunk", "snapshotEnd"],
  );
  assert.ok(cluster.logOf(away).firstIndex() > 20);

  putEach(cluster, 3);
  assertCaughtUp(cluster);
});

test("a snapshot of a former leader does not delay a defragmentation after the log catches up", () => {
  const cluster = started(2);
  const { id: former } = cluster.leader();
  const [away, successor] = followersOf(cluster);
  cluster.crash(successor);
  cluster.start(successor, { compaction: { snapshotEntries: 1_000 } });
  cluster.cut.add(away);
  putEach(cluster, rounds);

  const kinds = watchSnapshots(cluster, ({ kind }) => kind === "snapshotChunk");
  cluster.cut.clear();
  cluster.tick(3);
  assert.ok(kinds.includes("snapshotAck"), "the transfer has begun");

  cluster.crash(former);
  cluster.tick(30);
  assert.equal(cluster.appliedOf(away), cluster.appliedOf(successor));

  let isDone = false;
  const onResult = (): void => {
    isDone = true;
  };
  cluster.member(away).service.defragment({ onResult, onRejected: assert.fail });
  cluster.tick(5);
  assert.ok(isDone);
});

test("the metrics of sender and receiver report a snapshot transfer during and after it", () => {
  const cluster = started(2);
  const [away] = followersOf(cluster);
  const { id } = cluster.leader();

  const page = (member: MemberId): ReadonlyMap<string, Family> => {
    const text = new MetricsText();
    writeSnapshots(text, cluster.member(member).internals.numbers());
    return parseMetrics(text.take());
  };

  const numbers = (side: "send" | "receive"): Record<string, number | undefined> => {
    const families = page(side === "send" ? id : away);
    const snapshot = `etcd_network_snapshot_${side}`;
    const of = side === "send" ? { To: `${away}` } : { From: `${id}` };
    return {
      inFlight: numberOf(families, `${snapshot}_inflights_total`, of),
      successes: numberOf(families, `${snapshot}_success`, of),
      durations: numberOf(families, `${snapshot}_total_duration_seconds_count`, of),
      openReads: numberOf(families, "etcd_mvcc_db_open_read_transactions"),
      taken: numberOf(families, "etcd_disk_backend_snapshot_duration_seconds_count"),
      saved: numberOf(families, "etcd_snap_db_save_total_duration_seconds_count"),
      synced: numberOf(families, "etcd_snap_db_fsync_duration_seconds_count"),
      applying: numberOf(families, "etcd_server_snapshot_apply_in_progress_total"),
    };
  };
  const initial = {
    inFlight: undefined,
    successes: undefined,
    durations: undefined,
    openReads: 0,
    taken: 0,
    saved: 0,
    synced: 0,
    applying: 0,
  };

  cluster.cut.add(away);
  putEach(cluster, rounds);
  assert.deepEqual(numbers("send"), initial);

  watchSnapshots(cluster, ({ kind }) => kind === "snapshotChunk");
  cluster.cut.clear();
  cluster.tick(3);
  assert.deepEqual(numbers("send"), { ...initial, inFlight: 1, openReads: 1 });
  assert.deepEqual(numbers("receive"), { ...initial, inFlight: 1, applying: 1 });

  watchSnapshots(cluster);
  assertCaughtUp(cluster);
  const completed = { ...initial, inFlight: 0, successes: 1, durations: 1 };
  assert.deepEqual(numbers("send"), { ...completed, taken: 1 });
  assert.deepEqual(numbers("receive"), { ...completed, saved: 1, synced: 1 });
});

test("trap: a member that restarts with an empty disk receives all data (etcd #21178)", () => {
  const cluster = started(3);
  const [gone] = followersOf(cluster);
  putEach(cluster, rounds);

  cluster.crash(gone);
  cluster.wipe(gone);
  cluster.start(gone);
  // The leader learns that it lost what it had acknowledged when there is something to send.
  putEach(cluster, 1);

  assertCaughtUp(cluster);
});

test("a snapshot larger than the window is transferred while puts continue", () => {
  const cluster = started(4);
  const [away] = followersOf(cluster);
  cluster.cut.add(away);
  // The window is 4 MiB, and rows span chunks.
  putEach(cluster, 12, Buffer.alloc(1 << 20, 7));
  // Until the last row is in the store.
  cluster.tick(3);

  cluster.cut.clear();
  const kinds = watchSnapshots(cluster);
  for (let i = 0; i < 10; i++) {
    const result = put(cluster.leader(), `during${i}`, "v");
    cluster.tick(1);
    assert.equal(kindOf(result), "put");
  }

  assertCaughtUp(cluster);
  const chunks = kinds.filter((kind) => kind === "snapshotChunk").length;
  assert.ok(chunks >= 48 && chunks < 60, `${chunks} chunks`);
});

for (const kind of ["snapshotOffer", "snapshotChunk", "snapshotEnd", "snapshotAck"] as const) {
  test(`a snapshot transfer completes although every third ${kind} is lost`, () => {
    const cluster = started(5);
    const random = new Prng(5);
    const [away] = followersOf(cluster);
    cluster.cut.add(away);
    putEach(cluster, 12, Buffer.alloc(1 << 19, 7));

    let lost = 0;
    watchSnapshots(cluster, (frame) => {
      const isLost = frame.kind === kind && random.integer(3) === 0;
      if (isLost) lost++;
      return isLost;
    });

    cluster.cut.clear();
    cluster.tick(400);

    assert.ok(lost > 0 || kind === "snapshotOffer" || kind === "snapshotEnd");
    assertCaughtUp(cluster);
  });
}

test("if the leader crashes during a snapshot transfer, the next leader restarts it", () => {
  const cluster = started(6);
  const [away] = followersOf(cluster);
  cluster.cut.add(away);
  putEach(cluster, 12, Buffer.alloc(1 << 19, 7));

  const leader = cluster.leader().id;
  let chunks = 0;
  watchSnapshots(cluster, (frame) => frame.kind === "snapshotChunk" && ++chunks > 3);
  cluster.cut.clear();
  cluster.tick(8);
  assert.ok(chunks > 3, "the transfer hangs");

  cluster.crash(leader);
  cluster.isLost = () => false;
  cluster.tick(250);
  assert.notEqual(cluster.leader().id, leader);

  cluster.start(leader);
  assertCaughtUp(cluster);
});

test("a snapshot transfer restarts if the receiver crashes during it", () => {
  const cluster = started(7);
  const [away] = followersOf(cluster);
  cluster.cut.add(away);
  putEach(cluster, 12, Buffer.alloc(1 << 19, 7));

  let chunks = 0;
  watchSnapshots(cluster, (frame) => frame.kind === "snapshotChunk" && ++chunks > 3);
  cluster.cut.clear();
  cluster.tick(8);
  assert.ok(chunks > 3, "the transfer hangs");

  cluster.crash(away);
  cluster.isLost = () => false;
  cluster.start(away);
  cluster.tick(100);
  assertCaughtUp(cluster);
});

test("trap: a second snapshot arrives while the first is being installed (etcd #18055)", () => {
  const cluster = started(8);
  const [away] = followersOf(cluster);
  cluster.cut.add(away);
  putEach(cluster, rounds);

  cluster.cut.clear();
  // Done is not heard: the leader asks again, with a newer snapshot or the same.
  watchSnapshots(cluster, (frame) => frame.kind === "snapshotAck" && frame.done);
  cluster.tick(5);

  putEach(cluster, rounds);
  cluster.isLost = () => false;
  cluster.tick(150);

  assertCaughtUp(cluster);
});

test("a member boots after a crash at any step of installing a snapshot", () => {
  let died = 0;
  for (let step = 1, isOver = false; !isOver; step++) {
    const cluster = started(9);
    const [away] = followersOf(cluster);
    cluster.cut.add(away);
    putEach(cluster, 12);
    const { applied } = cluster.member(away).service.status();

    cluster.cut.clear();
    let steps = 0;
    const kinds = watchSnapshots(cluster);
    cluster.onStep = () => {
      // Only the member itself can act before it receives the snapshot.
      if (kinds.length === 0 || ++steps !== step) return;
      isOver = cluster.member(away).service.status().applied > applied;
      died++;
      cluster.crash(away);
      cluster.start(away);
    };

    cluster.tick(30);
    cluster.onStep = () => {};
    assertCaughtUp(cluster);
  }

  assert.ok(died > 10, `${died} times`);
});

test("trap: a snapshot carries the index of its own rows, whatever was applied since (etcd #13766)", () => {
  const cluster = started(12);
  const [away] = followersOf(cluster);
  cluster.cut.add(away);
  putEach(cluster, rounds);
  // Applied, but not in the store: no time has passed.
  for (let i = 0; i < 5; i++) {
    put(cluster.leader(), `late${i}`, "v");
    cluster.settle();
  }

  const { applied } = cluster.leader().service.status();
  const offered: number[] = [];
  watchSnapshots(cluster, (frame) => {
    if (frame.kind === "snapshotOffer") offered.push(frame.meta.index);
    return false;
  });

  cluster.cut.clear();
  assertCaughtUp(cluster);
  assert.ok(offered.length > 0 && offered.every((index) => index <= applied + 1), `${offered}`);
});

test("a pending put covered by a snapshot fails with an unknown outcome, and later puts succeed", () => {
  const cluster = started(10);
  const [away] = followersOf(cluster);
  putEach(cluster, rounds);

  // It hears nothing more, but its put leaves.
  cluster.isLost = ({ to }) => to === away;
  const inSnapshot = put(cluster.member(away), "own", "1");
  cluster.tick(1);
  cluster.cut.add(away);
  putEach(cluster, rounds);
  assert.equal(kindOf(inSnapshot), "waiting");

  cluster.cut.clear();
  cluster.isLost = () => false;
  cluster.tick(5);
  assert.equal(inSnapshot.error, errTimeoutLeaderFail);

  const later = put(cluster.member(away), "own", "2");
  cluster.tick(2);
  assert.equal(kindOf(later), "put");
  assertCaughtUp(cluster);
});

test("watchers resume after a snapshot without gaps or duplicates, or are cancelled as compacted", () => {
  const cluster = started(11);
  const [away, other] = followersOf(cluster);
  putEach(cluster, 5);
  const live = watchAll(cluster.member(away), 0);
  const future = watchAll(cluster.member(away), 100);
  const from = cluster.member(away).service.state.revision + 1;

  putEach(cluster, 3);
  cluster.cut.add(away);
  putEach(cluster, rounds);
  cluster.cut.clear();
  cluster.tick(5);
  putEach(cluster, 4);

  const to = cluster.leader().service.state.revision;
  assert.deepEqual(
    live.revisions,
    Array.from({ length: to - from + 1 }, (_, i) => from + i),
  );
  assert.deepEqual(future.revisions, []);

  cluster.cut.add(away);
  putEach(cluster, rounds);
  compact(cluster.leader(), cluster.leader().service.state.revision - 2);
  cluster.tick(2);
  putEach(cluster, rounds);
  cluster.cut.clear();
  cluster.tick(5);

  assert.ok(live.compacted > to, "the live one had missed compacted revisions");
  assert.equal(future.compacted, 100 < live.compacted ? live.compacted : 0);
  assert.deepEqual(hashOf(cluster, away), hashOf(cluster, other));
});

test("a snapshot below the index that a member had acknowledged does not complete its log repair", () => {
  const cluster = started(13);
  const [away] = followersOf(cluster);
  putEach(cluster, rounds);
  cluster.tick(3);

  // Acknowledged by it, applied, and not yet in any store: no time passes.
  for (let i = 0; i < 5; i++) {
    put(cluster.leader(), `late${i}`, "v");
    cluster.settle();
  }

  const floor = {
    index: cluster.logOf(away).lastIndex(),
    term: cluster.leader().service.status().term,
  };

  cluster.crash(away);
  cluster.wipe(away);
  const log = cluster.logOf(away);
  log.restart(log.base(), floor);
  cluster.start(away);

  const offered: number[] = [];
  watchSnapshots(cluster, (frame) => {
    if (frame.kind === "snapshotOffer") offered.push(frame.meta.index);
    return false;
  });
  /** Of the member with the snapshot in place, still without a vote. */
  const between = new Set<number>();
  cluster.onStep = () => {
    const { applied, isRepairing } = cluster.member(away).service.status();
    if (isRepairing && applied > 0) between.add(applied);
    else if (!isRepairing) assert.ok(applied >= floor.index - 5, `whole at ${applied}`);
  };

  put(cluster.leader(), "next", "v");
  cluster.settle();
  cluster.onStep = () => {};

  assertCaughtUp(cluster);
  assert.ok(offered.length > 0 && offered.every((index) => index < floor.index), `${offered}`);
  assert.deepEqual([...between], [offered[0]], "it waited for the rest");
  assert.equal(cluster.member(away).service.status().isRepairing, false);
});

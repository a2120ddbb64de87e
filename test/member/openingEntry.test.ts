// The first leader's entry: the history ID, and the revision of a restored cluster.
import assert from "node:assert/strict";
import { test } from "node:test";
import { silentLog } from "../../src/base/ports.ts";
import { CommandKind } from "../../src/state/apply/command.ts";
import {
  encodeRestoreCompletion,
  provisionalRevision,
  RestoreMismatchError,
  restoredRow,
} from "../../src/state/apply/restoredState.ts";
import { encodeSavedState, freshState, savedStateKey } from "../../src/state/mvcc/savedState.ts";
import { Table } from "../../src/storage/engine.ts";
import { MemoryEngine } from "../../src/storage/memory/memoryEngine.ts";
import { LocalCluster } from "../support/localCluster.ts";
import { followerOf, started } from "./membership/changeSupport.ts";
import { assertEqualStates, kindOf, propose, put, watchAll } from "./support.ts";

const nowMs = Date.UTC(2027, 0);

const statuses = (cluster: LocalCluster) =>
  cluster.ids.map((id) => cluster.member(id).service.status());

interface Restore {
  /** The revision of each member's file, or one revision for all members. */
  readonly fileRevisions?: readonly number[];
  readonly timeMs?: number;
  /** Receives the warnings of all members. */
  readonly warnings?: string[];
  /** The digest of the settings and quotas in each member's file. */
  readonly configDigests?: (number | undefined)[];
}

/** Three restored members whose clocks differ by a minute. */
function restored({
  fileRevisions = [5],
  timeMs = nowMs,
  warnings = [],
  configDigests = [],
}: Restore = {}): LocalCluster {
  const revisions = fileRevisions.map(provisionalRevision);
  return new LocalCluster(3, 1, {
    wallStartMs: (id) => timeMs + 60_000 * Number(id),
    log: { ...silentLog, warn: (message) => void warnings.push(message) },
    engineOf: (options) => {
      const revision = (revisions.length > 1 ? revisions.shift() : revisions[0]) ?? 0;
      const value = encodeSavedState({ ...freshState, revision, compacted: revision });
      const state = { revision, isProvisional: true, configDigest: configDigests.shift() };
      const rows = [{ key: savedStateKey, value }, restoredRow(state)];
      const source = new MemoryEngine({ defer: (run) => run() });
      source.submit(
        { puts: rows.map((row) => ({ table: Table.meta, ...row })), deletes: [] },
        () => {},
      );
      const engine = new MemoryEngine(options);
      engine.adopt(source);
      return engine;
    },
  });
}

/** Elects a leader and writes once. @returns the revision, on which all members agree. */
function revisionOf(cluster: LocalCluster): number {
  cluster.tick(30);
  const result = put(cluster.leader(), "k", "v");
  cluster.tick(2);
  assert.equal(kindOf(result), "put");
  assertEqualStates(cluster);
  return cluster.leader().service.status().revision;
}

test("all members share a history ID that survives restarts, and another cluster has another", () => {
  const cluster = started(3, 1);
  const { historyId } = cluster.leader().service.status();
  assert.match(historyId ?? "", /^[0-9a-f]{16}$/);

  for (const id of cluster.ids) cluster.crash(id);
  for (const id of cluster.ids) cluster.start(id);
  cluster.tick(30);
  for (const status of statuses(cluster)) assert.equal(status.historyId, historyId);
  assert.notEqual(started(3, 2).leader().service.status().historyId, historyId);
});

test("each restore continues above all earlier ones, from whichever file", () => {
  const first = revisionOf(restored());
  const revisions = [5, first, first, 5].map((fileRevision, i) =>
    revisionOf(restored({ fileRevisions: [fileRevision], timeMs: nowMs + 1_000 * (i + 1) })),
  );

  let previous = first;
  for (const revision of revisions) {
    assert.ok(revision > previous, `${revision} after ${previous}`);
    previous = revision;
  }
  assert.ok(revisions.every(Number.isSafeInteger));
});

test("a restored revision has 14 digits, unless the history counts microseconds already", () => {
  const first = revisionOf(restored());
  const second = revisionOf(restored({ fileRevisions: [first], timeMs: nowMs + 1_000 }));
  assert.equal(`${first}`.length, 14);
  assert.equal(second - first, 100_000);

  const warnings: string[] = [];
  const fileRevisions = [(nowMs - 1_000 - Date.UTC(2020, 0)) * 1_000];
  const once = revisionOf(restored({ fileRevisions, warnings }));
  const twice = revisionOf(restored({ fileRevisions, warnings, timeMs: nowMs + 1_000 }));
  assert.ok(fileRevisions.every((revision) => revision < once));
  assert.equal(twice - once, 1_000_000);
  assert.deepEqual(warnings, []);
});

test("the same command from a later leader does not raise the revision again", () => {
  const cluster = restored({ fileRevisions: [5] });
  const revision = revisionOf(cluster);
  const body = encodeRestoreCompletion({ from: provisionalRevision(5), to: revision + 1_000 });
  const { applied } = cluster.leader().service.status();

  propose(followerOf(cluster), CommandKind.raiseRevision, body);
  cluster.tick(2);

  for (const status of statuses(cluster)) {
    assert.ok(status.applied > applied);
    assert.equal(status.revision, revision);
  }
});

test("a watcher that resumes before the first election is cancelled as compacted", () => {
  const cluster = restored();
  const earlier = revisionOf(restored({ timeMs: nowMs - 1_000 }));
  const provisional = statuses(cluster)[0]?.revision ?? 0;
  const watchFrom = (start: number) => cluster.ids.map((id) => watchAll(cluster.member(id), start));
  const near = watchFrom(provisional + 1);
  const farAhead = watchFrom(earlier + 1);

  const revision = revisionOf(cluster);

  for (const each of near) assert.deepEqual(each, { revisions: [], compacted: revision - 1 });
  for (const each of farAhead) assert.deepEqual(each, { revisions: [], compacted: provisional });
});

test("with a wrong clock, a restore warns and continues above its file, with room for later ones", () => {
  const withRightClock = revisionOf(restored());
  for (const timeMs of [0, Date.UTC(2200, 0)]) {
    const warnings: string[] = [];
    const revision = revisionOf(restored({ timeMs, warnings }));
    assert.ok(revision > 1e9 && revision < withRightClock);
    assert.match(warnings.join(), /revisions may repeat/);

    const fromLaterFile = revisionOf(restored({ fileRevisions: [withRightClock], timeMs }));
    assert.ok(fromLaterFile > withRightClock + 1e9);
  }

  // A file from a cluster whose clock was ahead is restored twice with the right clock.
  const ahead = revisionOf(restored({ timeMs: Date.UTC(2040, 0) }));
  const once = revisionOf(restored({ fileRevisions: [ahead] }));
  const twice = revisionOf(restored({ fileRevisions: [ahead], timeMs: nowMs + 1_000 }));
  assert.ok(ahead < once && once < twice);
});

test("a member that was restored from another file than the leader stops", () => {
  assert.throws(() => restored({ fileRevisions: [5, 6, 7] }).tick(30), RestoreMismatchError);
});

test("a member that was restored with other settings or quotas than the leader stops", () => {
  const start = (...configDigests: (number | undefined)[]) => restored({ configDigests }).tick(30);

  assert.doesNotThrow(() => start(7, 7, 7));
  assert.throws(() => start(7, 7, 8), /other settings or quotas/);
  assert.throws(() => start(7, 7, undefined), /other settings or quotas/);
  assert.throws(() => start(undefined, undefined, 7), /other settings or quotas/);
});

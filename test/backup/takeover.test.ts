// The decisions of the takeover, as a table of observations and the states that they lead to.
import assert from "node:assert/strict";
import { test } from "node:test";
import { HistoryGap } from "../../src/backup/follower.ts";
import type { Manifest, Period } from "../../src/backup/format.ts";
import { type Action, initialState, next, type Observation } from "../../src/backup/takeover.ts";

const restored = new HistoryGap("restored");
const compacted = new HistoryGap("compacted", { mayBeReset: false });

/**
 * The backup, its writer and the cluster. The flush interval is 5 s, and the idle interval 60 s.
 */
const usual = {
  isEmpty: false,
  manifestNumber: 1,
  ageSec: 0,
  writerId: "other",
  writerHost: "here",
  isStopped: false,
  hasExited: false,
  isRelease04: false,
  period: 1,
  clusterId: "a",
  reclaimedFrom: "",
  storedRevision: 10,
  confirmedMs: 1,
  /** When the manifest was written. */
  confirmationAgeMs: 0,
  /** The rest describes the cluster. */
  isReachable: true,
  revision: 10,
  authVersion: "1",
  gap: undefined as HistoryGap | undefined,
  continuesOwnPeriod: false,
};
type World = typeof usual;

function manifestOf(world: World): Manifest {
  const { writerId, clusterId, storedRevision: revision, confirmedMs, reclaimedFrom } = world;
  const common = { revision, eventBytes: 0 };
  const file = { name: "", bytes: 0, sha256: "", nextSegment: 1 };
  const period: Period = {
    number: world.period,
    clusterId,
    reclaimedFrom,
    gapReason: "",
    snapshots: [{ ...common, ...file, timeMs: 0, authVersion: "1" }],
    end: { ...common, segment: 0, receivedMs: 0, confirmedMs, digests: [] },
  };

  const process = { id: writerId, host: world.writerHost, pid: 7, scope: "" };
  const writer = {
    ...process,
    timeMs: confirmedMs + world.confirmationAgeMs,
    uptimeMs: 0,
    idleIntervalMs: 60_000,
    isStopped: world.isStopped,
  };
  return { backupId: "b", writerId, periods: [period], ...(!world.isRelease04 && { writer }) };
}

function observe(world: World, action: Action): Observation {
  if (action.kind !== "readCluster") {
    const backup = { manifest: manifestOf(world), manifestNumber: world.manifestNumber };
    const kind = action.kind === "readBackup" ? "backup" : "finalBackup";
    return { kind, backup: world.isEmpty ? undefined : backup, ageMs: world.ageSec * 1_000 };
  }

  if (!world.isReachable) return { kind: "clusterUnreachable" };
  const { revision, authVersion, gap } = world;
  const continuesOwnPeriod = world.continuesOwnPeriod && action.compare?.ownPeriod !== undefined;
  return {
    kind: "cluster",
    head: { clusterId: "a", historyId: undefined, revision, sentMs: 99, receivedMs: 99 },
    authVersion,
    hasWriterExited: world.hasExited,
    ...(action.compare && { comparison: { gap, continuesOwnPeriod } }),
  };
}

/** A changed `manifestNumber` is implied by any other change of the backup. */
interface Changes extends Partial<World> {
  /** Happens directly before the final read. */
  readonly meanwhile?: Partial<World>;
}

class Waiting {
  #world = usual;
  #state;
  /** The actions of the last round. */
  actions: Action[] = [];

  constructor({ wasWriter = false } = {}) {
    const written = wasWriter ? manifestOf({ ...usual, writerId: "self" }) : undefined;
    this.#state = initialState({ host: "here", flushIntervalMs: 5_000, jitter: 0.5, written });
  }

  /** Runs until the next pause. @returns the name of the state, or the kind of takeover. */
  round(sec: number, { meanwhile, ...changes }: Changes = {}): string {
    this.#change(changes);
    this.actions = [];
    for (let observation: Observation = { kind: "pauseEnded" }; ;) {
      const { state, action } = next(this.#state, observation, sec * 1_000);
      this.#state = state;
      assert.ok(this.actions.push(action) < 10, "a round ends");
      if (action.kind === "pause") return state.standing.name;
      if (action.kind === "takeOver") {
        if (action.isReclaim) return "reclaims";
        if (action.gap === undefined) return "continues";
        return action.gap.mayBeReset ? "holds and starts a period" : "starts a period";
      }
      if (action.kind === "readFinalBackup") this.#change(meanwhile ?? {});
      observation = observe(this.#world, action);
    }
  }

  #change(changes: Partial<World>): void {
    const world = { ...this.#world, ...changes };
    const isSame = JSON.stringify(manifestOf(world)) === JSON.stringify(manifestOf(this.#world));
    this.#world = { ...world, manifestNumber: world.manifestNumber + Number(!isSame) };
  }
}

type Round = readonly [sec: number, changes: Changes, expected: string];

const holds = "holds and starts a period";

const paired: readonly Round[] = [
  [0, {}, "following"],
  [60, { confirmedMs: 2 }, "following"],
];

const inConflict: readonly Round[] = [
  [0, { gap: restored }, "diverged"],
  [1, { confirmedMs: 2 }, "conflict"],
];

const omitted: readonly Round[] = [
  [0, { revision: 11 }, "behind"],
  [2, {}, "behind"],
  [3, { confirmedMs: 2 }, "conflict"],
];

// biome-ignore format: one round per line is easier to read.
const newProcess: Record<string, readonly Round[]> = {
  "writes to an empty destination": [[0, { isEmpty: true }, "continues"]],
  "continues after a writer that has stopped": [[0, { isStopped: true }, "continues"]],
  "continues after a writer that has exited": [[0, { hasExited: true }, "continues"]],
  "continues after release 0.4 at once": [[0, { isRelease04: true }, "continues"]],
  "waits for the idle interval of the writer": [
    [0, {}, "following"],
    [66, {}, "following"],
    [67, {}, "continues"],
  ],
  "counts the age of the first manifest": [
    [0, { ageSec: 60 }, "following"],
    [7, {}, "continues"],
  ],
  "waits again after each manifest": [...paired, [126, {}, "following"], [127, {}, "continues"]],
  "takes over from a peer that does not store a write": [
    ...paired,
    [70, { revision: 11 }, "behind"],
    [76, {}, "behind"],
    [77, {}, "continues"],
  ],
  "takes over from a peer that does not store a new user": [
    ...paired,
    [70, { authVersion: "2" }, "behind"],
    [77, {}, "continues"],
  ],
  "leaves the destination to a peer that is catching up": [
    ...paired,
    [70, { revision: 20 }, "behind"],
    [76, { storedRevision: 15 }, "behind"],
    [82, {}, "behind"],
    [83, { storedRevision: 20 }, "following"],
  ],
  "gives an unknown writer its idle interval, because this cluster may be a copy": [
    [0, { revision: 11 }, "behind"],
    [66, {}, "behind"],
    [67, {}, "continues"],
  ],
  "does not take over if a manifest appears at the last moment": [
    [0, {}, "following"],
    [67, { meanwhile: { confirmedMs: 2 } }, "following"],
    [68, {}, "following"],
  ],
  "never takes over while its cluster is unreachable": [
    [0, { isReachable: false, isStopped: true }, "comparing"],
    [999, {}, "comparing"],
    [1_000, { isReachable: true }, "continues"],
  ],
  "compares again after its cluster was unreachable": [
    [0, {}, "following"],
    [1, { isReachable: false }, "following"],
    [2, { isReachable: true, gap: restored }, "diverged"],
  ],
  "compares again directly before it takes over": [
    [0, {}, "following"],
    [67, { gap: restored }, holds],
  ],
  "notices a lower revision at once": [
    [0, {}, "following"],
    [1, { revision: 2, gap: restored }, "diverged"],
  ],
  "holds the state of another history": [[0, { gap: restored, isStopped: true }, holds]],
  "does not hold the state before a compaction": [
    [0, { gap: compacted, isStopped: true }, "starts a period"],
  ],
  "holds the state before a compaction if another host wrote it": [
    [0, { gap: compacted, isStopped: true, writerHost: "there" }, holds],
  ],
  "with another history does not trust the age of a manifest": [
    [0, { gap: restored, ageSec: 9_999 }, "diverged"],
    [66, {}, "diverged"],
    [67, {}, holds],
  ],
  "with another history takes over from release 0.4 at once": [[0, { gap: restored, isRelease04: true }, holds]],
  "stays in a conflict after the other writer has stopped": [
    ...inConflict,
    [999, { isStopped: true }, "conflict"],
  ],
  "stays in a conflict when the other writer starts a period": [
    ...inConflict,
    [999, { period: 2, isStopped: true }, "conflict"],
  ],
  "leaves a conflict when its own cluster is backed up": [
    ...inConflict,
    [61, { period: 2, gap: undefined }, "following"],
  ],
  "sees no conflict in a writer that responds to the gap": [
    [0, { gap: compacted }, "diverged"],
    [1, { period: 2 }, "diverged"],
  ],
  "is in conflict with a writer that omits its writes": [
    ...omitted,
    [63, { confirmedMs: 3 }, "conflict"],
    [999, { isStopped: true }, "conflict"],
  ],
  "leaves that conflict when the write is stored": [
    ...omitted,
    [63, { storedRevision: 11 }, "following"],
  ],
  "stays in that conflict when the other cluster stores another write": [
    ...omitted,
    [63, { storedRevision: 11, gap: restored, isStopped: true }, "conflict"],
  ],
  "takes over from a writer that has lost its member, and stores the time of its last response": [
    [0, { revision: 11 }, "behind"],
    [4, {}, "behind"],
    [5, { confirmedMs: 2, confirmationAgeMs: 5_000 }, "behind"],
    [12, {}, "continues"],
  ],
  "sees no conflict in a manifest that appeared while it was suspended": [
    [0, { revision: 11 }, "behind"],
    [30, { confirmedMs: 2 }, "behind"],
  ],
  "sees no conflict in a new write while it has long been waiting for a snapshot": [
    [0, { authVersion: "2" }, "behind"],
    [4, {}, "behind"],
    [5, { confirmedMs: 2, revision: 11 }, "behind"],
    [6, { hasExited: true }, "continues"],
  ],
  "is in conflict with a writer that omits first a new user, and then a write": [
    [0, { authVersion: "2" }, "behind"],
    [1, { revision: 11 }, "behind"],
    [3, {}, "behind"],
    [4, { confirmedMs: 2 }, "conflict"],
  ],
  "sees no conflict in a manifest that was stored just before its write": [
    [0, { revision: 11 }, "behind"],
    [1, { confirmedMs: 2 }, "behind"],
  ],
};

const takenByCopy = { gap: restored, continuesOwnPeriod: true };

// biome-ignore format: one round per line is easier to read.
const formerWriter: Record<string, readonly Round[]> = {
  "continues its own manifest": [[0, { writerId: "self" }, "continues"]],
  "stands by for its successor": [
    [0, { ageSec: 9_999 }, "following"],
    [1, { revision: 11 }, "behind"],
    [8, {}, "continues"],
  ],
  "takes the destination back from a copy that is writing": [
    [0, { ...takenByCopy, meanwhile: { storedRevision: 12 } }, "reclaims"],
  ],
  "compares again if the writer changes before it takes the destination back": [
    [0, { ...takenByCopy, meanwhile: { writerId: "third" } }, "diverged"],
    [1, {}, "reclaims"],
  ],
  "does not take it back if its own cluster was reset": [[0, { gap: restored }, "diverged"]],
  "does not take it back from a recovered cluster": [
    [0, { ...takenByCopy, clusterId: "b" }, "diverged"],
  ],
  "does not take it back from a writer that took it back": [
    [0, { ...takenByCopy, reclaimedFrom: "self" }, "diverged"],
  ],
  "does not take it back once it has followed its successor": [
    [0, {}, "following"],
    [60, { ...takenByCopy, storedRevision: 11 }, "diverged"],
  ],
};

for (const [subject, table] of [
  ["a new process", newProcess],
  ["a former writer", formerWriter],
] as const) {
  for (const [title, rounds] of Object.entries(table)) {
    test(`${subject} ${title}`, () => {
      const waiting = new Waiting({ wasWriter: table === formerWriter });
      assert.deepEqual(
        rounds.map(([sec, changes]) => waiting.round(sec, changes)),
        rounds.map(([, , expected]) => expected),
      );
    });
  }
}

test("a process that follows an idle backup reads it once per idle interval", () => {
  const waiting = new Waiting();
  const secondsWithRead = [0, 1, 59, 60].filter((sec) => {
    waiting.round(sec);
    return waiting.actions.some(({ kind }) => kind === "readBackup");
  });
  assert.deepEqual(secondsWithRead, [0, 60]);
});

test("only a backup of the same history confirms the cluster's writes", () => {
  const confirmed = [{}, { revision: 11 }, { gap: restored }].map((changes) => {
    const waiting = new Waiting();
    waiting.round(0, changes);
    return waiting.actions.find((action) => action.kind === "pause")?.confirmedMs;
  });
  assert.deepEqual(confirmed, [99, 1, undefined]);
});

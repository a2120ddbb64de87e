// Decides when a process may write to a destination that already has a backup. This is a pure state
// machine: standby.ts performs each action, and passes its result to `next`.
//
// A process takes over in these states (`Standing`), and never while `comparing` or in `conflict`:
//
//   following  when the writer has stopped or exited, or has missed its idle interval
//   behind     the same, or when a writer that was seen to back up this cluster is silent for a
//              flush interval
//   diverged   when the writer has stopped or exited, or this process has seen it stay silent for
//              an idle interval; the manifest's age at the start is ignored, since it rests on
//              wall clocks
//
// A process leaves `conflict` if the period comes to match its cluster. Each timeout includes a
// random delay. Directly before a takeover, a process compares its cluster again and checks that
// the manifest has not changed.
//
// A displaced writer takes the destination back at once if the last period has its cluster ID but
// another history, and its cluster still continues its own last manifest. `reclaimedFrom` keeps the
// other process from doing the same.
import { unreachable } from "../base/assert.ts";
import type { Archive } from "./archive.ts";
import { gapInHead, HistoryGap } from "./follower.ts";
import { endTimeOf, type Manifest, type Period, writerOf } from "./format.ts";
import type { Head } from "./source.ts";

/** This delay is added to the writer's intervals before another process takes over. */
const takeoverDelayMs = 2_000;
/** The time that a writer usually needs at most to store a manifest. */
const uploadMs = 1_000;
/** The default flush interval. */
const usualFlushIntervalMs = 5_000;

/** What does not change while a process waits. */
export interface Candidate {
  readonly host: string;
  readonly flushIntervalMs: number;
  /** A number in [0, 1) that varies the delay, so that two processes do not start together. */
  readonly jitter: number;
  /** The last manifest that this process wrote, if it has been the writer. */
  readonly written: Manifest | undefined;
}

/** How the cluster of this process relates to the last period. */
export type Standing =
  /** It is not known yet. */
  | { readonly name: "comparing" }
  /** The period has all of the cluster's changes. */
  | { readonly name: "following" }
  /** The cluster continues the period, which has lacked one of its changes since that time. */
  | {
      readonly name: "behind";
      readonly sinceMs: number;
      /** Since when it has lacked a write; Infinity if it lacks only a snapshot. */
      readonly writeSinceMs: number;
    }
  /** The cluster cannot continue the period, and the writer has made no progress since. */
  | { readonly name: "diverged"; readonly gap: HistoryGap }
  /** The writer makes progress with another cluster: there is a gap, or it omits a write. */
  | { readonly name: "conflict"; readonly gap: HistoryGap | undefined };

/**
 * What this process knows about the writer.
 * - `peer`: it was seen to back up this cluster.
 * - `successor`: it took the destination from this process, which may have to take it back.
 */
type Relation = "unknown" | "peer" | "successor";

/** What has changed since the last comparison. Each kind includes those of a lower rank. */
const changeRanks = { nothing: 0, manifest: 1, confirmedTime: 2, revision: 3, period: 4 } as const;
type Change = keyof typeof changeRanks;

export type StoredBackup = Pick<Archive, "manifest" | "manifestNumber">;

/** All times are those of a monotonic clock. */
export interface TakeoverState {
  readonly self: Candidate;
  readonly standing: Standing;
  readonly writer: Relation;
  readonly change: Change;
  readonly backup:
    | (StoredBackup & {
        readonly readMs: number;
        /** When this process last saw the previous manifest. */
        readonly absentMs: number;
        /** When this process first saw this manifest. */
        readonly seenMs: number;
        /** The manifest's age at `seenMs`, which is known only from wall clocks. */
        readonly ageMs: number;
      })
    | undefined;
}

export interface ClusterObservation {
  readonly kind: "cluster";
  readonly head: Head;
  readonly authVersion: string;
  /** True only if the writer ran on this host, and its process no longer exists. */
  readonly hasWriterExited: boolean;
  /** The result of the comparison, if the action asked for one. */
  readonly comparison?: {
    readonly gap: HistoryGap | undefined;
    /** Whether there is a gap, but the cluster continues `ownPeriod`. */
    readonly continuesOwnPeriod: boolean;
  };
}

export type Observation =
  | { readonly kind: "pauseEnded" }
  | {
      readonly kind: "backup" | "finalBackup";
      /** The stored backup, or undefined if the destination is empty. */
      readonly backup: StoredBackup | undefined;
      readonly ageMs: number;
    }
  | ClusterObservation
  | { readonly kind: "clusterUnreachable" };

export type Action =
  | { readonly kind: "readBackup" }
  /** The read directly before a takeover, which includes the segments after the manifest. */
  | { readonly kind: "readFinalBackup" }
  | {
      readonly kind: "readCluster";
      readonly manifest: Manifest;
      /** The periods to compare with the cluster's history, if any. */
      readonly compare: { readonly period: Period; readonly ownPeriod?: Period } | undefined;
    }
  | {
      readonly kind: "pause";
      readonly delayMs: number;
      /** Whether the cluster responded, and another process is the writer. */
      readonly isStandingBy: boolean;
      /** Why this cluster is not backed up, if another one is. */
      readonly conflict: string | undefined;
      /** Every write of this cluster before this recorded time is in the backup. */
      readonly confirmedMs: number | undefined;
    }
  | {
      readonly kind: "takeOver";
      /** Why the last period cannot be continued. */
      readonly gap: HistoryGap | undefined;
      /** Whether a process of another cluster had taken the destination from this one. */
      readonly isReclaim: boolean;
    };

export interface Transition {
  readonly state: TakeoverState;
  readonly action: Action;
}

export const initialState = (self: Candidate): TakeoverState => ({
  self,
  standing: { name: "comparing" },
  writer: self.written ? "successor" : "unknown",
  change: "manifest",
  backup: undefined,
});

/** The first observation, and the one after a failed action, is `pauseEnded`. */
export function next(state: TakeoverState, observation: Observation, nowMs: number): Transition {
  switch (observation.kind) {
    case "pauseEnded":
      return isReadDue(state, nowMs)
        ? { state, action: { kind: "readBackup" } }
        : readCluster(state);
    case "backup":
    case "finalBackup": {
      const { backup, ageMs } = observation;
      if (!backup?.manifest.periods.length) {
        return { state, action: { kind: "takeOver", gap: undefined, isReclaim: false } };
      }

      const updated = withBackup(state, { ...backup, ageMs }, nowMs);
      return observation.kind === "backup" ? readCluster(updated) : onFinalBackup(state, updated);
    }
    case "cluster":
      return onCluster(state, observation, nowMs);
    case "clusterUnreachable":
      return pause({ ...state, change: greater(state.change, "manifest") });
  }
}

const greater = (a: Change, b: Change): Change => (changeRanks[a] > changeRanks[b] ? a : b);

const gapOf = (standing: Standing): HistoryGap | undefined =>
  "gap" in standing ? standing.gap : undefined;

const requireBackup = ({ backup }: TakeoverState): NonNullable<TakeoverState["backup"]> =>
  backup ?? unreachable("the backup is read first");

const requireLastPeriod = ({ manifest }: StoredBackup): Period =>
  manifest.periods.at(-1) ?? unreachable("a backup without periods is taken over at once");

/** Unless a decision is near, the destination is read only once per idle interval. */
function isReadDue({ self, standing, change, backup }: TakeoverState, nowMs: number): boolean {
  if (backup === undefined) return true;

  const idleIntervalMs = writerOf(backup.manifest)?.idleIntervalMs ?? self.flushIntervalMs;
  if (standing.name === "conflict") return nowMs - backup.readMs >= idleIntervalMs;
  const isIdle = standing.name === "following" && change === "nothing";
  return !isIdle || nowMs - backup.seenMs >= idleIntervalMs;
}

function withBackup(
  state: TakeoverState,
  read: StoredBackup & { readonly ageMs: number },
  nowMs: number,
): TakeoverState {
  const { backup: previous, self } = state;
  if (previous?.manifestNumber === read.manifestNumber) {
    return { ...state, backup: { ...previous, readMs: nowMs } };
  }

  const { manifest, manifestNumber } = read;
  const ageMs = previous || self.written ? 0 : read.ageMs;
  const absentMs = previous?.readMs ?? Number.NEGATIVE_INFINITY;
  const change = previous
    ? changeBetween(requireLastPeriod(previous), requireLastPeriod(read))
    : "manifest";
  return {
    ...state,
    change: greater(state.change, change),
    backup: { manifest, manifestNumber, ageMs, absentMs, readMs: nowMs, seenMs: nowMs },
  };
}

function changeBetween(before: Period, after: Period): Change {
  if (before.number !== after.number) return "period";
  if (before.end.revision !== after.end.revision) return "revision";
  return before.end.confirmedMs === after.end.confirmedMs ? "manifest" : "confirmedTime";
}

function readCluster(state: TakeoverState, { mustCompare = false } = {}): Transition {
  const backup = requireBackup(state);
  const period = requireLastPeriod(backup);
  const { written } = state.self;
  const own = state.writer === "successor" ? written?.periods.at(-1) : undefined;
  // A cluster with another ID was recovered on purpose, and a reclaim is never reclaimed.
  const mayReclaim =
    own?.clusterId === period.clusterId && period.reclaimedFrom !== written?.writerId;

  const isDue = mustCompare || state.change !== "nothing" || own !== undefined;
  const compare = isDue ? { period, ...(mayReclaim && { ownPeriod: own }) } : undefined;
  return { state, action: { kind: "readCluster", manifest: backup.manifest, compare } };
}

function onCluster(before: TakeoverState, seen: ClusterObservation, nowMs: number): Transition {
  const period = requireLastPeriod(requireBackup(before));
  const { head, comparison } = seen;
  if (!comparison && !gapOf(before.standing) && gapInHead(period, head)) {
    return readCluster(before, { mustCompare: true });
  }

  const standing = standingAfter(before, seen, nowMs);
  const writer = relationAfter(before, standing, seen);
  const state: TakeoverState = { ...before, standing, writer, change: "nothing" };

  if (writer === "successor") return { state, action: { kind: "readFinalBackup" } };
  if (standing.name === "conflict" || !isWriterGone(state, seen, nowMs)) return pause(state, head);
  if (!comparison) return readCluster(state, { mustCompare: true });
  return { state, action: { kind: "readFinalBackup" } };
}

function standingAfter(state: TakeoverState, seen: ClusterObservation, nowMs: number): Standing {
  const { standing, change } = state;
  const { head, authVersion, comparison } = seen;
  const { end, snapshots } = requireLastPeriod(requireBackup(state));

  const gap = comparison ? comparison.gap : gapOf(standing);
  if (gap) {
    // A new period can be the writer's own response to the gap that this process has seen.
    const isIgnored =
      standing.name === "diverged" && ["confirmedTime", "revision"].includes(change);
    return { name: isIgnored || standing.name === "conflict" ? "conflict" : "diverged", gap };
  }

  const lacksWrite = head.revision > end.revision;
  if (!lacksWrite && authVersion === snapshots.at(-1)?.authVersion) return { name: "following" };

  const writeSinceMs = lacksWrite ? nowMs : Number.POSITIVE_INFINITY;
  const newlyBehind: Standing = { name: "behind", sinceMs: nowMs, writeSinceMs };
  if (change === "revision" || change === "period") return newlyBehind;
  if (standing.name === "conflict" && !standing.gap && lacksWrite) return standing;
  if (standing.name !== "behind") return newlyBehind;

  const isOmitted =
    lacksWrite && change === "confirmedTime" && confirmationMs(state) > standing.writeSinceMs;
  if (isOmitted) return { name: "conflict", gap: undefined };
  return { ...standing, writeSinceMs: Math.min(standing.writeSinceMs, writeSinceMs) };
}

/**
 * The earliest time at which the writer can have confirmed that its cluster has no later revision.
 * It can be long before the manifest, since a writer that loses its member stores its last
 * response.
 */
function confirmationMs(state: TakeoverState): number {
  const backup = requireBackup(state);
  const { confirmedMs } = requireLastPeriod(backup).end;
  const writtenMs = writerOf(backup.manifest)?.timeMs ?? confirmedMs;
  return backup.absentMs - uploadMs - (writtenMs - confirmedMs);
}

function relationAfter(
  { writer, change }: TakeoverState,
  standing: Standing,
  { comparison }: ClusterObservation,
): Relation {
  // A cluster that is alive and continues what this process wrote was not reset after all.
  if (comparison?.continuesOwnPeriod) return "successor";
  if (standing.name === "diverged" || standing.name === "conflict") return "unknown";

  const hasProgress = changeRanks[change] > changeRanks.manifest;
  return hasProgress || writer === "successor" ? "peer" : writer;
}

function isWriterGone(state: TakeoverState, seen: ClusterObservation, nowMs: number): boolean {
  const { standing, self } = state;
  const { manifest, seenMs, ageMs } = requireBackup(state);
  const writer = writerOf(manifest);
  const isOwn = manifest.writerId === self.written?.writerId;
  // A manifest without a writer was stored by release 0.4, which no longer runs.
  if (isOwn || writer === undefined || writer.isStopped || seen.hasWriterExited) return true;

  const silenceMs = nowMs - seenMs;
  const delayMs = takeoverDelayMs * (0.75 + self.jitter / 2);
  const flushTimeoutMs = self.flushIntervalMs + delayMs;
  const isDiverged = standing.name === "diverged";

  if (standing.name === "behind" && state.writer === "peer") {
    if (Math.min(silenceMs, nowMs - standing.sinceMs) >= flushTimeoutMs) return true;
  }
  const idleTimeoutMs =
    writer.idleIntervalMs + Math.min(self.flushIntervalMs, usualFlushIntervalMs) + delayMs;
  // A wrong clock must not let another cluster displace a writer.
  return silenceMs + (isDiverged ? 0 : ageMs) >= idleTimeoutMs;
}

function onFinalBackup(before: TakeoverState, state: TakeoverState): Transition {
  const compared = requireBackup(before);
  const current = requireBackup(state);
  const gap = gapOf(state.standing);
  const isReclaim = state.writer === "successor";

  // The writer from which the destination is taken back is still writing.
  const isAsCompared = isReclaim
    ? current.manifest.writerId === compared.manifest.writerId
    : current.manifestNumber === compared.manifestNumber;
  if (!isAsCompared) return pause(state);

  // A copy of the cluster has the same history ID, and a compaction removes the revisions in which
  // it differs. Its backup process, however, usually runs on another host.
  const mayBeCopy =
    gap?.mayBeReset === false && writerOf(current.manifest)?.host !== state.self.host;
  const reason = mayBeCopy
    ? new HistoryGap(`${gap.message}, or the cluster was replaced by a copy`)
    : gap;
  return { state, action: { kind: "takeOver", gap: reason, isReclaim } };
}

/** @param head set if the cluster was just compared with the backup. */
function pause(state: TakeoverState, head?: Head): Transition {
  const { standing, self } = state;
  const backup = requireBackup(state);
  const period = requireLastPeriod(backup);
  const isOtherHistory = standing.name === "diverged" || standing.name === "conflict";
  const hasAllKeysMs = head?.revision === period.end.revision ? head.sentMs : 0;

  const action: Action = {
    kind: "pause",
    delayMs: Math.min(self.flushIntervalMs, takeoverDelayMs / 2),
    isStandingBy: head !== undefined,
    conflict: standing.name === "conflict" ? conflictText(backup, standing.gap, head) : undefined,
    confirmedMs: isOtherHistory ? undefined : Math.max(endTimeOf(period), hasAllKeysMs),
  };
  return { state, action };
}

/** This process cannot know which of the two clusters matters, so the text favors neither. */
function conflictText(backup: StoredBackup, gap: HistoryGap | undefined, head?: Head): string {
  const writer = writerOf(backup.manifest);
  const { clusterId } = requireLastPeriod(backup);
  const other = writer ? `process ${writer.pid} on ${writer.host}` : "another process";
  const reason =
    head && head.clusterId !== clusterId
      ? `${clusterId}, while this one is ${head.clusterId}`
      : (gap?.message ?? "it lacks this cluster's writes");
  return `${other} backs up a different cluster with it (${reason}). Use another destination, or shut down this cluster if that one has replaced it. If that one is obsolete or a test, stop that process and restart this one`;
}

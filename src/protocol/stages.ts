// Inspect.Stages: where a member's requests spend their time. It is a stream of JSON messages. The
// first request starts a recording, and each request is answered with what was recorded since the
// previous one. All times are milliseconds; those that name a moment are of the member's monotonic
// clock.
//
// The load generator marks a sample of its requests with a header, so that it can subtract the
// member's time from its own for each of them.

import type { WriteObstacle } from "../base/writeObstacle.ts";

export const stagesPath = "/quorlet.Inspect/Stages";

/** A client asks for a request's stages with this header, whose value is `RECORDING.NUMBER`. */
export const markHeader = "quorlet-mark";

export interface StagesRequest {
  /** A name that the client chooses. Only the value in the first request counts. */
  readonly recording: string;
  /** How many in a million unmarked requests are recorded, for clients that cannot set headers. */
  readonly samplesPerMillion: number;
}

export type MemberStage =
  | "write window"
  | "batching"
  | "forwarding"
  | "log sync"
  | "quorum"
  | "apply"
  | "read"
  | "lock wait"
  | "response";

/** One request. It contains no keys, values or users. */
export interface StageSample {
  /** The number of its mark, or else its random number in the range from 0 to a million. */
  readonly id: number;
  readonly startMs: number;
  readonly durationMs: number;
  /** The stages do not overlap, and are missing if the member cannot divide the duration. */
  readonly stages: Readonly<Partial<Record<MemberStage, number>>>;
}

/** Work of a member that may delay requests. */
export interface Activity {
  readonly kind: "collection" | "store commit" | "compilation";
  readonly startMs: number;
  readonly durationMs: number;
}

/** Totals of a member's thread. Those that come from Linux's /proc are missing on other systems. */
export interface ThreadTotals {
  /** The time outside of the event loop's wait for events. */
  readonly activeMs: number;
  readonly cpuMs?: number;
  /** The time in which the thread was ready to run, but had no processor. */
  readonly runQueueMs?: number;
  /** Pages that were read from a disk. */
  readonly majorFaults?: number;
  /** The bytes that all threads of the process have read, except from the page cache. */
  readonly diskReadBytes?: number;
  /** The scheduling periods of the process's cgroup, and those in which it hit its CPU limit. */
  readonly periods?: number;
  readonly throttledPeriods?: number;
}

export interface StagesReport {
  /** The member's ID in hexadecimal. */
  readonly id: string;
  readonly name: string;
  readonly isLeader: boolean;
  readonly nowMs: number;
  readonly samples: readonly StageSample[];
  readonly activities: readonly Activity[];
  readonly thread: ThreadTotals;
  /** Totals of the log: its syncs, and the time in them and in writes. */
  readonly log: { readonly syncs: number; readonly syncMs: number; readonly writeMs: number };
  /** The latest measured round trip to the nearest voters that form a majority with this one. */
  readonly roundTripMs?: number;
  readonly peers: readonly PeerReport[];
  /** The reason for which the member rejects writes. */
  readonly writeObstacle?: WriteObstacle | undefined;
}

export interface PeerReport {
  readonly name: string;
  readonly isLearner: boolean;
  /** False if the peer is unreachable, or only reachable through another member. */
  readonly isDirect: boolean;
  readonly roundTripMs?: number | undefined;
}

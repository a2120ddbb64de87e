// What --explain adds to the result of a run. It is plain data, so that `bench draw` can read it
// from a file.

import type { WriteObstacle } from "../../src/base/writeObstacle.ts";
import type { Activity, MemberStage } from "../../src/protocol/stages.ts";

export interface Explanation {
  /** The benchmarks without clients have no limit. */
  readonly limit?: Limit;
  readonly stages?: StageBreakdown;
  readonly members: readonly MemberEvidence[];
  readonly cpu?: CpuBreakdown;
  /** What could not be measured, and why. */
  readonly notes: readonly string[];
}

export type Cause =
  | "leader's thread"
  | "follower's thread"
  | "member's thread"
  | "disk"
  | "round trip"
  | "number of clients"
  | "CPU limit"
  | "load generator"
  | "lock contention"
  | "requested rate"
  | "unclear";

export interface Limit {
  readonly cause: Cause;
  /** The member that was slower than the others, or that disrupted the run. */
  readonly member?: string;
  /** A sentence that names the cause and its evidence. */
  readonly sentence: string;
  readonly advice: string;
}

export const stageNames = [
  "client and network",
  "write window",
  "batching",
  "forwarding",
  "log sync",
  "quorum",
  "apply",
  "read",
  "lock wait",
  "response",
  "unexplained",
] as const satisfies readonly (MemberStage | "client and network" | "unexplained")[];
export type Stage = (typeof stageNames)[number];

/** Means over a group of operations with similar latency. */
export interface Band {
  readonly operations: number;
  /** The sum of `stagesMs`. */
  readonly latencyMs: number;
  readonly stagesMs: Readonly<Partial<Record<Stage, number>>>;
  /** The part of the latency during which an activity was in progress. */
  readonly activitiesMs: Readonly<Partial<Record<Activity["kind"], number>>>;
  /** The activity that overlaps these operations most. */
  readonly mainActivity?: MemberActivity;
}

/** `startMs` counts from the run's start. A compilation in a shared process has no `member`. */
export interface MemberActivity extends Activity {
  readonly member?: string | undefined;
}

export interface StageBreakdown {
  readonly sampled: number;
  readonly median: Band;
  readonly slowest: Band;
  /** The least time that any request waited for other members. No round trip can be longer. */
  readonly replicationMsMin?: number;
  /** The least such time among the writes, each of which includes a sync. */
  readonly commitMsMin?: number;
}

/** A share is a part of the run's duration, from 0 to 1. Unreported figures are absent. */
export interface MemberEvidence {
  readonly name: string;
  readonly isLeader?: boolean | undefined;

  /** The share in which the member's thread was outside the event loop's wait. */
  readonly activeShare?: number | undefined;
  /** The share in which the thread ran on a processor. */
  readonly cpuShare?: number | undefined;
  /** The share in which the thread was ready to run, but had no processor. */
  readonly runQueueShare?: number | undefined;
  /** The part of its control group's scheduling periods in which it reached its CPU limit. */
  readonly throttledShare?: number | undefined;
  readonly majorFaultsPerSec?: number | undefined;
  /** The disk reads of the member's whole process. */
  readonly diskReadBytesPerSec?: number | undefined;

  /** The mean duration of a sync of the log, and the share of writes and syncs. */
  readonly syncMs?: number | undefined;
  readonly logShare?: number | undefined;
  /** The shortest round trip to a majority, and to the benchmark. */
  readonly roundTripMs?: number | undefined;
  readonly clientRoundTripMs?: number | undefined;
  /** The lowest mean sync between two reports. */
  readonly syncMsMin?: number | undefined;
  /** The shortest round trip to each peer, by its name. */
  readonly peerRoundTripsMs?: Readonly<Record<string, number>> | undefined;
  /** The peers to which it had no direct connection at some time. */
  readonly disconnectedFrom?: readonly string[] | undefined;

  /** The mean and the longest wait for its reports, and whether they ended before the run did. */
  readonly responseMs?: number | undefined;
  readonly responseMsMax?: number | undefined;
  readonly isLost?: boolean | undefined;
  readonly hasLostLeadership?: boolean | undefined;
  /** The first obstacle to writes that the member reported. */
  readonly writeObstacle?: WriteObstacle | undefined;

  /** The stages of the sampled operations that the member served. */
  readonly stages?: StageBreakdown | undefined;
}

/** All times are microseconds of CPU per operation, summed over the members. */
export interface CpuBreakdown {
  readonly totalUs: number;
  /** What one sample of the profiler stands for. */
  readonly sampleUs: number;
  /** The time of each module, in descending order. */
  readonly modules: readonly (readonly [name: string, us: number])[];
  readonly functions: readonly FunctionCost[];
  /** Time blocked or without a processor. If absent, the other figures may include such time. */
  readonly waits?: readonly FunctionCost[];
  readonly flameGraph: FlameNode;
  /** The paths of the saved profiles. */
  readonly files: readonly string[];
}

/** The time of a function, excluding the functions that it calls. */
export type FunctionCost = readonly [name: string, file: string, us: number];

export interface FlameNode {
  readonly name: string;
  readonly file: string;
  /** The time of this node, including its children. */
  readonly us: number;
  readonly children: readonly FlameNode[];
}

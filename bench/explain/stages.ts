// Divides the latency of sampled operations into stages, and finds the activities that coincided
// with them.
import { minOf } from "../../src/base/collections/extremes.ts";
import type { Activity, StageSample } from "../../src/protocol/stages.ts";
import type { SampledOperation } from "../load/operationSampler.ts";
import {
  type Band,
  type MemberActivity,
  type Stage,
  type StageBreakdown,
  stageNames,
} from "./explanation.ts";

type StagesMs = Partial<Record<Stage, number>>;

export interface MemberSample extends StageSample {
  readonly member: string;
}

export interface DividedOperation {
  readonly startMs: number;
  readonly latencyMs: number;
  /** The stages add up to at most the latency. */
  readonly stagesMs: Readonly<StagesMs>;
  /** The members that received its requests. */
  readonly members: readonly string[];
}

export interface Surroundings {
  /** When the run started. */
  readonly startMs: number;
  readonly activities: readonly MemberActivity[];
  readonly leader: string | undefined;
}

/**
 * Joins each request with the member's sample of it. What the client measured beyond the member's
 * time is "client and network". A request without a sample remains unexplained.
 */
export function joinSamples(
  operations: readonly SampledOperation[],
  samples: readonly MemberSample[],
): readonly DividedOperation[] {
  const byId = new Map(samples.map((sample) => [sample.id, sample]));
  return operations.map(({ startMs, latencyMs, delayMs, requests }) => {
    const stagesMs: StagesMs = { "client and network": delayMs };
    const members: string[] = [];
    for (const request of requests) {
      const sample = byId.get(request.id);
      if (sample === undefined) continue;

      const outsideMs = Math.max(0, request.latencyMs - sample.durationMs);
      addStages(stagesMs, { ...sample.stages, "client and network": outsideMs });
      members.push(sample.member);
    }
    return { startMs, latencyMs, stagesMs, members };
  });
}

/**
 * Above the capacity, operations wait longer and longer for a free client. That wait follows from
 * the limit and would hide it, so the operations are then timed from their start, as in a closed
 * loop.
 * @returns undefined unless most of them waited longer than they ran.
 */
export function withoutBacklog(
  operations: readonly SampledOperation[],
): readonly SampledOperation[] | undefined {
  const delayed = operations.filter(({ delayMs, latencyMs }) => 2 * delayMs > latencyMs);
  if (2 * delayed.length <= operations.length) return undefined;

  return operations.map(({ startMs, latencyMs, delayMs, requests }) => ({
    startMs: startMs + delayMs,
    latencyMs: latencyMs - delayMs,
    delayMs: 0,
    requests,
  }));
}

/**
 * Uses a member's sample alone, if the client cannot mark its requests. The time outside the member
 * is then unknown.
 */
export const asOperation = (sample: MemberSample): DividedOperation => ({
  startMs: sample.startMs,
  latencyMs: sample.durationMs,
  stagesMs: sample.stages,
  members: [sample.member],
});

/** @returns undefined if no member has a sample of any operation. */
export function breakDown(
  operations: readonly DividedOperation[],
  surroundings: Surroundings,
): StageBreakdown | undefined {
  if (operations.every(({ members }) => members.length === 0)) return undefined;

  const sorted = operations.toSorted((a, b) => a.latencyMs - b.latencyMs);
  const band = (from: number, to: number): Band =>
    buildBand(
      sorted.slice(Math.floor(from * sorted.length), Math.ceil(to * sorted.length)),
      surroundings,
    );

  const replicated = operations.map(({ stagesMs }) => stagesMs).filter(sumReplicationMs);
  const writes = replicated.filter((stagesMs) => stagesMs["log sync"] !== undefined);
  return {
    sampled: sorted.length,
    median: band(0.45, 0.55),
    slowest: band(0.99, 1),
    ...(replicated.length > 0 && { replicationMsMin: minOf(replicated.map(sumReplicationMs)) }),
    ...(writes.length > 0 && { commitMsMin: minOf(writes.map(sumReplicationMs)) }),
  };
}

/** Raises a band's latency to what the client measured. The difference counts as unexplained. */
export function withLatency(band: Band, latencyMs: number): Band {
  if (latencyMs <= band.latencyMs) return band;
  const unexplained = (band.stagesMs.unexplained ?? 0) + latencyMs - band.latencyMs;
  return { ...band, latencyMs, stagesMs: { ...band.stagesMs, unexplained } };
}

export const sumOfStages = (stagesMs: Readonly<StagesMs>, names: readonly Stage[]): number =>
  names.reduce((sum, name) => sum + (stagesMs[name] ?? 0), 0);

const sumReplicationMs = (stagesMs: Readonly<StagesMs>): number =>
  sumOfStages(stagesMs, ["forwarding", "log sync", "quorum"]);

function addStages(sums: StagesMs, stagesMs: Readonly<StagesMs>, factor = 1): void {
  for (const name of stageNames) {
    const ms = stagesMs[name];
    if (ms !== undefined) sums[name] = (sums[name] ?? 0) + factor * ms;
  }
}

function buildBand(operations: readonly DividedOperation[], surroundings: Surroundings): Band {
  const weight = 1 / operations.length;
  const stagesMs: StagesMs = {};
  let latencyMs = 0;
  for (const operation of operations) {
    addStages(stagesMs, operation.stagesMs, weight);
    latencyMs += weight * operation.latencyMs;
  }
  stagesMs.unexplained = Math.max(0, latencyMs - sumOfStages(stagesMs, stageNames));

  return {
    operations: operations.length,
    latencyMs,
    stagesMs,
    ...coincidences(operations, surroundings),
  };
}

/** Only activities of the leader and of the members that served an operation count for it. */
function coincidences(
  operations: readonly DividedOperation[],
  surroundings: Surroundings,
): Pick<Band, "activitiesMs" | "mainActivity"> {
  const activities = surroundings.activities.toSorted((a, b) => a.startMs - b.startMs);
  const activitiesMs: Partial<Record<Activity["kind"], number>> = {};
  const overlapsMs = new Map<MemberActivity, number>();

  for (const { startMs, latencyMs, members } of operations) {
    const endMs = startMs + latencyMs;
    // Activities of one kind may overlap each other, and count once.
    const countedToMs: Partial<Record<Activity["kind"], number>> = {};
    for (const activity of activities) {
      if (activity.startMs >= endMs) break;

      const { kind, member } = activity;
      const fromMs = Math.max(startMs, activity.startMs);
      const toMs = Math.min(endMs, activity.startMs + activity.durationMs);
      if (toMs <= fromMs) continue;
      const isRelevant =
        member === undefined || member === surroundings.leader || members.includes(member);
      if (!isRelevant) continue;

      overlapsMs.set(activity, (overlapsMs.get(activity) ?? 0) + toMs - fromMs);
      const newMs = toMs - Math.max(fromMs, countedToMs[kind] ?? fromMs);
      if (newMs <= 0) continue;
      countedToMs[kind] = toMs;
      activitiesMs[kind] = (activitiesMs[kind] ?? 0) + newMs / operations.length;
    }
  }

  const [main] = [...overlapsMs].sort(([, a], [, b]) => b - a)[0] ?? [];
  return {
    activitiesMs,
    ...(main && { mainActivity: { ...main, startMs: main.startMs - surroundings.startMs } }),
  };
}

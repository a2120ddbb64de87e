// Relates retention-min to the rate of writes: the history of that period must fit every limit.
import type { Retention } from "../../protocol/config/values.ts";
import { recoveryShare } from "./spaceLimits.ts";

/** A member records its revision so often, and thus keeps up to one such interval too much. */
export const samplesPerMinimum = 20;
/** With less history than this share of a limit, live keys are what fills it. */
const historyShareMin = 0.25;
/** The period that is suggested instead of a much longer one. Kubernetes compacts at it. */
const suggestedMsMax = 300_000;
const loweringFactor = 4;

/** Whether early compactions may discard history that `wanted` asks for. */
export function mayKeepLess(minimum: Retention, wanted: Retention): boolean {
  if (minimum.mode === "periodic") {
    return wanted.mode !== "periodic" || minimum.periodMs < wanted.periodMs;
  }
  return wanted.mode !== "revision" || minimum.revisions < wanted.revisions;
}

export interface LimitUse {
  readonly bytes: number;
  /** What a compaction does not free. */
  readonly liveBytes: number;
  /** What one write adds to the use of this limit, with all overheads. */
  readonly bytesPerWrite: number;
}

/** @returns the writes per second that a limit allows permanently; Infinity without a limit. */
export function computeSustainableRate(use: LimitUse, minimumMs: number): number {
  const historyBytes = Math.max(0, (1 - recoveryShare) * use.bytes - use.liveBytes);
  const keptSec = ((1 + 1 / samplesPerMinimum) * minimumMs) / 1_000;
  return historyBytes / use.bytesPerWrite / keptSec;
}

export interface StopFacts {
  readonly minimum: Retention;
  /** The limit that has stopped the writes. */
  readonly limit: { readonly bytes: number; readonly usedBytes: number };
  /** The rows that count towards it, their part of its use, and how many of them are live keys. */
  readonly rows: { readonly count: number; readonly bytes: number; readonly liveCount: number };
  /** The revisions that are not compacted, and how many of them the minimum allows to compact. */
  readonly revisions: { readonly count: number; readonly compactableCount: number };
}

export interface MinimumAdvice {
  /** The rate that fits. If the minimum is a number of revisions, none does. */
  readonly writesPerSec: number;
  readonly lowerMinimum: Retention;
}

/**
 * No member knows the size of its history, so all rows count as equally large.
 * @returns undefined unless the minimum is what stops the writes.
 */
export function adviseOnMinimum(facts: StopFacts): MinimumAdvice | undefined {
  const { minimum, limit, rows, revisions } = facts;
  if (revisions.compactableCount > recoveryShare * revisions.count) return undefined;

  const bytesPerWrite = rows.bytes / Math.max(1, rows.count);
  const historyBytes = bytesPerWrite * (rows.count - rows.liveCount);
  if (historyBytes < historyShareMin * limit.bytes) return undefined;

  if (minimum.mode === "revision") {
    const count = Math.ceil(Math.min(minimum.revisions, revisions.count) / loweringFactor);
    return { writesPerSec: 0, lowerMinimum: { mode: "revision", revisions: count } };
  }

  const use = { bytes: limit.bytes, liveBytes: limit.usedBytes - historyBytes, bytesPerWrite };
  const lowerSec = Math.ceil(Math.min(suggestedMsMax, minimum.periodMs / loweringFactor) / 1_000);
  return {
    writesPerSec: Number(computeSustainableRate(use, minimum.periodMs).toPrecision(2)),
    lowerMinimum: { mode: "periodic", periodMs: 1_000 * lowerSec },
  };
}

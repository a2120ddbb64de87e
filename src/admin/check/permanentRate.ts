// Estimates the rate of a load that a member can take for ever: the history of retention-min must
// fit within each of its limits.
import { minOf } from "../../base/collections/extremes.ts";
import { computeSustainableRate } from "../../member/space/minimumPolicy.ts";
import { spaceLimitNames } from "../../member/space/spaceLimits.ts";
import { retention } from "../../protocol/config/values.ts";
import { findLabelValues, type MetricValues } from "../metrics/metricValues.ts";
import type { Footprint } from "./footprint.ts";

const retentionSeriesStart = 'quorlet_setting_info{flag="auto-compaction-retention",value="';

export interface LoadFootprint {
  /** The footprint of the load's keys. The other live keys are unknown, and are left out. */
  readonly fill: Footprint;
  /** The footprint of the average operation. */
  readonly each: Footprint;
}

export interface PermanentRate {
  readonly perSec: number;
  /** The text of the setting retention-min. */
  readonly minimum: string;
}

/** @returns undefined if the load writes nothing, or no minimum period limits it. */
export function estimatePermanentRate(
  metrics: MetricValues,
  { fill, each }: LoadFootprint,
): PermanentRate | undefined {
  const [minimum = ""] = findLabelValues(metrics, 'quorlet_retention_min_info{value="');
  const kept = retention.parse(minimum);
  if (kept?.mode !== "periodic" || each.storeBytes === 0) return undefined;

  // A shorter retention discards the history before the minimum could protect it.
  const [text = ""] = findLabelValues(metrics, retentionSeriesStart);
  const usual = retention.parse(text);
  if (usual?.mode === "periodic" && usual.periodMs < kept.periodMs) return undefined;

  const rates = spaceLimitNames.map((name) => {
    const resource = name === "index" ? "indexBytes" : "storeBytes";
    const bytes = metrics.get(`quorlet_space_limit_bytes{limit="${name}"}`) ?? Infinity;
    const use = { bytes, liveBytes: fill[resource], bytesPerWrite: each[resource] };
    return computeSustainableRate(use, kept.periodMs);
  });
  const perSec = minOf(rates);
  return perSec < Infinity ? { perSec: Number(perSec.toPrecision(2)), minimum } : undefined;
}

// Reads from /metrics whether a member compacts early for its memory and its disk.
import type { MetricValues } from "./metricValues.ts";

export const hasRetentionMin = (values: MetricValues): boolean =>
  values.keys().some((series) => series.startsWith("quorlet_retention_min_info{"));

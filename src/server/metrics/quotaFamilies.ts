// Metrics of the replicated settings, and of the quotas of prefixes.

import { keyText } from "../../api/observers/accessFields.ts";
import { fromLatin1 } from "../../base/bytes.ts";
import type { MemberNumbers } from "../../member/numbers.ts";
import type { MetricsText, Series } from "../../telemetry/metricsText.ts";

const families = [
  [
    "usedBytes",
    "used_bytes",
    "Bytes counted against the quota of a prefix, with history and overhead.",
  ],
  ["bytesMax", "limit_bytes", "Most bytes of a prefix, if they are limited."],
  ["keys", "used_keys", "Keys of a prefix that has a quota."],
  ["keysMax", "limit_keys", "Most keys of a prefix, if they are limited."],
] as const;

export function writeQuotas(text: MetricsText, numbers: MemberNumbers): void {
  text.gauge(
    "quorlet_feature_level",
    "Highest feature level that the cluster has used. A release without that level cannot join it.",
    numbers.featureLevel,
  );
  text.counter(
    "quorlet_early_compactions_total",
    "Compactions that this member has started because a quota, its memory or its disk was nearly full.",
    numbers.counters.earlyCompactions,
  );

  const flood = numbers.leaseFlood();
  if (flood !== undefined) {
    const help = "Leases of the client that has most, while space for leases is short.";
    text.gauge("quorlet_client_leases", help, flood.count, { client: flood.client });
  }

  const quotas = numbers.prefixQuotas();
  for (const [field, suffix, help] of families) {
    // A limit of 0 means that there is none, so it gets no series.
    const reportedQuotas = quotas.filter((quota) => quota[field] > 0 || suffix.startsWith("used"));
    const series = reportedQuotas.map(
      (quota): Series => [{ prefix: keyText(fromLatin1(quota.prefix)) }, quota[field]],
    );
    text.gauges(`quorlet_prefix_quota_${suffix}`, help, series);
  }
}

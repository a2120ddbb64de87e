// Metrics of the limits of a member's data: the reserve of its disk, and when each limit is reached.
import type { MemberNumbers } from "../../member/numbers.ts";
import { retention } from "../../protocol/config/values.ts";
import type { MetricsText } from "../../telemetry/metricsText.ts";

export function writeSpace(text: MetricsText, numbers: MemberNumbers): void {
  writeReserve(text, numbers);
  writeForecasts(text, numbers);
  writeCompaction(text, numbers);
}

function writeReserve(text: MetricsText, { status, isDiskReserveTaken }: MemberNumbers): void {
  text.gauge(
    "quorlet_disk_short",
    "1 while the cluster rejects writes that need space, because too many voters have reached the reserve of their disks.",
    Number(status.isDiskShort === true),
  );
  text.gauge(
    "quorlet_disk_reserve_reached",
    "1 while this member has reached the reserve of its disk.",
    Number(status.isAtDiskReserve === true),
  );
  text.gauge(
    "quorlet_disk_reserve_taken",
    "1 while so little of that reserve is free that a compaction alone does not help.",
    Number(isDiskReserveTaken),
  );
}

function writeForecasts(text: MetricsText, { quota, spaceForecasts }: MemberNumbers): void {
  text.gauge(
    "quorlet_quota_used_bytes",
    "Bytes counted against the quota: used pages of the store plus pending writes.",
    quota.usedBytes,
  );
  text.gauge(
    "quorlet_quota_reached_seconds",
    "Seconds until the store reaches its quota or the limit of its index or disk, whichever comes first. It is estimated from the growth in the last 15 minutes.",
    spaceForecasts[0]?.secondsLeft ?? Infinity,
  );
  text.gauges(
    "quorlet_space_limit_bytes",
    "Each limit of the data: quota, index, and disk or memory.",
    spaceForecasts.map(({ name, bytes }) => [{ limit: name }, bytes]),
  );
  text.gauges(
    "quorlet_space_reached_seconds",
    "Seconds until each limit is reached, if the growth of the last 15 minutes continues.",
    spaceForecasts.map(({ name, secondsLeft }) => [{ limit: name }, secondsLeft]),
  );
}

function writeCompaction(text: MetricsText, numbers: MemberNumbers): void {
  text.gauge(
    "quorlet_uncompacted_seconds",
    "Time since the last compaction, or since the start of this member if that was later.",
    numbers.uncompactedSec,
  );
  text.gauge(
    "quorlet_early_compaction_expected",
    "1 if an early compaction will begin before the first limit is reached.",
    Number(numbers.expectsEarlyCompaction),
  );
  if (numbers.retentionMin === undefined) return;

  const value = retention.format(numbers.retentionMin);
  text.gauge("quorlet_retention_min_info", "Present if retention-min is set.", 1, { value });
  if (numbers.minimumStop === undefined) return;

  const { limit, prefix, writesPerSec, lowerMinimum } = numbers.minimumStop;
  text.gauge(
    "quorlet_retention_min_writes_per_second",
    "Present while the history of retention-min fills a limit and stops writes: the estimated rate that fits, or 0 for a number of revisions. `lower` is a suggested minimum.",
    writesPerSec,
    { limit: prefix === undefined ? limit : "prefix", lower: retention.format(lowerMinimum) },
  );
}

// Serves the state of a running backup to Prometheus.

import { createServer } from "node:http";
import { listenOn } from "../net/listen.ts";
import { MetricsText, metricsContentType } from "../telemetry/metricsText.ts";
import type { BackupStatus } from "./runner.ts";

const connectionsMax = 64;

export function metricsPage(status: BackupStatus): string {
  const page = new MetricsText();
  const gauge = (name: string, help: string, value: number): void =>
    page.gauge(`quorlet_backup_${name}`, help, value);

  gauge(
    "age_seconds",
    "Time since the last moment up to which every write is backed up. It stays low in an idle cluster.",
    Math.round(status.ageMs) / 1000,
  );
  gauge("revision", "The newest recoverable revision, or 0.", status.revision);
  gauge(
    "last_write_timestamp_seconds",
    "When the newest recoverable revision was received, or 0.",
    status.revisionTimeMs / 1000,
  );
  gauge(
    "last_snapshot_timestamp_seconds",
    "The time of the newest snapshot, or 0.",
    status.snapshotTimeMs / 1000,
  );
  gauge(
    "oldest_timestamp_seconds",
    "The earliest recoverable time, or 0.",
    status.oldestTimeMs / 1000,
  );
  gauge("active", "1 if this process writes the backup.", status.state === "active" ? 1 : 0);
  gauge(
    "held_periods",
    "Periods whose last state before a reset is kept until an operator releases it.",
    status.heldPeriods,
  );

  page.counter(
    "quorlet_backup_clock_steps_total",
    "Steps of the wall clock that this process recorded.",
    status.clockSteps,
  );
  page.counter("quorlet_backup_gaps_total", "Gaps that this process recorded.", status.gaps);
  page.counter("quorlet_backup_failures_total", "Steps that failed.", status.failures);
  return page.take();
}

/**
 * @returns a function that closes the listener.
 * @throws a system error if the address cannot be used.
 */
export async function listenForMetrics(
  { hostname, port }: URL,
  status: () => BackupStatus,
): Promise<() => void> {
  const server = createServer(({ url = "" }, response) => {
    if (url.split("?")[0] !== "/metrics") {
      response.writeHead(404).end();
      return;
    }
    response.setHeader("content-type", metricsContentType);
    response.end(metricsPage(status()));
  });
  server.maxConnections = connectionsMax;

  await listenOn(server, { host: hostname.replace(/^\[|\]$/g, ""), port: Number(port || 80) });
  return () => server.close().closeAllConnections();
}

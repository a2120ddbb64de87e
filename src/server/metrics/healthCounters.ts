// The results of the health checks, for metrics.

export interface CheckCounters {
  last: boolean;
  successes: number;
  errors: number;
}

export class HealthCounters {
  successes = 0;
  failures = 0;
  /** The counters of each check, by "livez NAME" or "readyz NAME". */
  readonly checks = new Map<string, CheckCounters>();
}

// Limits the reports of an outage. Each helper retries about once a second, and a program may have
// thousands of helpers with the same `onError`.

import { EtcdError, StatusCode } from "../../base/errors.ts";
import { ConnectFailure, needsPerson } from "../../net/connectFailure.ts";
import { isTransient } from "../connection/retry.ts";
import { realTime } from "../platform.ts";

const repeatAfterMs = 10_000;

/** For each `onError`, the errors that it has received since a point in time. */
const recent = new WeakMap<object, { readonly sinceMs: number; readonly kinds: Set<string> }>();

/** Whether `onError` has recently received this error of an outage. If not, records it. */
export function isRepeated(onError: object, error: Error): boolean {
  if (!isOutage(error)) return false;

  const nowMs = realTime.nowMs();
  let reports = recent.get(onError);
  if (reports === undefined || nowMs - reports.sinceMs >= repeatAfterMs) {
    reports = { sinceMs: nowMs, kinds: new Set() };
    recent.set(onError, reports);
  }

  const kind = classifyOutage(error);
  if (reports.kinds.has(kind)) return true;
  reports.kinds.add(kind);
  return false;
}

/** Ensures that the next outage is reported at once. */
export function forgetReports(onError: object): void {
  recent.delete(onError);
}

/** The failures of the endpoints may change with each attempt. One that needs a person is new. */
function classifyOutage({ cause, message }: Error): string {
  if (!(cause instanceof ConnectFailure)) return message;
  return needsPerson(cause) ? cause.code : "no connection";
}

const isOutage = (error: Error): boolean =>
  isTransient(error) || (error instanceof EtcdError && error.code === StatusCode.resourceExhausted);

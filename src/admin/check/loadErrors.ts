// The errors that end a load test.
import { limitReached } from "./allowance.ts";

const persistentErrors =
  /database space exceeded|quota exceeded for prefix|too many leases|permission denied|user name is empty|invalid auth token|request is too large|larger than max|too many operations|duplicate key|corrupt cluster/;

/** Whether all further requests would fail in the same way. */
export const isPersistent = (reason: string): boolean =>
  reason.includes(limitReached) || persistentErrors.test(reason);

/** A load test also stops if every request fails for this long. */
export const failingMsMax = 10_000;

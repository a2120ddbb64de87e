// The errors that end a load test.
import { prefixQuotaExceeded, prefixTooManyLeases } from "../../base/errors.ts";
import { limitReached } from "./allowance.ts";

/** The wording of etcd and gRPC, whose prefixes depend on the service and the release. */
const persistentEtcdErrors =
  /database space exceeded|permission denied|user name is empty|invalid auth token|request is too large|larger than max|too many operations|duplicate key|corrupt cluster/;
const persistentOwnErrors = [limitReached, prefixQuotaExceeded, prefixTooManyLeases];

/** Whether all further requests would fail in the same way. */
export const isPersistent = (reason: string): boolean =>
  persistentOwnErrors.some((text) => reason.includes(text)) || persistentEtcdErrors.test(reason);

/** A load test also stops if every request fails for this long. */
export const failingMsMax = 10_000;

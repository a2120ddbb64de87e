// The options and the request of an increment, and its error from a server without the method.
import { noLease } from "../../base/brand.ts";
import { StatusCode } from "../../base/errors.ts";
import { features } from "../../base/features.ts";
import type { IncrementRequest } from "../../protocol/proto/counterCodec.ts";
import { CallError, isUnimplemented } from "../callError.ts";
import type { CallOptions } from "../connection/channel.ts";
import { type Duration, toSeconds } from "../duration.ts";
import { describe, requiredInteger } from "../numbers.ts";
import type { OptionsOf } from "../unknownOptions.ts";
import { type Bytes, toBytes } from "./requests.ts";
import { checkTtl } from "./ttl.ts";

export interface IncrementOptions extends Pick<CallOptions, "timeoutMs" | "signal" | "retryForMs"> {
  /**
   * The seconds until the key expires, if this call creates it. With `max`, it must be at least 1,
   * and a key without a lease also starts to expire when it has reached that limit. Default: no
   * expiry.
   */
  readonly ttl?: number | Duration | undefined;
  /** The highest result that is written, also if `by` is negative. Default: no limit. */
  readonly max?: number | undefined;
}

/** `repeatable` is missing, since a repeated increment would be added twice. */
export const incrementOptions: OptionsOf<IncrementOptions> = {
  ttl: true,
  max: true,
  timeoutMs: true,
  signal: true,
  retryForMs: true,
};

export function incrementRequest(
  key: Bytes,
  by: number,
  options: IncrementOptions,
): IncrementRequest {
  // An option that is null counts as omitted.
  const max = options.max ?? Number.POSITIVE_INFINITY;
  const ttl = options.ttl ?? undefined;
  const ttlSec = ttl === undefined ? 0 : checkTtl({ ttl });
  if (ttl !== undefined && max !== Number.POSITIVE_INFINITY && toSeconds("ttl", ttl) < 1) {
    throw new RangeError(`with max, ttl must be at least one second; received ${describe(ttl)}`);
  }

  return {
    key: toBytes(key),
    by: BigInt(requiredInteger("by", by)),
    max: max === Number.POSITIVE_INFINITY ? undefined : BigInt(requiredInteger("max", max)),
    ttlSec,
    isSafeInteger: true,
    lease: noLease,
  };
}

/** Replaces the error "unknown service". Other errors pass through. */
export function explainMissingIncrement(error: unknown): unknown {
  if (!isUnimplemented(error)) return error;

  const { release } = features.increment;
  return new CallError(
    StatusCode.unimplemented,
    `increment requires Quorlet ${release} or later on all members, but the server is etcd or an earlier release, or a proxy does not forward the method`,
    {
      reason: "refused",
      operation: error instanceof CallError ? error.operation : "",
      cause: error,
    },
  );
}

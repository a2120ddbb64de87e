// The keys that the scale benchmarks write, and requests that read them.

import { type Footprint, plus, putFootprint, times } from "../../src/admin/check/footprint.ts";
import { type LeaseId, noLease } from "../../src/base/brand.ts";
import type { PutRequest, RangeRequest } from "../../src/protocol/proto/kv.ts";
import { keysUnder, putRequest, rangeRequest } from "./requests.ts";

const valueBytes = 256;
/** A large odd multiplier, so that the values sort in a different order than the keys. */
const stride = 2_654_435_761;

/** A put of key `i`. Keys with a lease are not part of `allKeys`. */
export function buildNumberedPut(i: number, prefix = "", lease: LeaseId = noLease): PutRequest {
  const directory = lease === noLease ? "scale" : "tied";
  const key = Buffer.from(`${prefix}${directory}/${String(i).padStart(8, "0")}`);
  const value = Buffer.allocUnsafe(valueBytes).fill(7);
  value.writeUInt32BE(Math.imul(i, stride) >>> 0);
  return putRequest(key, value, lease);
}

export const putsPerTxn = 100;

/** Estimates the footprint of `puts` such puts to `keys` distinct keys, sent in transactions. */
export function footprintOfPuts(
  puts: number,
  keys: number,
  prefix: string,
  bytes = valueBytes,
): Footprint {
  const put = (isNew: boolean): Footprint =>
    putFootprint(buildNumberedPut(0, prefix).key.length, bytes, isNew);
  return {
    ...plus(times(keys, put(true)), times(puts - keys, put(false))),
    revisions: Math.ceil(puts / putsPerTxn),
  };
}

export const allKeys = (prefix = ""): RangeRequest => rangeRequest(keysUnder(`${prefix}scale/`));

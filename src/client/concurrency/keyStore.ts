// The part of the client that locks and elections use.
import { asNotApplied } from "../callError.ts";
import type { CallOptions } from "../connection/channel.ts";
import type { Bytes, DeleteOptions, KeyRange, RangeOptions } from "../kv/requests.ts";
import type { DeleteResult, KeyValue, RangeResult } from "../kv/results.ts";
import type { Txn } from "../kv/txn.ts";
import type { Watch, WatchOptions } from "../watch/watch.ts";
import type { Lease, LeaseOptions } from "./lease.ts";

export interface KeyStore {
  get(key: Bytes, options?: RangeOptions & CallOptions): Promise<KeyValue | undefined>;
  getAll(range: KeyRange, options?: RangeOptions & CallOptions): Promise<RangeResult>;
  delete(range: KeyRange, options?: DeleteOptions & CallOptions): Promise<DeleteResult>;
  txn(): Txn;
  watch(range: KeyRange, options?: WatchOptions): Watch;
  lease(options: LeaseOptions): Promise<Lease>;
  /** @internal */
  watchHeldKey(key: Uint8Array, options: WatchOptions): Watch;
  /** @internal */
  getHeldKey(key: Uint8Array, options: CallOptions): Promise<KeyValue | undefined>;
  /** @internal */
  fullKey(key: Uint8Array): Uint8Array;
}

/**
 * Grants a lease as one step of another call. A lease without keys expires unnoticed, so a failure
 * has no effect that the program could see.
 */
export async function grantForCall(
  client: Pick<KeyStore, "lease">,
  options: LeaseOptions,
): Promise<Lease> {
  try {
    return await client.lease(options);
  } catch (error) {
    throw asNotApplied(error);
  }
}

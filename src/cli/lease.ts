// Renews a lease after each third of its TTL, through any member.
import { LeaseId } from "../base/brand.ts";
import { EtcdError, StatusCode } from "../base/errors.ts";
import { isTransient, pause } from "../client/connection/retry.ts";
import { parsed } from "../client/results.ts";
import type { LeaseTtlResponse } from "../protocol/proto/lease.ts";
import { decodeLeaseTtlResponse, encodeLeaseIdRequest } from "../protocol/proto/leaseCodec.ts";
import { Writer } from "../protocol/proto/writer.ts";
import type { Cluster } from "./cluster.ts";

const retryMs = 500;

export interface Renewal {
  readonly bytes: Uint8Array;
  readonly response: LeaseTtlResponse;
}

/**
 * Renews the lease once. The returned TTL is 0 if it no longer exists.
 * @throws {EtcdError}
 */
export async function renew(cluster: Cluster, id: bigint): Promise<Renewal> {
  const stream = await cluster.stream("/etcdserverpb.Lease/LeaseKeepAlive");
  try {
    stream.send(encodeLeaseIdRequest(new Writer(), { id: LeaseId(id) }));
    const bytes = await stream.next();
    if (bytes === undefined) {
      throw new EtcdError(StatusCode.unavailable, "the member ended the stream");
    }
    return { bytes, response: parsed(decodeLeaseTtlResponse(bytes)) };
  } finally {
    stream.cancel();
  }
}

/** Renews the lease until it no longer exists. */
export async function* renewals(cluster: Cluster, id: bigint): AsyncGenerator<Renewal, void> {
  let endMs = Number.POSITIVE_INFINITY;
  while (performance.now() < endMs) {
    try {
      const renewal = await renew(cluster, id);
      const { ttlSec } = renewal.response;
      if (ttlSec <= 0) return;
      endMs = performance.now() + ttlSec * 1_000;
      yield renewal;
      await pause((ttlSec * 1_000) / 3, undefined);
    } catch (error) {
      if (!isTransient(error)) throw error;
      await pause(retryMs, undefined);
    }
  }
}

// Parses `--ttl`, and grants the lease for `put --ttl`.

import type { ClusterConnection } from "../../../admin/connection/clusterConnection.ts";
import { badArguments } from "../../../admin/failure.ts";
import { quoted } from "../../../admin/text/goText.ts";
import { LeaseId } from "../../../base/brand.ts";
import { parseDuration } from "../../../base/time/duration.ts";
import { parsed } from "../../../client/kv/results.ts";
import type { PutRequest } from "../../../protocol/proto/kv.ts";
import {
  decodeLeaseTtlResponse,
  encodeLeaseGrantRequest,
} from "../../../protocol/proto/leaseCodec.ts";
import { Writer } from "../../../protocol/proto/writer.ts";

/** @returns 0 if the text is invalid. */
export const parseTtlMs = (ttl: string): number =>
  parseDuration(/^\d+$/.test(ttl) ? `${ttl}s` : ttl) ?? 0;

/** @returns whole seconds. */
export function parseTtlFlag(ttl: string): number {
  const ttlSec = Math.ceil(parseTtlMs(ttl) / 1_000);
  if (!(Number.isSafeInteger(ttlSec) && ttlSec > 0)) {
    throw badArguments(
      `--ttl must be a positive number of seconds or a duration such as 5m, got ${quoted(ttl)}`,
    );
  }
  return ttlSec;
}

export async function withTtlLease(
  cluster: ClusterConnection,
  request: PutRequest,
  ttl: string,
): Promise<PutRequest> {
  const ttlSec = parseTtlFlag(ttl);
  if (request.lease !== 0n || request.ignoreLease) {
    throw badArguments("--ttl cannot be used with --lease or --ignore-lease");
  }

  const grant = encodeLeaseGrantRequest(new Writer(), { ttlSec, id: LeaseId(0n) });
  const { id } = parsed(
    decodeLeaseTtlResponse(await cluster.call("/etcdserverpb.Lease/LeaseGrant", grant)),
  );
  return { ...request, lease: LeaseId(id) };
}

// Messages of the Election service.
import {
  bytes,
  integer,
  leaseId,
  message,
  optional,
  singleResponse,
  type ValueOf,
} from "./schema.ts";

/** `revision` is the revision that created the key. */
const leaderKey = message({ name: bytes, key: bytes, revision: integer, lease: leaseId });
export type LeaderKey = ValueOf<typeof leaderKey>;
const leader = optional(leaderKey, { merge: true });

export const decodeCampaignRequest = message({ name: bytes, lease: leaseId, value: bytes }).decode;
/** The request of Leader and Observe. */
export const decodeLeaderRequest = message({ name: bytes }).decode;
export const decodeProclaimRequest = message({ leader, value: bytes }).decode;
export const decodeResignRequest = message({ leader }).decode;
export const encodeCampaignResponse = singleResponse(leaderKey).encode;
/** Takes an encoded mvccpb.KeyValue. */
export const encodeLeaderResponse = singleResponse(bytes).encode;

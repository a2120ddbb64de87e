// Notices that a cluster was replaced by one with the same IDs and fewer revisions, which is all
// that shows a restore of etcd.
import { EtcdError, errFutureRevision } from "../../base/errors.ts";
import { encodeRangeRequest } from "../../protocol/proto/encodeRequests.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import type { Channel } from "../connection/channel.ts";
import { retryTransient } from "../connection/retry.ts";
import { rangeRequest } from "../kv/requests.ts";

export const isFutureRevision = (error: unknown): boolean =>
  error instanceof EtcdError && error.message === errFutureRevision.message;

/**
 * Whether the cluster has not reached a revision that the client has already seen. The read is
 * linearizable, so a member that only lags does not count. It never rejects.
 */
export function hasLostRevision(
  channel: Channel,
  { key, revision }: { readonly key: Uint8Array; readonly revision: number },
  signal: AbortSignal,
): Promise<boolean> {
  const request = encodeRangeRequest(
    new Writer(),
    rangeRequest(key, { revision, countOnly: true }),
  );
  const read = (): Promise<unknown> => channel.unary("/etcdserverpb.KV/Range", request, { signal });
  return retryTransient(read, signal).then(() => false, isFutureRevision);
}

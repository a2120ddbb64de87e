// Keeps the lease by which `doctor` learns that a cluster has had a backup.
import type { LeaseId } from "../base/brand.ts";
import { EtcdError } from "../base/errors.ts";
import type { Channel } from "../client/connection/channel.ts";
import { parsed } from "../client/kv/results.ts";
import { readServerStream } from "../client/messages.ts";
import { backupLeaseId, backupLeaseTtlSec } from "../protocol/backupWatch.ts";
import {
  decodeLeaseTtlResponse,
  encodeLeaseGrantRequest,
  encodeLeaseIdRequest,
} from "../protocol/proto/leaseCodec.ts";
import { Writer } from "../protocol/proto/writer.ts";
import type { Source } from "./source.ts";

const renewalIntervalMs = 3_600_000;
const retryIntervalMs = 60_000;
const timeoutMs = 3_000;

export class Presence {
  readonly #source: Source;
  /** The uptime of the next attempt. */
  #dueMs = 0;

  constructor(source: Source) {
    this.#source = source;
  }

  /**
   * Grants or renews the lease if that is due. A cluster may refuse it, as when it is full, which
   * does not affect the backup.
   * @param historyId undefined for etcd, in which a backup writes nothing.
   */
  async update(historyId: string | undefined, stop: AbortSignal): Promise<void> {
    const { channel, runtime } = this.#source;
    if (historyId === undefined || runtime.uptimeMs() < this.#dueMs) return;

    const signal = AbortSignal.any([stop, AbortSignal.timeout(timeoutMs)]);
    try {
      // A restored member gives way to the members that have later data until a client writes to
      // it, and a grant would count as that write.
      if (!(await this.#source.isInUse(historyId, signal))) return;

      const id = backupLeaseId(historyId);
      if (!(await renew(channel, id, signal))) await grant(channel, id, signal);
      this.#dueMs = runtime.uptimeMs() + renewalIntervalMs;
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      this.#dueMs = runtime.uptimeMs() + retryIntervalMs;
    }
  }
}

/** @returns whether the lease exists. */
async function renew(channel: Channel, id: LeaseId, signal: AbortSignal): Promise<boolean> {
  const path = "/etcdserverpb.Lease/LeaseKeepAlive";
  const request = encodeLeaseIdRequest(new Writer(), { id });
  for await (const response of readServerStream(channel, { path, request, options: { signal } })) {
    return parsed(decodeLeaseTtlResponse(response)).ttlSec > 0;
  }
  return false;
}

async function grant(channel: Channel, id: LeaseId, signal: AbortSignal): Promise<void> {
  const request = encodeLeaseGrantRequest(new Writer(), { id, ttlSec: backupLeaseTtlSec });
  await channel.unary("/etcdserverpb.Lease/LeaseGrant", request, { signal });
}

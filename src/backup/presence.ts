// Keeps the lease by which `doctor` learns that a cluster has had a backup.
import type { LeaseId } from "../base/brand.ts";
import { EtcdError, errLeaseExists } from "../base/errors.ts";
import type { Channel } from "../client/connection/channel.ts";
import { readServerStream } from "../client/messages.ts";
import { backupLeaseId, backupLeaseTtlSec } from "../protocol/backupWatch.ts";
import { encodeLeaseGrantRequest, encodeLeaseIdRequest } from "../protocol/proto/leaseCodec.ts";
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
  async update(historyId: string | undefined, signal: AbortSignal): Promise<void> {
    const { channel, runtime } = this.#source;
    if (historyId === undefined || runtime.uptimeMs() < this.#dueMs) return;

    try {
      await grantOrRenew(channel, backupLeaseId(historyId), signal);
      this.#dueMs = runtime.uptimeMs() + renewalIntervalMs;
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      this.#dueMs = runtime.uptimeMs() + retryIntervalMs;
    }
  }
}

async function grantOrRenew(channel: Channel, id: LeaseId, stop: AbortSignal): Promise<void> {
  const signal = AbortSignal.any([stop, AbortSignal.timeout(timeoutMs)]);
  try {
    const grant = encodeLeaseGrantRequest(new Writer(), { id, ttlSec: backupLeaseTtlSec });
    await channel.unary("/etcdserverpb.Lease/LeaseGrant", grant, { signal });
  } catch (error) {
    if (!(error instanceof EtcdError && error.code === errLeaseExists.code)) throw error;

    const path = "/etcdserverpb.Lease/LeaseKeepAlive";
    const request = encodeLeaseIdRequest(new Writer(), { id });
    for await (const _ of readServerStream(channel, { path, request, options: { signal } })) return;
  }
}

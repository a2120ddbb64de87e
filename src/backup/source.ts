// The requests that a backup sends to its cluster. All belong to etcd's API.
import type { LeaseId } from "../base/brand.ts";
import { emptyBytes } from "../base/bytes.ts";
import { EtcdError, StatusCode } from "../base/errors.ts";
import type { Channel } from "../client/connection/channel.ts";
import { retryWithin } from "../client/connection/retry.ts";
import { parsed } from "../client/results.ts";
import { decodeAuthStatusResponse } from "../protocol/proto/authCodec.ts";
import { decodeRangeResponse } from "../protocol/proto/decodeResponses.ts";
import {
  decodeLeaseTimeToLiveResponse,
  encodeLeaseTimeToLiveRequest,
} from "../protocol/proto/leaseCodec.ts";
import { Writer } from "../protocol/proto/writer.ts";

/** Long enough for an election. */
const requestTimeoutMs = 3_000;
/** A linearizable RangeRequest with the key "\0" and count_only. */
const headRequest = Uint8Array.of(0x0a, 1, 0, 0x48, 1);

export interface Head {
  /** In hexadecimal. */
  readonly clusterId: string;
  readonly revision: number;
  /** All later revisions were written after this time. */
  readonly sentMs: number;
  /** This revision was written before this time. */
  readonly receivedMs: number;
}

/** Every method throws `EtcdError`. */
export class Source {
  readonly channel: Channel;
  readonly #writer = new Writer();

  constructor(channel: Channel) {
    this.channel = channel;
  }

  async head(signal?: AbortSignal): Promise<Head> {
    const sentMs = Date.now();
    const response = await this.#read("KV/Range", headRequest, signal);
    const { clusterId, revision } = parsed(decodeRangeResponse(response)).header;
    const receivedMs = Date.now();
    return { clusterId: BigInt.asUintN(64, clusterId).toString(16), revision, sentMs, receivedMs };
  }

  /** @returns the revision of users and roles, and a text that also shows whether they are used. */
  async auth(signal?: AbortSignal): Promise<{ revision: number; version: string }> {
    try {
      const response = await this.#read("Auth/AuthStatus", emptyBytes, signal);
      const { enabled, authRevision } = parsed(decodeAuthStatusResponse(response));
      return { revision: authRevision, version: `${authRevision}-${enabled ? "on" : "off"}` };
    } catch (error) {
      // etcd 3.4 lacks the method.
      if (!(error instanceof EtcdError && error.code === StatusCode.unimplemented)) throw error;
      return { revision: 0, version: "" };
    }
  }

  /** @returns the granted TTL in seconds; 0 if the lease no longer exists. */
  async leaseTtl(id: LeaseId): Promise<number> {
    const request = encodeLeaseTimeToLiveRequest(this.#writer, { id, keys: false });
    const response = await this.#read("Lease/LeaseTimeToLive", request, undefined);
    return parsed(decodeLeaseTimeToLiveResponse(response)).grantedTtlSec;
  }

  #read(method: string, request: Uint8Array, signal: AbortSignal | undefined): Promise<Uint8Array> {
    const options = { timeoutMs: requestTimeoutMs, ...(signal && { signal }) };
    return retryWithin(
      options,
      () => this.channel.unary(`/etcdserverpb.${method}`, request, options),
      () => true,
    );
  }
}

// The requests that a backup sends to its cluster. All but the history ID belong to etcd's API.
import type { LeaseId } from "../base/brand.ts";
import { emptyBytes } from "../base/bytes.ts";
import { isTimeout, isUnimplemented } from "../client/callError.ts";
import type { Channel } from "../client/connection/channel.ts";
import { retryWithin } from "../client/connection/retry.ts";
import { parsed } from "../client/kv/results.ts";
import { decodeAuthStatusResponse } from "../protocol/proto/authCodec.ts";
import { decodeRangeResponse } from "../protocol/proto/decodeResponses.ts";
import { historyIdPath, historyIdResponse } from "../protocol/proto/historyCodec.ts";
import {
  decodeLeaseTimeToLiveResponse,
  encodeLeaseTimeToLiveRequest,
} from "../protocol/proto/leaseCodec.ts";
import { Writer } from "../protocol/proto/writer.ts";
import type { Runtime } from "./clocks.ts";

/** This timeout is long enough for an election. */
const requestTimeoutMs = 3_000;
/** A linearizable RangeRequest with the key "\0" and count_only. */
const headRequest = Uint8Array.of(0x0a, 1, 0, 0x48, 1);
/** How soon a cluster that lacks the method is asked for its history ID again. */
const historyIdRetryMs = 30_000;

export interface Head {
  /** The cluster's ID in hexadecimal. */
  readonly clusterId: string;
  readonly historyId: string | undefined;
  readonly revision: number;
  /** All later revisions were written after this time. */
  readonly sentMs: number;
  /** This revision was written before this time. */
  readonly receivedMs: number;
}

/** Every method throws `EtcdError`. */
export class Source {
  readonly channel: Channel;
  readonly runtime: Runtime;
  /** The current time of the backup's timeline. */
  readonly nowMs: () => number;
  readonly #writer = new Writer();
  #historyIdDueMs = 0;

  constructor(channel: Channel, runtime: Runtime, nowMs: () => number) {
    this.channel = channel;
    this.runtime = runtime;
    this.nowMs = nowMs;
  }

  async head(signal?: AbortSignal): Promise<Head> {
    const sentMs = this.nowMs();
    const { header, historyId } = await this.#readHead(signal);
    return {
      clusterId: BigInt.asUintN(64, header.clusterId).toString(16),
      historyId: historyId || undefined,
      revision: header.revision,
      sentMs,
      receivedMs: this.nowMs(),
    };
  }

  async #readHead(signal: AbortSignal | undefined) {
    if (this.runtime.uptimeMs() >= this.#historyIdDueMs) {
      try {
        const response = await this.#read(historyIdPath, emptyBytes, signal);
        return parsed(historyIdResponse.decode(response));
      } catch (error) {
        if (!isUnimplemented(error)) throw error;
        this.#historyIdDueMs = this.runtime.uptimeMs() + historyIdRetryMs;
      }
    }

    const response = await this.#read("/etcdserverpb.KV/Range", headRequest, signal);
    return {
      header: parsed(decodeRangeResponse(response)).header,
      historyId: "",
      configVersion: 0,
      isInUse: false,
    };
  }

  /** Returns a number that rises with each change of a setting or quota, or 0 if there is none. */
  async configVersion(signal?: AbortSignal): Promise<number> {
    return (await this.#readHead(signal)).configVersion;
  }

  /** Whether the cluster has this history, and is not a restored one that awaits its clients. */
  async isInUse(historyId: string, signal: AbortSignal): Promise<boolean> {
    const identity = await this.#readHead(signal);
    return identity.historyId === historyId && identity.isInUse;
  }

  /** @returns the revision of users and roles, and a text that also shows whether they are used. */
  async auth(signal?: AbortSignal): Promise<{ revision: number; version: string }> {
    try {
      const response = await this.#read("/etcdserverpb.Auth/AuthStatus", emptyBytes, signal);
      const { enabled, authRevision } = parsed(decodeAuthStatusResponse(response));
      return { revision: authRevision, version: `${authRevision}-${enabled ? "on" : "off"}` };
    } catch (error) {
      // etcd 3.4 lacks the method.
      if (!isUnimplemented(error)) throw error;
      return { revision: 0, version: "" };
    }
  }

  /** @throws unless the user has the role root, which a snapshot needs. Anyone may call `auth`. */
  async requireRoot(signal?: AbortSignal): Promise<void> {
    await this.#read("/etcdserverpb.Auth/RoleList", emptyBytes, signal);
  }

  /** @returns the granted TTL in seconds; 0 if the lease no longer exists. */
  async leaseTtl(id: LeaseId): Promise<number> {
    const request = encodeLeaseTimeToLiveRequest(this.#writer, { id, keys: false });
    const response = await this.#read("/etcdserverpb.Lease/LeaseTimeToLive", request, undefined);
    return parsed(decodeLeaseTimeToLiveResponse(response)).grantedTtlSec;
  }

  #read(path: string, request: Uint8Array, signal: AbortSignal | undefined): Promise<Uint8Array> {
    const options = { timeoutMs: requestTimeoutMs, ...(signal && { signal }) };
    const attempt = (): Promise<Uint8Array> => this.channel.unary(path, request, options);
    // An attempt has the whole time, and its error names the causes of an outage.
    return retryWithin(options, attempt, (error) => !isTimeout(error));
  }
}

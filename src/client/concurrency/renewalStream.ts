// One stream of keep-alives. It tells for each response when its request was sent.
import type { LeaseId } from "../../base/brand.ts";
import type { EtcdError } from "../../base/errors.ts";
import { decodeLeaseTtlResponse, encodeLeaseIdRequest } from "../../protocol/proto/leaseCodec.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import type { Writer } from "../../protocol/proto/writer.ts";
import type { Channel, ClientStream } from "../connection/channel.ts";
import type { Lease } from "./lease.ts";

export const keepAlivePath = "/etcdserverpb.Lease/LeaseKeepAlive";

export interface KeepAlive {
  readonly lease: Lease;
  readonly sentMs: number;
}

export interface RenewalListener {
  /** @param ttlSec is not positive if the lease does not exist. */
  onResponse(request: KeepAlive, ttlSec: number, message: Uint8Array): void;
  /** @param unanswered the oldest keep-alive of each lease that has had no response. */
  onEnd(error: EtcdError | undefined, unanswered: readonly KeepAlive[]): void;
}

export class RenewalStream {
  readonly #stream: ClientStream;
  readonly #listener: RenewalListener;
  readonly #writer: Writer;
  /** The pending keep-alives of each lease, oldest first. A response confirms only the oldest. */
  readonly #pending = new Map<LeaseId, KeepAlive[]>();
  #isCancelled = false;

  constructor(channel: Channel, writer: Writer, listener: RenewalListener) {
    this.#listener = listener;
    this.#writer = writer;
    const reader = {
      onMessage: (message: Uint8Array) => this.#onMessage(message),
      onEnd: (error: EtcdError | undefined) => this.#onEnd(error),
    };
    this.#stream = channel.stream(keepAlivePath, reader, { followsLeader: true });
  }

  /** @returns the oldest keep-alive of the lease that has had no response. */
  findPending({ id }: Lease): KeepAlive | undefined {
    return this.#pending.get(id)?.[0];
  }

  send(request: KeepAlive): void {
    const { id } = request.lease;
    const pending = this.#pending.get(id);
    if (pending === undefined) this.#pending.set(id, [request]);
    else pending.push(request);
    this.#stream.send(encodeLeaseIdRequest(this.#writer, { id }));
  }

  /** Ends the stream without a call of the listener. */
  cancel(): void {
    this.#isCancelled = true;
    this.#stream.cancel();
  }

  #onMessage(message: Uint8Array): void {
    const response = decodeLeaseTtlResponse(message);
    if (response instanceof Malformed || this.#isCancelled) return;

    const pending = this.#pending.get(response.id);
    const request = pending?.shift();
    if (pending?.length === 0) this.#pending.delete(response.id);
    if (request !== undefined) this.#listener.onResponse(request, response.ttlSec, message);
  }

  #onEnd(error: EtcdError | undefined): void {
    if (this.#isCancelled) return;
    const unanswered = [...this.#pending.values()].flatMap((requests) => requests.slice(0, 1));
    this.#listener.onEnd(error, unanswered);
  }
}

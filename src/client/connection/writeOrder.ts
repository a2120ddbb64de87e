// Keeps a write that was given up from taking effect after a later one. A write for another
// connection is held until the former one is fenced (src/docs/internals/write-order.md).
import { EtcdError } from "../../base/errors.ts";
import { type Fence, fenceCodec, fencePath } from "../../protocol/ordering/fence.ts";
import { GivenUpWrites } from "../../protocol/ordering/givenUpWrites.ts";
import { decodeTxnRequest } from "../../protocol/proto/decodeRequests.ts";
import { isReadOnlyTxn } from "../../protocol/proto/kv.ts";
import { Malformed } from "../../protocol/proto/reader.ts";
import { Writer } from "../../protocol/proto/writer.ts";
import { explainCallError, isUnimplemented, mayHaveApplied } from "../callError.ts";
import type { CallOptions } from "./channel.ts";
import type { MemberConnection, PendingCall } from "./memberConnection.ts";
import { cameFromProxy } from "./proxyErrors.ts";
import { WaitingCalls } from "./waitingCalls.ts";

/**
 * A fence can take an election timeout. It outlasts the writes that wait for it, because those with
 * a shorter timeout would otherwise never succeed.
 */
const fenceTimeoutMs = 30_000;

interface WriteOrderHooks {
  readonly paths: readonly string[];
  /** Starts an internal call. */
  unary(path: string, message: Uint8Array, options: CallOptions): Promise<Uint8Array>;
  /** Sends a write that was held. */
  send(call: PendingCall, message: Uint8Array): void;
  fail(call: PendingCall, error: EtcdError): void;
}

export class WriteOrder {
  readonly #hooks: WriteOrderHooks;
  readonly #givenUp = new GivenUpWrites();
  readonly #held = new WaitingCalls();
  #isFencing = false;

  constructor(hooks: WriteOrderHooks) {
    this.#hooks = hooks;
  }

  /** The writes that wait for a fence. They have not been sent. */
  heldCalls(): Iterable<PendingCall> {
    return this.#held.calls();
  }

  /** @returns whether the write is held. It is sent again or failed when the fences have ended. */
  holds(connection: MemberConnection, call: PendingCall, message: Uint8Array): boolean {
    if (this.#givenUp.isEmpty && this.#held.count === 0) return false;

    const fences = this.#givenUp.fencesBefore(connection.sessionName);
    if (fences.length === 0 && this.#held.count === 0) return false;
    if (this.#onlyReads(call, message)) return false;

    this.#held.add(call, message);
    if (!this.#isFencing) void this.#fenceAll(fences);
    return true;
  }

  /** Called for each write that fails, before its caller is notified. */
  onFailed(call: PendingCall, error: EtcdError): void {
    if (call.sentOn !== undefined && mayHaveApplied(error)) {
      this.#givenUp.add(call.sentOn.createFence());
    }

    this.#held.delete(call.id);
  }

  /** Such a transaction may be serializable, and must then succeed without a quorum. */
  #onlyReads({ method }: PendingCall, message: Uint8Array): boolean {
    if (this.#hooks.paths[method] !== "/etcdserverpb.KV/Txn") return false;
    const request = decodeTxnRequest(message);
    return !(request instanceof Malformed) && isReadOnlyTxn(request);
  }

  async #fenceAll(fences: readonly Fence[]): Promise<void> {
    this.#isFencing = true;
    const errors = await Promise.all(fences.map((fence) => this.#fence(fence)));
    this.#isFencing = false;

    const error = errors.find((each) => each !== undefined);
    for (const { call, message } of this.#held.takeWithMessages()) {
      if (error === undefined) this.#hooks.send(call, message);
      else this.#hooks.fail(call, error);
    }
  }

  /** @returns the error for the held writes, which promises that they had no effect. */
  async #fence(fence: Fence): Promise<EtcdError | undefined> {
    try {
      const request = fenceCodec.encode(new Writer(), fence);
      await this.#hooks.unary(fencePath, request, { timeoutMs: fenceTimeoutMs });
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      // etcd and earlier releases have no fences, and a proxy may have no route for them.
      const isUnsupported = isUnimplemented(error) || cameFromProxy(error);
      if (!isUnsupported) {
        return explainCallError(error, { operation: "fence", isWrite: false }) as EtcdError;
      }
    }

    this.#givenUp.onFenced(fence);
    return undefined;
  }
}

// Campaigns in an election again and again, and runs a function while this process leads.

import type { Compare } from "../../protocol/proto/kv.ts";
import { isClosed } from "../callError.ts";
import { grantForCall } from "../concurrency/keyStore.ts";
import type { Lease } from "../concurrency/lease.ts";
import { ttlDefault } from "../concurrency/lock.ts";
import type { CallOptions } from "../connection/channel.ts";
import type { Duration } from "../duration.ts";
import { type Bytes, toOwnBytes } from "../kv/requests.ts";
import { op } from "../kv/txn.ts";
import { roundUpTtl } from "../numbers.ts";
import { anyOf, onAbort } from "../signals.ts";
import { type OptionsOf, rejectUnknownOptions } from "../unknownOptions.ts";
import {
  BackgroundTask,
  grantTimeoutMs,
  type HelperOptions,
  helperOptions,
  requireFunction,
} from "./backgroundTask.ts";
import { revokeTimeoutMs } from "./cleanupTimeout.ts";
import type { HelperStore } from "./helperStore.ts";

export interface LeadOptions extends HelperOptions {
  /** The seconds until another process takes over if this one fails. Default: 10. */
  readonly ttl?: number | Duration | undefined;
}

const leadOptions: OptionsOf<LeadOptions> = { ttl: true, ...helperOptions };

/** One period of leadership. */
export interface LeaderTerm {
  /** Aborts when the leadership is lost or the loop is closed. The function must then end. */
  readonly signal: AbortSignal;
  /** A condition for transactions that only this leader may commit: `txn().if(held)`. */
  readonly held: Compare;
  /**
   * A fencing token for other systems. It increases from leader to leader, unless the cluster is
   * restored to a lower revision.
   */
  readonly revision: number;
}

/** What the loop uses of the classes in concurrency/election.ts, which create it. */
interface Election {
  leader(options: CallOptions): Promise<unknown>;
  campaign(value: Bytes, options: { lease: Lease; signal: AbortSignal }): Promise<Leadership>;
}

interface Leadership extends Omit<LeaderTerm, "signal"> {
  readonly key: Uint8Array;
  readonly lost: AbortSignal;
}

interface LoopParts {
  readonly store: HelperStore;
  readonly election: Election;
  readonly value: Bytes;
  readonly run: (term: LeaderTerm) => unknown;
}

/** The repeated campaigns of `election.lead`. */
export class LeaderLoop implements AsyncDisposable {
  readonly #parts: LoopParts;
  readonly #ttl: number;
  readonly #task: BackgroundTask;
  /** The lease of the latest campaign, until it has been revoked. */
  #lease: Lease | undefined;
  /** The leadership that was won with that lease. */
  #leadership: Leadership | undefined;
  #term: LeaderTerm | undefined;

  /** @internal */
  constructor(parts: LoopParts, options: LeadOptions) {
    rejectUnknownOptions("election.lead", options, leadOptions);
    requireFunction("run", parts.run);

    this.#parts = { ...parts, value: toOwnBytes(parts.value, "value") };
    this.#ttl = roundUpTtl(options.ttl ?? ttlDefault);
    this.#task = new BackgroundTask(
      {
        name: "leader loop",
        attempt: (signal) => this.#campaign(signal),
        onUnreported: parts.store.onUnreported,
        cleanUp: () => parts.store.cleanupTimeout.run((limit) => this.#resign(limit)),
      },
      options,
    );
  }

  /** Whether the function is running and its signal has not aborted. This consults the clock. */
  get isLeader(): boolean {
    return this.#leadership?.lost.aborted === false && this.#term?.signal.aborted === false;
  }

  /**
   * Resolves when the loop or its client is closed and the function has ended. Rejects with the
   * function's error, or after a permanent error.
   */
  get done(): Promise<void> {
    return this.#task.done;
  }

  /**
   * Aborts the function's signal, waits for the function to end, and resigns. The function itself
   * must therefore not await this call.
   */
  close(): Promise<void>;
  async close(options?: unknown): Promise<void> {
    rejectUnknownOptions("loop.close", options, {});
    await this.#task.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #campaign(signal: AbortSignal): Promise<void> {
    const { store, election, value } = this.#parts;
    // Unlike the later steps, this read does not retry, so it reports the cause of an outage.
    await election.leader({ signal });
    // A lost lease can outlive an outage. Its key would block the election for another TTL.
    await this.#resign({ timeoutMs: revokeTimeoutMs, signal });

    const lease = await grantForCall(store, { ttl: this.#ttl, timeoutMs: grantTimeoutMs, signal });
    this.#lease = lease;
    const leadership = await election.campaign(value, { lease, signal });
    this.#leadership = leadership;
    this.#task.onWorking();
    await this.#lead(leadership, signal);

    const { lost } = leadership;
    if (isClosed(lost.reason)) throw lost.reason;
    if (!signal.aborted && !lost.aborted) {
      await this.#resign({ timeoutMs: revokeTimeoutMs, signal });
    }
  }

  async #lead(leadership: Leadership, closed: AbortSignal): Promise<void> {
    const { lost, held, revision } = leadership;
    const { run } = this.#parts;
    const returned = new AbortController();
    const { signal, dispose } = anyOf([closed, lost, returned.signal]);

    // The function may ignore its signal, so the report does not wait for it to end.
    const reportLoss = (): void => {
      if (!closed.aborted && !isClosed(lost.reason)) this.#task.report(lost.reason);
    };
    const stopListening = onAbort(lost, reportLoss);
    if (lost.aborted) reportLoss();

    this.#term = { signal, held, revision };
    try {
      if (!signal.aborted) await run(this.#term);
    } catch (error) {
      // Libraries report an abort in many ways, so only the signal shows whether there was one.
      if (!leadership.lost.aborted && !signal.aborted) this.#task.fail(error);
      else if (!isAbortError(signal, error)) this.#task.report(error);
    } finally {
      // Stops any work that the function has left running.
      returned.abort();
      stopListening();
      dispose();
    }
  }

  async #resign(options: CallOptions): Promise<void> {
    await Promise.all([this.#deleteLostKey(options), this.#lease?.revoke(options)]);
    this.#lease = undefined;
    this.#leadership = undefined;
  }

  /** A key that was overwritten without its lease would block the election for ever. */
  async #deleteLostKey(options: CallOptions): Promise<void> {
    if (!this.#leadership?.lost.aborted) return;
    const { held, key } = this.#leadership;
    await this.#parts.store.txn().if(held).then(op.delete(key)).commit(options);
  }
}

/** Whether the error only reports the abort of the signal, as from `fetch` or this client. */
function isAbortError(signal: AbortSignal, error: unknown): boolean {
  const { name, cause }: Partial<Error> = Object(error);
  return [error, cause].includes(signal.reason) || name === "AbortError" || isClosed(error);
}

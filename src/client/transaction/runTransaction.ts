// Runs the function of a transaction and commits its writes, again and again until there is no
// conflict. Only a commit that certainly had no effect is followed by another.

import { fromLatin1 } from "../../base/bytes.ts";
import { errTooManyOps, StatusCode } from "../../base/errors.ts";
import type { Compare, RequestOp } from "../../protocol/proto/kv.ts";
import { CallError, callAborted, refused } from "../callError.ts";
import type { KeyStore } from "../concurrency/keyStore.ts";
import type { Channel } from "../connection/channel.ts";
import {
  Backoff,
  isTransient,
  pause,
  type WaitOptions,
  within,
  withTimeout,
} from "../connection/retry.ts";
import type { Duration } from "../duration.ts";
import { requireFunction } from "../helpers/backgroundTask.ts";
import type { KeyScope } from "../kv/keyScope.ts";
import { quoteKey } from "../kv/requests.ts";
import type { TxnResult } from "../kv/results.ts";
import { writeWithTtl } from "../kv/ttl.ts";
import { checkCondition, op, type Txn } from "../kv/txn.ts";
import { waitOptions } from "../options.ts";
import { type CallName, named, nameFailure } from "../unaryCall.ts";
import type { OptionsOf } from "../unknownOptions.ts";
import { Transaction } from "./transaction.ts";

export interface TransactionOptions extends WaitOptions {
  /** Limits all runs of the function and the commit together, in milliseconds. Default: 30,000. */
  readonly timeoutMs?: number | Duration | undefined;
  /**
   * Conditions that must hold at the commit, such as `lock.held`. If one is false, the transaction
   * rejects with the code FAILED_PRECONDITION. An explicit `undefined`, as from `lock?.held`,
   * causes a TypeError. They also apply if nothing is written. Default: no conditions.
   */
  readonly if?: Compare | readonly Compare[];
  /**
   * Called once, before the call resolves, with the revision of the commit, as `view.waitFor` takes
   * it. A transaction without writes reports the revision of its reads, or 0 if it has none. If
   * this function throws, that is an unhandled rejection. Default: none.
   */
  readonly onCommit?: ((revision: number) => void) | undefined;
}

export const transactionOptions: OptionsOf<TransactionOptions> = {
  if: true,
  onCommit: true,
  ...waitOptions,
};

export interface TransactionParts {
  readonly store: Pick<KeyStore, "getAll" | "txn">;
  readonly scope: KeyScope;
  readonly channel: Channel;
  readonly call: CallName;
}

const timeoutMsDefault = 30_000;

export async function runTransaction<T>(
  parts: TransactionParts,
  run: (transaction: Transaction) => T | Promise<T>,
  options: TransactionOptions,
): Promise<T> {
  // An undefined condition, as in `lock?.held`, must not permit an unprotected commit.
  const given = "if" in options ? [options.if as Compare].flat() : [];
  const required = given.map(checkCondition);
  const { onCommit, timeoutMs } = options;
  if (onCommit) requireFunction("onCommit", onCommit);

  const runs = new Runs();
  const limits = { signal: options.signal, timeoutMs: timeoutMs ?? timeoutMsDefault };
  return await withTimeout(limits, async (wait) => {
    const signal = wait.signal as AbortSignal;
    for (const backoff = new Backoff(); !signal.aborted; await pause(backoff.failed(), signal)) {
      const transaction = new Transaction(parts.store, parts.scope, signal);
      try {
        const outcome = await runOnce(transaction, run);
        runs.onRun(transaction);

        const revision = outcome && (await new Commit(parts, transaction, required).send());
        if (transaction.isIncomplete) {
          throw nameFailure(parts.call, notAwaited(typeof revision === "number"));
        }
        if (revision === "conflict") runs.onConflict(transaction);
        if (outcome === undefined || typeof revision !== "number") continue;

        // An exception of the listener must not look like a failed commit.
        if (onCommit) void Promise.resolve(revision).then(onCommit);
        return outcome.result;
      } finally {
        transaction.end();
      }
    }
    throw callAborted(signal);
  }).catch((error: unknown) => {
    throw runs.explain(error, parts.call);
  });
}

/**
 * All reads show one revision, so an error of the function is never the effect of a concurrent
 * write.
 * @returns undefined if the function must run again.
 */
async function runOnce<T>(
  transaction: Transaction,
  run: (transaction: Transaction) => T | Promise<T>,
): Promise<{ readonly result: T } | undefined> {
  const { signal } = transaction;
  try {
    const result = await within(Promise.resolve(run(transaction)), { signal });
    if (transaction.staleError !== undefined) return undefined;

    await within(transaction.settle(), { signal });
    // A late read that failed may have prevented a write.
    return transaction.isIncomplete || transaction.staleError ? undefined : { result };
  } catch (error) {
    if (transaction.staleError === undefined && !signal.aborted) throw error;
    return undefined;
  }
}

/** @param isCommitted whether the late write came after the commit had been sent. */
function notAwaited(isCommitted: boolean): Error {
  const problem = "the function of a transaction must await all of its work";
  const message = `${problem}; it wrote to the transaction after it had returned`;
  return isCommitted
    ? refused(StatusCode.aborted, `${message}, and only its earlier writes were committed`, true)
    : new TypeError(`${message}, so nothing was written`);
}

/** Explains a timeout that follows conflicts. The next run's reads show which key caused one. */
class Runs {
  #count = 0;
  #conflicts = 0;
  #conflicting: Transaction | undefined;
  #changedKey: string | undefined;

  onRun(transaction: Transaction): void {
    this.#count++;
    if (this.#conflicting === undefined) return;
    this.#changedKey = transaction.keyChangedSince(this.#conflicting) ?? this.#changedKey;
  }

  onConflict(transaction: Transaction): void {
    this.#conflicts++;
    this.#conflicting = transaction;
  }

  explain(error: unknown, call: CallName): unknown {
    const isEnded = error instanceof CallError && ["deadline", "aborted"].includes(error.reason);
    if (!isEnded) return error;
    if (this.#conflicts === 0) return error.operation ? error : nameFailure(call, error);

    const key = this.#changedKey;
    const changed = key === undefined ? "a key that it read" : `key ${quoteKey(fromLatin1(key))}`;
    const runs = `${this.#count} ${this.#count === 1 ? "run" : "runs"} of the transaction`;
    const message = `${error.message} after ${runs}, ${this.#conflicts} with a conflict: ${changed} had changed`;
    return nameFailure(call, new CallError(error.code, message, error));
  }
}

class Commit {
  readonly #parts: TransactionParts;
  readonly #transaction: Transaction;
  readonly #required: readonly Compare[];
  /** The lease for each TTL. */
  readonly #leases = new Map<number, bigint | undefined>();

  constructor(parts: TransactionParts, transaction: Transaction, required: readonly Compare[]) {
    this.#parts = parts;
    this.#transaction = transaction;
    this.#required = required;
  }

  /** @returns the revision, or the reason why nothing was written. */
  async send(): Promise<number | "conflict" | "unavailable"> {
    await named(this.#parts.call, this.#transaction.preparePushes());
    const { writes, revision } = this.#transaction;
    const isReadOnly = writes.isEmpty;
    // Without writes, the transaction takes effect at the revision of its reads.
    if (isReadOnly && this.#required.length === 0) return revision;

    try {
      const result = await this.#withLeases(writes.ttls);
      if (result === undefined) return "conflict";
      return isReadOnly ? revision : result.header.revision;
    } catch (error) {
      if (!(error instanceof CallError)) throw error;
      if (isTransient(error) && (isReadOnly || !error.maybeApplied)) return "unavailable";
      throw nameFailure(this.#parts.call, error);
    }
  }

  /** @returns undefined after a conflict, which also revokes the leases. */
  #withLeases([ttl, ...others]: readonly number[]): Promise<TxnResult | undefined> {
    if (ttl === undefined) return this.#commit();
    const { signal } = this.#transaction;
    return writeWithTtl(this.#parts.channel, { ttl, signal }, ({ lease }) => {
      this.#leases.set(ttl, lease);
      return this.#withLeases(others);
    });
  }

  async #commit(): Promise<TxnResult | undefined> {
    const { writes, signal, isIncomplete } = this.#transaction;
    // A late write may have come while the leases were granted.
    if (isIncomplete) throw notAwaited(false);

    const conditions = writes.isEmpty ? [] : this.#transaction.finalConditions();
    const operations = writes.operations(this.#leases);
    const txn = this.#buildTxn(conditions, operations);

    // Nesting distinguishes a false condition of the caller from a conflict.
    const isNested = this.#required.length > 0;
    const outer = isNested ? this.#buildTxn(this.#required, [op.txn(txn)]) : txn;
    const result = await outer.commit({ signal, retryForMs: 0 }).catch((error: unknown) => {
      throw explain(error, conditions.length, operations.length, this.#required.length);
    });

    if (isNested && !result.succeeded) {
      throw refused(StatusCode.failedPrecondition, "a condition of the transaction is false");
    }
    const [nested] = result.results;
    const isCommitted = isNested ? nested?.kind === "txn" && nested.succeeded : result.succeeded;
    return isCommitted ? result : undefined;
  }

  #buildTxn(conditions: readonly Compare[], operations: readonly RequestOp[]): Txn {
    const txn = this.#parts.store.txn();
    // Spreading a very long list would overflow the stack.
    for (const condition of conditions) txn.if(condition);
    for (const operation of operations) txn.then(operation);
    return txn;
  }
}

function explain(
  error: unknown,
  conditions: number,
  operations: number,
  required: number,
): unknown {
  if (!(error instanceof CallError) || error.message !== errTooManyOps.message) return error;

  const counts = `${conditions} comparisons, one for each key and range that was read, and ${operations} writes`;
  const reserved = required > 0 ? ` minus ${required} for the option "if"` : "";
  const limit = `neither may exceed the server's --max-txn-ops (default 128)${reserved}`;
  return refused(error.code, `${error.message}: the commit has ${counts}; ${limit}`);
}

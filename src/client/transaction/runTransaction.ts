// Runs the function of a transaction and commits its writes, again and again until there is no
// conflict. Only a commit that certainly had no effect is followed by another.
import { EtcdError, errTooManyOps, StatusCode } from "../../base/errors.ts";
import type { Compare, RequestOp } from "../../protocol/proto/kv.ts";
import { CallError, callAborted } from "../callError.ts";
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
import { waitOptions } from "../options.ts";
import type { TxnResult } from "../results.ts";
import { writeWithTtl } from "../ttl.ts";
import { checkCondition, op, type Txn } from "../txn.ts";
import type { OptionsOf } from "../unknownOptions.ts";
import { Transaction } from "./transaction.ts";

export interface TransactionOptions extends WaitOptions {
  /** Limits all runs of the function and the commit together. Default 30,000. */
  readonly timeoutMs?: number;
  /**
   * Conditions that must hold at the commit, such as `lock.held`. If one is false, the transaction
   * rejects with the code FAILED_PRECONDITION.
   */
  readonly if?: Compare | readonly Compare[];
}

export const transactionOptions: OptionsOf<TransactionOptions> = { if: true, ...waitOptions };

export interface TransactionParts {
  readonly store: Pick<KeyStore, "getAll" | "txn">;
  readonly channel: Channel;
}

const timeoutMsDefault = 30_000;

export async function runTransaction<T>(
  parts: TransactionParts,
  run: (transaction: Transaction) => T | Promise<T>,
  options: TransactionOptions,
): Promise<T> {
  // An undefined condition, as in `lock?.held`, must not permit an unprotected commit.
  const required = ("if" in options ? [options.if as Compare].flat() : []).map(checkCondition);
  const limits = { ...options, timeoutMs: options.timeoutMs ?? timeoutMsDefault };
  return await withTimeout(limits, async (wait) => {
    const signal = wait.signal as AbortSignal;
    for (const backoff = new Backoff(); !signal.aborted; await pause(backoff.failed(), signal)) {
      const transaction = new Transaction(parts.store, signal);
      const outcome = await runOnce(transaction, run);
      if (outcome && (await new Commit(parts, transaction, required).send())) return outcome.result;
    }
    throw callAborted(signal);
  });
}

/**
 * All reads show one revision, so an error of the function is never the effect of a concurrent write.
 * @returns undefined if the function must run again.
 */
async function runOnce<T>(
  transaction: Transaction,
  run: (transaction: Transaction) => T | Promise<T>,
): Promise<{ readonly result: T } | undefined> {
  const { signal } = transaction;
  try {
    const result = await within(Promise.resolve(run(transaction)), { signal });
    return transaction.staleError === undefined ? { result } : undefined;
  } catch (error) {
    if (transaction.staleError === undefined && !signal.aborted) throw error;
    return undefined;
  } finally {
    transaction.end();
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

  /** @returns false if nothing was written and the function must run again. */
  async send(): Promise<boolean> {
    const { writes } = this.#transaction;
    // Without writes, the transaction takes effect at the revision of its reads.
    if (writes.isEmpty && this.#required.length === 0) return true;
    try {
      return (await this.#withLeases(writes.ttls)) !== undefined;
    } catch (error) {
      if (!(error instanceof CallError)) throw error;
      if (isTransient(error) && (writes.isEmpty || !error.maybeApplied)) return false;
      throw error;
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
    const { writes, signal } = this.#transaction;
    const conditions = writes.isEmpty ? [] : this.#transaction.conditions();
    const operations = writes.operations(this.#leases);
    const txn = this.#txnOf(conditions, operations);
    // Nesting distinguishes a false condition of the caller from a conflict.
    const isNested = this.#required.length > 0;
    const outer = isNested ? this.#txnOf(this.#required, [op.txn(txn)]) : txn;
    const result = await outer.commit({ signal, retryForMs: 0 }).catch((error: unknown) => {
      throw explain(error, conditions.length, operations.length, this.#required.length);
    });
    if (isNested && !result.succeeded)
      throw failure(StatusCode.failedPrecondition, "a condition of the transaction is false");
    const [nested] = result.results;
    const isCommitted = isNested ? nested?.kind === "txn" && nested.succeeded : result.succeeded;
    return isCommitted ? result : undefined;
  }

  #txnOf(conditions: readonly Compare[], operations: readonly RequestOp[]): Txn {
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
  if (!(error instanceof EtcdError)) return error;
  // The response arrived, but could not be decoded.
  if (!(error instanceof CallError)) return failure(error.code, error.message, true);
  if (error.message !== errTooManyOps.message) return error;
  const counts = `${conditions} comparisons, one for each key and range that was read, and ${operations} writes`;
  const reserved = required > 0 ? ` minus ${required} for the option "if"` : "";
  const limit = `neither may exceed the server's --max-txn-ops (default 128)${reserved}`;
  return failure(error.code, `${error.message}: the commit has ${counts}; ${limit}`);
}

const failure = (code: StatusCode, message: string, maybeApplied = false): CallError =>
  new CallError(code, message, { reason: "refused", operation: "transaction", maybeApplied });

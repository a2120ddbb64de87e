// Sends the transactions of a queue, and classifies their errors.
import { EtcdError, isPrefixQuota, isPrefixQuotaOfKeys, StatusCode } from "../../base/errors.ts";
import { CallError } from "../callError.ts";
import { retryTransient } from "../connection/retry.ts";
import type { KeyValue, TxnOpResult } from "../kv/results.ts";
import type { Txn } from "../kv/txn.ts";
import type { ResultOf } from "../kv/txnTypes.ts";

export const isInDoubt = (error: unknown): boolean =>
  error instanceof CallError && error.maybeApplied;

export const isQuotaFull = (error: unknown): boolean =>
  error instanceof EtcdError && isPrefixQuota(error);

export const isKeyQuotaFull = (error: unknown): boolean =>
  error instanceof EtcdError && isPrefixQuotaOfKeys(error);

/** Whether a quota, the store or a disk is full. */
export const lacksSpace = (error: unknown): boolean =>
  error instanceof EtcdError && error.code === StatusCode.resourceExhausted;

export const commitOnce = <T extends Txn>(
  txn: T,
  signal: AbortSignal | undefined,
): Promise<ResultOf<T>> => txn.commit({ signal, retryForMs: 0 });

/** For a transaction that may be applied twice. */
export const commitWithRetries = <T extends Txn>(
  txn: T,
  signal: AbortSignal | undefined,
): Promise<ResultOf<T>> => retryTransient(() => commitOnce(txn, signal), signal);

/** The key that a read has found. */
export const pairOf = (result: TxnOpResult | undefined): KeyValue | undefined =>
  result?.kind === "range" ? result.pairs[0] : undefined;

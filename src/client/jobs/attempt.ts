// Sends one attempt of a queue's transaction, for `retryTransient`.
import { StatusCode } from "../../base/errors.ts";
import { CallError } from "../callError.ts";
import type { Txn } from "../kv/txn.ts";
import type { ResultOf } from "../kv/txnTypes.ts";

export const isInDoubt = (error: unknown): boolean =>
  error instanceof CallError && error.maybeApplied;

/** The timeout of one attempt is not that of the call, so it counts as a temporary error. */
export async function attemptCommit<T extends Txn>(
  txn: T,
  signal: AbortSignal | undefined,
): Promise<ResultOf<T>> {
  try {
    return await txn.commit({ signal, retryForMs: 0 });
  } catch (error) {
    if (!(error instanceof CallError && error.reason === "deadline")) throw error;
    const details = { reason: "unavailable", maybeApplied: error.maybeApplied } as const;
    throw new CallError(StatusCode.unavailable, error.message, details);
  }
}

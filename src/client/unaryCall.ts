// Makes one call. The error names the operation, and its stack contains the caller's line.
import { copyBytes } from "../base/bytes.ts";
import { asMaybeApplied, CallError, explainCallError } from "./callError.ts";
import type { CallOptions, Channel } from "./connection/channel.ts";
import { Backoff, pause } from "./connection/retry.ts";
import { type KeyRange, parseKeyRange, quoteKey } from "./kv/requests.ts";
import { clampTimeoutMs } from "./numbers.ts";
import { isObserved, observed } from "./observe.ts";
import { realTime } from "./platform.ts";

export interface CallInfo {
  readonly path: string;
  /** The method that the program called: "put". */
  readonly name: string;
  readonly keys?: KeyRange;
  readonly isWrite?: boolean;
}

/**
 * @param message is copied before this returns.
 * @throws {CallError}
 */
export async function unaryCall(
  channel: Channel,
  info: CallInfo,
  message: Uint8Array,
  options: CallOptions = {},
): Promise<Uint8Array> {
  if (!isObserved(channel.tracer)) return await callWithRetries(channel, info, message, options);
  const { name, path } = info;
  const call = { name, path, operation: describeCall(info) };
  return await observed(call, channel.tracer, () =>
    callWithRetries(channel, info, message, options),
  );
}

async function callWithRetries(
  channel: Channel,
  info: CallInfo,
  message: Uint8Array,
  options: CallOptions,
): Promise<Uint8Array> {
  const { signal, repeatable = false } = options;
  const retryForMs = clampTimeoutMs(options.retryForMs ?? channel.retryForMs ?? 0, "retryForMs");
  const kept = retryForMs > 0 ? copyBytes(message) : message;
  const endMs = retryForMs > 0 ? realTime.nowMs() + retryForMs : 0;
  const backoff = retryForMs > 0 ? new Backoff() : undefined;

  let maybeApplied = false;
  for (;;) {
    try {
      return await channel.unary(info.path, kept, options);
    } catch (error) {
      const { isWrite = false } = info;
      const failure = explainCallError(error, { operation: describeCall(info), isWrite });
      const mayRepeat =
        backoff !== undefined && isRetryable(failure, { repeatable }) && realTime.nowMs() < endMs;
      if (!mayRepeat || signal?.aborted) throw maybeApplied ? asMaybeApplied(failure) : failure;

      maybeApplied ||= failure instanceof CallError && failure.maybeApplied;
      await pause(backoff.failed(), signal);
    }
  }
}

/** Whether another attempt may succeed and is safe. */
function isRetryable(error: unknown, { repeatable }: { readonly repeatable: boolean }): boolean {
  if (!(error instanceof CallError) || error.reason !== "unavailable") return false;
  return repeatable || !error.maybeApplied;
}

function describeCall({ name, keys }: CallInfo): string {
  if (keys === undefined) return name;
  const { key, rangeEnd } = parseKeyRange(keys);
  const from = quoteKey(key);
  return rangeEnd.length === 0 ? `${name} ${from}` : `${name} ${from} to ${quoteKey(rangeEnd)}`;
}

// The option names that client methods accept. Modules that import this one, such as locks and
// scans, define their own tables.

import type { CallOptions, ClientOptions } from "./connection/channel.ts";
import { defaultBatchChannelLimits } from "./connection/channelLimits.ts";
import type { SocketOptions } from "./connection/socketChannel.ts";
import {
  type DeleteOptions,
  type KeyRange,
  type PutOptions,
  parseKeyRange,
  type RangeOptions,
} from "./kv/requests.ts";
import {
  checkWriteOptions,
  type OptionsOf,
  type OptionTable,
  rejectOptions,
} from "./unknownOptions.ts";

export const readOptions = { revision: true, serializable: true, keysOnly: true } as const;
export const filterOptions = {
  minModRevision: true,
  maxModRevision: true,
  minCreateRevision: true,
  maxCreateRevision: true,
} as const;

export const waitOptions = { timeoutMs: true, signal: true } as const;
export const historyOptions: OptionTable = { limit: true, ...waitOptions };
export const callOptions: OptionsOf<CallOptions> = {
  timeoutMs: true,
  signal: true,
  retryForMs: true,
  repeatable: true,
};
export const getOpOptions: OptionsOf<RangeOptions> = {
  ...readOptions,
  ...filterOptions,
  limit: true,
  sortBy: true,
  order: true,
  countOnly: true,
};
export const putOpOptions: OptionsOf<PutOptions> = {
  lease: true,
  previous: true,
  ignoreValue: true,
  ignoreLease: true,
};
export const deleteOpOptions: OptionsOf<DeleteOptions> = { previous: true };
export const getOptions: OptionTable = { ...getOpOptions, at: true, ...callOptions };
export const putOptions: OptionTable = { ...putOpOptions, ttl: true, ...callOptions };
export const updateOptions: OptionTable = { revision: true, ...putOptions };
export const deleteOptions: OptionTable = { ...deleteOpOptions, ...callOptions };
export const compactOptions: OptionTable = { physical: true, ...callOptions };
export const addMemberOptions: OptionTable = { learner: true, ...callOptions };
export const timeToLiveOptions: OptionTable = { keys: true, ...callOptions };

const limits: OptionTable = {
  ...Object.fromEntries(Object.keys(defaultBatchChannelLimits).map((name) => [name, true])),
  idleTimeoutMs: true,
};
export const clientOptions: OptionsOf<ClientOptions & Pick<SocketOptions, "limits">> = {
  user: true,
  password: true,
  retryForMs: true,
  tracer: true,
  limits,
};
export const socketOptions: OptionsOf<SocketOptions> = { ...clientOptions, headers: true };

/** A write that ignored the option `if` of a transaction would not be protected by it. */
export function rejectCondition(method: string, options: unknown): void {
  if (Object(options).if) {
    rejectOptions(method, options, ["if"], "use txn().if() or client.transaction");
  }
}

const selections = ["limit", ...Object.keys(filterOptions)];

/**
 * Rejects a read's limit and filters, since ignoring them would delete more than the read shows.
 */
export function checkDeleteOptions(
  method: string,
  range: KeyRange,
  options: unknown,
  table: OptionTable,
): void {
  if (typeof range !== "string" && parseKeyRange(range).rangeEnd.length > 0) {
    rejectOptions(method, options, selections, "this method deletes the whole range");
  }
  checkWriteOptions(method, options, table);
}

/** Keeps only the call options, so that a method that forwards them causes no second warning. */
export const onlyCallOptions = (options: CallOptions): CallOptions =>
  Object.fromEntries(Object.entries(options).filter(([name]) => Object.hasOwn(callOptions, name)));

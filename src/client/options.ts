// The option names that client methods accept. Modules that import this one, such as locks and
// scans, define their own tables.

import type { CallOptions, ClientOptions } from "./connection/channel.ts";
import { defaultBatchChannelLimits } from "./connection/channelLimits.ts";
import type { SocketOptions } from "./connection/socketChannel.ts";
import type { DeleteOptions, PutOptions, RangeOptions } from "./kv/requests.ts";
import type { OptionsOf, OptionTable } from "./unknownOptions.ts";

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

const limits: OptionTable = Object.fromEntries(
  Object.keys(defaultBatchChannelLimits).map((name) => [name, true]),
);
export const clientOptions: OptionsOf<ClientOptions & Pick<SocketOptions, "limits">> = {
  user: true,
  password: true,
  retryForMs: true,
  tracer: true,
  limits,
};
export const socketOptions: OptionsOf<SocketOptions> = { ...clientOptions, headers: true };

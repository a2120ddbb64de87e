// The option names that each client method accepts.
import type { LeaseOptions } from "./concurrency/lease.ts";
import type { LockOptions } from "./concurrency/lock.ts";
import { defaultBatchChannelLimits } from "./connection/batchChannel.ts";
import type { CallOptions, ClientOptions } from "./connection/channel.ts";
import type { SocketOptions } from "./connection/socketChannel.ts";
import type { FollowOptions, PageOptions } from "./follow.ts";
import type { DeleteOptions, PutOptions, RangeOptions } from "./requests.ts";
import type { RevertOptions } from "./revert.ts";
import type { ScanOptions } from "./scan.ts";
import type { OptionsOf, OptionTable } from "./unknownOptions.ts";
import type { WatchOptions } from "./watch.ts";

const read = { revision: true, serializable: true, keysOnly: true } as const;
const filters = {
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
  ...read,
  ...filters,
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
export const getOptions: OptionTable = { ...getOpOptions, ...callOptions };
export const putOptions: OptionTable = { ...putOpOptions, ttl: true, ...callOptions };
export const updateOptions: OptionTable = { revision: true, ...putOptions };
export const deleteOptions: OptionTable = { ...deleteOpOptions, ...callOptions };
export const compactOptions: OptionTable = { physical: true, ...callOptions };
export const addMemberOptions: OptionTable = { learner: true, ...callOptions };
export const timeToLiveOptions: OptionTable = { keys: true, ...callOptions };
export const pageOptions: OptionsOf<PageOptions> = {
  size: true,
  ...read,
  ...filters,
  ...callOptions,
};
export const scanOptions: OptionsOf<ScanOptions> = { ...read, ...waitOptions };
export const followOptions: OptionsOf<FollowOptions> = { from: true, ...waitOptions };
export const revertOptions: OptionsOf<RevertOptions> = {
  revision: true,
  dryRun: true,
  onChange: true,
  ...waitOptions,
};
export const watchOptions: OptionsOf<WatchOptions> = {
  from: true,
  previous: true,
  filters: true,
  progress: true,
  ...waitOptions,
  bufferBytesMax: true,
};
export const leaseOptions: OptionsOf<LeaseOptions> = { ttl: true, id: true, ...waitOptions };
export const lockOptions: OptionsOf<LockOptions> = { ttl: true, lease: true, ...waitOptions };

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

/** Keeps only the call options, so that a method that forwards them causes no second warning. */
export const onlyCallOptions = (options: CallOptions): CallOptions =>
  Object.fromEntries(Object.entries(options).filter(([name]) => Object.hasOwn(callOptions, name)));

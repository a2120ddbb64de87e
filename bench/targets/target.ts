// Whom the load goes to; openTarget.ts chooses.
import type { Caller } from "../load/caller.ts";
import { ownUsage, type ServerUsage, usageOf } from "../measure/usage.ts";

/** Every server that a benchmark starts gets this flag. */
export const largeQuota = `--quota-backend-bytes=${8 * 2 ** 30}`;

export interface Target extends AsyncDisposable {
  readonly name: string;
  readonly endpoints: readonly string[];
  /** Of a user who may do everything with keys, where the cluster has users. */
  readonly token?: string;
  /** Processes of the servers; empty when unknown. */
  readonly pids: readonly number[];
  /** True when the servers are threads of this process: the generators' CPU time is taken off. */
  readonly sharesProcess: boolean;
  /** The program that loads a target which does not speak etcd's API; see load/goClient.ts. */
  readonly generator?: readonly string[];
  /** Opens a way in without sockets, where there is one. */
  embedded?(): Caller;
}

export function foreignTarget(
  name: string,
  endpoints: readonly string[],
  pids: readonly number[],
): Target {
  return {
    name,
    endpoints,
    pids,
    sharesProcess: false,
    [Symbol.asyncDispose]: () => Promise.resolve(),
  };
}

/** Undefined when the processes are not known. */
export function serverUsage({ sharesProcess, pids }: Target): ServerUsage | undefined {
  if (sharesProcess) return ownUsage();
  return pids.length === 0 ? undefined : usageOf(pids);
}

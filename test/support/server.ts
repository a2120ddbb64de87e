// `quorlet dev` in a child process.
import { ProcessCluster, type ProcessClusterOptions } from "../../bench/harness/processCluster.ts";

/** The JIT warm-up costs an idle member one to two seconds of CPU. */
export const noWarmUp = "--warm-up=false";

/** A running cluster that serves etcd's API. */
export type RunningCluster = AsyncDisposable &
  Pick<ProcessCluster, "name" | "endpoints" | "pids" | "output" | "stop">;

export type Server = ProcessCluster;
export const Server = {
  start: (options: ProcessClusterOptions = {}): Promise<Server> =>
    ProcessCluster.start({
      ...options,
      threads: true,
      flags: [noWarmUp, ...(options.flags ?? [])],
    }),
};

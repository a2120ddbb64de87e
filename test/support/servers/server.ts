// `quorlet dev` in a child process.
import {
  ProcessCluster,
  type ProcessClusterOptions,
} from "../../../bench/harness/processCluster.ts";

/** A running cluster that serves etcd's API. */
export type RunningCluster = AsyncDisposable &
  Pick<ProcessCluster, "name" | "endpoints" | "pids" | "output" | "stop">;

export const Server = {
  start: (options: ProcessClusterOptions = {}): Promise<ProcessCluster> =>
    ProcessCluster.start({
      ...options,
      threads: true,
    }),
};

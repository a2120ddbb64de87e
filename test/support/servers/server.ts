// `quorlet dev` in a child process.
import {
  ProcessCluster,
  type ProcessClusterOptions,
} from "../../../bench/harness/processCluster.ts";

/** A running cluster that serves etcd's API. */
export type RunningCluster = AsyncDisposable &
  Pick<ProcessCluster, "name" | "endpoints" | "pids" | "output" | "stop">;

export type Server = ProcessCluster;
export const Server = {
  start: (options: ProcessClusterOptions = {}): Promise<Server> =>
    ProcessCluster.start({
      ...options,
      threads: true,
    }),
};

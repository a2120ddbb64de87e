// A cluster in this process, for files that start several in memory, one after another.
import { Cluster } from "../../../src/cluster/cluster.ts";
import type { ClusterOptions } from "../../../src/cluster/clusterOptions.ts";

/** Reuses the threads of the clusters that have closed. */
export const startCluster = (options: ClusterOptions = {}): Promise<Cluster> =>
  Cluster.start({ reuseThreads: true, ...options });

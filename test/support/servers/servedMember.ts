// One member in a child process, started with etcd's flags.
import { ProcessCluster } from "../../../bench/harness/processCluster.ts";

export const serveMember = (
  flags: readonly string[],
  scheme: "http" | "https" = "http",
): Promise<ProcessCluster> => ProcessCluster.start({ members: 1, flags, scheme });

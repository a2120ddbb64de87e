import { Cluster } from "../../src/quorlet.ts";
import { tempDir } from "../harness/tempDir.ts";
import { EmbeddedCaller } from "../load/embedded.ts";
import type { BenchOptions } from "../options.ts";
import type { Target } from "./target.ts";

export async function embeddedTarget(options: BenchOptions): Promise<Target> {
  const { members, memory, dataDir, label } = options;
  const folder = dataDir ?? (memory ? undefined : tempDir());
  const cluster = await Cluster.start({ members, ...(folder ? { dataDir: folder } : {}) });
  return {
    name: label ?? "quorlet embedded",
    endpoints: cluster.endpoints,
    pids: [process.pid],
    sharesProcess: true,
    embedded: () => new EmbeddedCaller(cluster.connect()),
    [Symbol.asyncDispose]: () => cluster.close(),
  };
}

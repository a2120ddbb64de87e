import { Cluster } from "../../src/quorlet.ts";
import { MemberThreadProfiler } from "../explain/threadProfiler.ts";
import { tempDir } from "../harness/tempDir.ts";
import { EmbeddedCaller } from "../load/embedded.ts";
import { newScope } from "../load/scope.ts";
import { ownVersion } from "../measure/machine.ts";
import type { TargetOptions } from "../options.ts";
import { startedSetup } from "./setup.ts";
import type { Target } from "./target.ts";

export async function embeddedTarget(options: TargetOptions): Promise<Target> {
  const { members, memory, dataDir, label } = options;
  const folder = memory ? undefined : tempDir(dataDir);
  const cluster = await Cluster.start({ members, ...(folder ? { dataDir: folder } : {}) });

  return {
    name: label ?? "quorlet embedded",
    setup: startedSetup(`Quorlet ${ownVersion()}`, options, "embedded"),
    endpoints: cluster.endpoints,
    pids: [process.pid],
    sharesProcess: true,
    scope: newScope(),
    access: async () => ({}),
    ...(options.explain && { profiler: new MemberThreadProfiler() }),
    embedded: () => new EmbeddedCaller(cluster.connect()),
    [Symbol.asyncDispose]: () => cluster.close(),
  };
}

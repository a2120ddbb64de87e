// layers: the same puts on each layer of a member, from the state machine alone to a gRPC client.

import { quorlet } from "../harness/programs.ts";
import type { LayerOptions } from "../options.ts";
import { runSteps } from "../report/progress.ts";
import type { OnResult } from "../result.ts";
import { runInOtherProcess } from "./otherProcess.ts";

/** The typical time for starting and ending a process. */
const startMs = 1_000;

export async function runLayers(options: LayerOptions, onResult: OnResult): Promise<void> {
  const { clients, members, keySize, valSize, keySpace, seed, dataDir, duration, rounds } = options;
  const load = { keySize, valSize, keySpace, seed, dataDir, rounds, duration: `${duration}ms` };
  // The puts of all clients share one entry.
  const alone = { batch: clients, wanted: true };
  const cluster = { clients, members };

  // The warm-up is in multiples of --duration, and grows with the code that must be compiled.
  const layers = [
    ["state machine", "apply", { ...alone, store: "none" }, 0.25],
    ["with the store", "apply", { ...alone, store: "lmdb" }, 0.25],
    ["replicated over MessagePorts", "pipeline", { ...cluster, transport: "port" }, 2.5],
    ["replicated over WebSockets", "pipeline", { ...cluster, transport: "ws" }, 2.5],
    ["through gRPC", "put", { ...cluster, transport: "ws", targetLeader: true }, 4],
  ] as const;

  const row = `put ${valSize} B × ${clients}`;
  await runSteps(
    layers.map(([name, command, flags, warmUp]) => ({
      title: name,
      plannedMs: startMs + (rounds + warmUp) * duration,
      run: async () => {
        const all = { ...load, ...flags, warmupTime: `${warmUp * duration}ms` };
        for (const result of await runInOtherProcess(quorlet, command, all)) {
          onResult({ ...result, name, row, section: "layers" });
        }
      },
    })),
  );
}

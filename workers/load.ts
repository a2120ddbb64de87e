// Piscina task: a load generator with its own connections and histogram. It holds sockets, so its
// pool runs with atomics "disabled". It closes them before the task returns.

import { openConnections, openSockets } from "../bench/load/connections.ts";
import { runLoad } from "../bench/load/generator.ts";
import type { LoadResult, LoadTask } from "../bench/load/loadTask.ts";
import { untilDrained } from "../bench/load/scope.ts";
import { type ApplyResult, runApply } from "../bench/path/apply.ts";
import type { ApplyTask } from "../bench/path/applyPool.ts";

export async function generateLoad(task: LoadTask): Promise<LoadResult> {
  const count = Math.min(task.conns, task.clients);
  const { endpoints, access, timeoutMs, scope } = task;
  const connections = await (task.client === "ws"
    ? Array.from({ length: count }, () => openSockets(endpoints, access))
    : openConnections(endpoints, count, { ...access, timeoutMs }));

  try {
    const result = await runLoad(task, connections);
    if (result.stopped !== undefined) await untilDrained(scope);
    return result;
  } finally {
    for (const connection of connections) connection.close();
  }
}

/** Benchmark of applying commands. It opens and closes its LMDB environment within the task. */
export function applyCommands({ options, round, directory }: ApplyTask): Promise<ApplyResult> {
  return runApply(options, round, directory);
}

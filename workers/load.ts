// Piscina task: a load generator with its own connections and histogram. It holds sockets, so its
// pool runs with atomics "disabled". It closes them before the task returns.

import {
  type HeavyCall,
  type HeavyResult,
  makeHeavyCall,
} from "../bench/interference/heavyCall.ts";
import type { Caller } from "../bench/load/caller.ts";
import { openConnections } from "../bench/load/connections.ts";
import { EmbeddedCaller } from "../bench/load/embedded.ts";
import { runLoad } from "../bench/load/generator.ts";
import { type Access, addressOf, GrpcConnection } from "../bench/load/grpcConnection.ts";
import type { LoadResult, LoadTask } from "../bench/load/loadTask.ts";
import { untilDrained } from "../bench/load/scope.ts";
import { type ApplyResult, runApply } from "../bench/path/apply.ts";
import type { ApplyTask } from "../bench/path/applyPool.ts";
import { type RangesResult, type RangesTask, takeRanges as take } from "../bench/scale/ranges.ts";
import { webSocketUrl } from "../src/client/connection/memberUrl.ts";
import { dialNode } from "../src/client/connection/nodeSocket.ts";
import { SocketChannel } from "../src/client/connection/socketChannel.ts";

export async function generateLoad(task: LoadTask): Promise<LoadResult> {
  const count = Math.min(task.conns, task.clients);
  const { endpoints, access, timeoutMs, scope } = task;
  const connections = await (task.client === "ws"
    ? Promise.all(Array.from({ length: count }, () => openSockets(endpoints, access)))
    : openConnections(endpoints, count, { ...access, timeoutMs }));
  try {
    const result = await runLoad(task, connections);
    if (result.stopped !== undefined) await untilDrained(scope);
    return result;
  } finally {
    for (const connection of connections) connection.close();
  }
}

// Each one is a separate client that knows all members and calls the leader, as `connect` does.
function openSockets(endpoints: readonly string[], access: Access): Promise<Caller> {
  const urls = endpoints.map((endpoint) => {
    const { url, socketPath } = addressOf(endpoint, access);
    if (socketPath) throw new Error(`WebSockets require a TCP endpoint; received "${endpoint}"`);
    return url.origin.replace("http", "ws");
  });
  return Promise.resolve(
    new EmbeddedCaller(
      new SocketChannel(urls.map(webSocketUrl), dialNode(access.tls)),
      access.scope,
    ),
  );
}

/** Benchmark of applying commands. It opens and closes its LMDB environment within the task. */
export function applyCommands({ options, round }: ApplyTask): Promise<ApplyResult> {
  return runApply(options, round);
}

/** Reads ranges with many keys while another thread measures puts. */
export function takeRanges(task: RangesTask): Promise<RangesResult> {
  return take(task);
}

/** Makes an expensive call while another thread measures puts. */
export function heavyCall(task: HeavyCall): Promise<HeavyResult> {
  return makeHeavyCall(task, ({ protocol, endpoint, access }) =>
    protocol === "ws" ? openSockets([endpoint], access) : GrpcConnection.open(endpoint, access),
  );
}

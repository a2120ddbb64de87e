// lease-keepalive: each client renews its own lease on its own stream.
import { grantLease, type KeepAlive, openKeepAlive } from "../lease.ts";
import type { Scenario, ScenarioParts } from "./scenario.ts";

export function leaseScenario({ task }: ScenarioParts): Scenario {
  let keepAlives: readonly KeepAlive[] = [];
  return {
    async prepare(callers) {
      keepAlives = await Promise.all(
        callers.map(async (caller) => openKeepAlive(caller, await grantLease(caller, task.scope))),
      );
    },
    run: (client, _caller, onReply) => keepAlives[client]?.(onReply),
  };
}

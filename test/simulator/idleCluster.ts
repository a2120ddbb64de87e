// A simulated cluster without faults or load, in which the first member leads.
import assert from "node:assert/strict";
import { Prng } from "../../src/base/prng.ts";
import { SimCluster } from "../../src/simulator/cluster.ts";
import { type Focus, withFocus } from "../../src/simulator/focus.ts";
import { drawConfig } from "../../src/simulator/seedConfig.ts";
import type { SimMember } from "../../src/simulator/simMember.ts";
import { onlyScenario } from "./mutants/failover.ts";

export const seed = Number(process.env.QUORLET_SEED ?? 1);

export function startIdleCluster(focus: Focus): {
  readonly cluster: SimCluster;
  readonly leader: SimMember;
} {
  const random = new Prng(seed);
  const config = withFocus(drawConfig(random), {
    ...onlyScenario("leaderExits"),
    operator: { gapUs: 1, spares: 0, strict: 0 },
    features: { preferredLeader: 1 },
    load: { afterUs: 0, leaseClients: 0, lockClients: 0, watchClients: 0 },
    ...focus,
  });
  const cluster = new SimCluster({ random, config, doubles: {}, traceSink: undefined });
  cluster.heal();
  cluster.run(20_000_000);
  const [leader] = cluster.members;
  assert.equal(leader?.member?.service.status().role, "leader");
  return { cluster, leader };
}

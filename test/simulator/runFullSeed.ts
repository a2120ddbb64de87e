// Runs a seed together with the two simulations that the dashboard does not contain.
import type { SimCluster } from "../../src/simulator/cluster.ts";
import { runSeed, type SeedOptions, type SeedResult } from "../../src/simulator/runSeed.ts";
import { checkOperatorSequence } from "./operator/simulatedHosts.ts";
import { checkRestores } from "./restores/restores.ts";

export function runFullSeed(seed: number, options: SeedOptions = {}): SeedResult {
  const checkMore = ({ world }: SimCluster): void => {
    const { restores } = world.config.features;
    if (restores > 0) checkRestores(world, restores, seed);
    checkOperatorSequence(world, seed);
  };
  return runSeed(seed, { ...options, checkMore });
}

// Piscina task: runs one seed of the simulator and returns the result. It keeps no state.
import { withFocus } from "../../src/simulator/focus.ts";
import type { SeedResult } from "../../src/simulator/runSeed.ts";
import type { SeedTask } from "./pool.ts";
import { runFullSeed } from "./runFullSeed.ts";

export function checkSeed({ seed, focus }: SeedTask): SeedResult {
  return runFullSeed(seed, { config: (drawn) => withFocus(drawn, focus) });
}

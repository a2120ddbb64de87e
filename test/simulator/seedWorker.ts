// Piscina task: runs one seed of the simulator and returns the verdict. It keeps no state.
import { withFocus } from "../../src/simulator/focus.ts";
import { runSeed, type Verdict } from "../../src/simulator/runSeed.ts";
import type { SeedTask } from "./pool.ts";

export function checkSeed({ seed, focus }: SeedTask): Verdict {
  return runSeed(seed, { odds: (drawn) => withFocus(drawn, focus) });
}

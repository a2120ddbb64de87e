// Every availability scenario, with three and with five members.
import assert from "node:assert/strict";
import { test } from "node:test";
import { withFocus } from "../../src/simulator/focus.ts";
import { runSeed } from "../../src/simulator/runSeed.ts";
import { scenarioNames } from "../../src/simulator/scenarios.ts";
import { onlyScenario } from "./mutants/failover.ts";

const seedFirst = Number(process.env.QUORLET_SEED ?? 1);
const seedCount = Number(process.env.QUORLET_SEEDS ?? 2);

for (const scenario of scenarioNames) {
  test(`${scenario}: the cluster recovers in time, without needless elections`, () => {
    for (let seed = seedFirst; seed < seedFirst + seedCount; seed++) {
      const focus = { ...onlyScenario(scenario), members: seed % 2 === 0 ? 5 : 3 };
      const { violation, faults } = runSeed(seed, { odds: (drawn) => withFocus(drawn, focus) });
      assert.ok(violation === undefined, `seed ${seed}: ${violation?.message}`);
      assert.equal(faults.get(`scenario.${scenario}`), 1);
    }
  });
}

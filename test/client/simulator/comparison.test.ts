import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../../../src/base/prng.ts";
import { Comparison, formatDifference, isLoss } from "./comparison.ts";
import type { SeedResult } from "./runSeed.ts";
import { drawScenario, type Scenario } from "./scenario.ts";
import { findSeedLosses, formatSeedLosses } from "./seedLosses.ts";

type Outage = (scenario: Scenario) => number;

function compare(ours: Outage, theirs: Outage): readonly string[] {
  const comparison = new Comparison();

  for (let seed = 1; seed <= 300; seed++) {
    const scenario = drawScenario(new Prng(seed));
    const sample = { episode: 0, traits: [], activity: "reading", failedCalls: 0, dials: 0 };
    const createResult = (outageMs: number): SeedResult => ({
      scenario,
      violation: undefined,
      samples: [{ ...sample, outageMs }],
    });
    comparison.add(seed, createResult(ours(scenario)), createResult(theirs(scenario)));
  }
  return comparison.listDifferences().filter(isLoss).map(formatDifference);
}

const slowIfKilled: Outage = ({ episodes }) => (episodes[0]?.fault === "killed" ? 3_000 : 1_000);

test("a comparison names the situation in which the outages are longer", () => {
  const losses = compare(slowIfKilled, () => 1_000).join("\n");

  assert.match(losses, /^fault killed: 3000 ms of outage instead of 1000 /m);
  assert.doesNotMatch(losses, /frozen|dials|failed calls/);
});

test("shorter outages are no loss", () => {
  const losses = compare(() => 1_000, slowIfKilled);

  assert.deepEqual(losses, []);
});

test("outages that differ by chance are no loss", () => {
  const random = new Prng(1);
  const drawOutage = (): number => random.integer(5_000);

  assert.deepEqual(compare(drawOutage, drawOutage), []);
});

/** Each function returns the outages of two clients in one variant of a seed. */
async function compareSeed(ours: (variant: number) => number[], theirs: number[]) {
  const scenario = { ...drawScenario(new Prng(1)), clients: [] };
  const sample = { episode: 0, traits: [], activity: "reading", failedCalls: 0, dials: 0 };
  const createResult = (outagesMs: readonly number[]): SeedResult => ({
    scenario,
    violation: undefined,
    samples: outagesMs.map((outageMs) => ({ ...sample, outageMs })),
  });

  const losses = await findSeedLosses(7, async (variant) => [
    createResult(ours(variant)),
    createResult(theirs),
  ]);
  return formatSeedLosses(losses, 1).slice(1);
}

test("the gain of one client does not hide the loss of another", async () => {
  const lines = await compareSeed(() => [3_000, 500], [1_000, 9_000]);

  assert.deepEqual(lines, ["  seed 7 (reading): 3000 ms of outage instead of 1000"]);
});

test("a loss that other random numbers do not repeat is not listed", async () => {
  const lines = await compareSeed((variant) => [variant === 3 ? 1_000 : 3_000, 0], [1_000, 0]);

  assert.deepEqual(lines, []);
});

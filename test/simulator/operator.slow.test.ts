// Sequences of an operator's actions on simulated hosts. Every ordinary seed runs one as well.
import assert from "node:assert/strict";
import { test } from "node:test";
import { EventQueue } from "../../src/simulator/eventQueue.ts";
import { Sites } from "../../src/simulator/faults/sites.ts";
import { Trace } from "../../src/simulator/trace.ts";
import { scaled } from "../support/scale.ts";
import { checkOperatorSequence } from "./operator/simulatedHosts.ts";

test("an operator's mistakes keep the rules, and the advice leads to a healthy cluster", (t) => {
  const world = { sites: new Sites(), trace: new Trace(new EventQueue(), undefined) };
  const first = Number(process.env.QUORLET_SEED ?? 1);

  for (let seed = first; seed < first + scaled(80); seed++) {
    assert.doesNotThrow(() => checkOperatorSequence(world, seed), `seed ${seed}`);
  }
  t.diagnostic(`seeds from ${first}: ${[...world.sites.counts].join(" ")}`);

  if (first !== 1) return;
  for (const rule of [
    "clone",
    "converted",
    "corrected",
    "forced",
    "forceInterrupted",
    "forceSuspended",
    "frozenHost",
    "majorityEmptied",
    "oldMajority",
    "rolledBack",
    "rolledBackAndUsed",
    "unusedImport",
  ]) {
    assert.ok(world.sites.counts.has(`operator.${rule}`), rule);
  }
});

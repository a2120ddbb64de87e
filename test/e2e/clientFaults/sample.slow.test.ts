// A sample of the table of clients and faults. QUORLET_SEED selects its rows.
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { scaled } from "../../support/scale.ts";
import { listRows, type RouteName } from "./table.ts";
import { findMissingTool, runTrial } from "./trial.ts";

const seed = Number(process.env.QUORLET_SEED ?? 1);
const skip = findMissingTool();

const routeGroups: readonly (readonly RouteName[])[] = [
  ["balancer", "one-name"],
  ["all-endpoints", "names", "tunnels", "proxy"],
  ["gateway"],
];

for (const routes of routeGroups) {
  const rows = listRows().filter(({ route }) => routes.includes(route));
  const sample = await fc.sample(fc.constantFrom(...rows), { seed, numRuns: scaled(1) });

  for (const row of sample) {
    test(`all clients continue: ${row.route}, ${row.fault} (seed ${seed})`, { skip }, async () => {
      // The machine may be busy, so the lease is longer than any delay that counts as a stall.
      const cells = await runTrial({ ...row, leaseTtlSec: 120, observeSec: 3 });

      const failed = cells.filter(({ problems }) => problems.length > 0);
      assert.deepEqual(failed, []);
      assert.equal(cells.length, row.clients.length);
    });
  }
}

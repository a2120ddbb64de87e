// Every mutant applies to the source, and a few are run through the simulator.
import assert from "node:assert/strict";
import { test } from "node:test";
import { allMutants } from "./mutants/all.ts";
import { patched, patchesOf } from "./mutants/mutant.ts";
import { findMutant } from "./mutants/search.ts";

test("every mutant has a unique name and applies to the current source", async () => {
  const names = allMutants.map(({ name }) => name);
  assert.equal(new Set(names).size, names.length, "names differ");
  for (const mutant of allMutants) {
    for (const patch of patchesOf(mutant)) {
      const source = await patched(patch);
      assert.ok(source.includes(patch.replace), `${mutant.name} is planted`);
    }
  }
});

/** Found within a few seeds; the whole table is `npm run sim -- --mutants`. */
const quick = [
  "an append is acknowledged before the entries are on disk",
  "half of the members commit",
] as const;

for (const name of quick) {
  test(`the simulator detects the mutant "${name}"`, async () => {
    const mutant = allMutants.find((each) => each.name === name);
    assert.ok(mutant, "the list has it");
    const { seed, checker, message } = await findMutant(mutant, { jobs: 1 });
    assert.ok(seed !== undefined, "no seed detected it");
    assert.notEqual(checker, "simulator", message);
  });
}

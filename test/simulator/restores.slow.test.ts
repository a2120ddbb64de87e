// Random restores of members from older files and memory images.
import assert from "node:assert/strict";
import { test } from "node:test";
import { EventQueue } from "../../src/simulator/eventQueue.ts";
import { Sites } from "../../src/simulator/faults/sites.ts";
import { Trace } from "../../src/simulator/trace.ts";
import { checkRestores, RestoreKind } from "./restores/restores.ts";

test("a sample of the simulator's restores passes, and includes isolated members", () => {
  const world = { sites: new Sites(), trace: new Trace(new EventQueue(), undefined) };
  checkRestores(world, RestoreKind.files, 1);
  for (let seed = 1; seed <= 12; seed++) checkRestores(world, RestoreKind.memory, seed);
  assert.ok(world.sites.counts.has("restores.isolatedAfterResuming"));
});

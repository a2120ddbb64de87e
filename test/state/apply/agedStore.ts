// A store whose keys have a past, and bounds that let every read of it have many steps.

import type { Prng } from "../../../src/base/prng.ts";
import type { ReadBounds } from "../../../src/state/read/readBounds.ts";
import { StoreHarness } from "../mvcc/support.ts";

export const keyOf = (i: number): string => `k${String(i).padStart(6, "0")}`;

export const small: ReadBounds = {
  singleStepKeysMax: 1,
  singleStepBytesMax: 1,
  step: { keys: 16, rows: 5, bytes: 400 },
};

/** Keys with several generations and versions, values that tie and values that differ late. */
export function aged(random: Prng): StoreHarness {
  const harness = new StoreHarness({ recentBytesMax: 4_000 });
  for (let i = 0; i < 600; i++) change(harness, random, i);
  harness.flush();
  return harness;
}

export function change(harness: StoreHarness, random: Prng, i: number): void {
  const key = keyOf(random.integer(150));
  const value = random.oneIn(2) ? `same beginning ${random.integer(9)}` : `${i}`;
  if (random.oneIn(4)) harness.delete(key);
  else harness.put(key, value.repeat(random.oneIn(20) ? 30 : 1));
}

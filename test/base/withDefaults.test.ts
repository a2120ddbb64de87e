// Resolving settings from their defaults.
import assert from "node:assert/strict";
import { test } from "node:test";
import { withDefaults } from "../../src/base/withDefaults.ts";

const defaults = { isOn: true, count: 3, limits: { bytes: 10, rows: 20 } };

test("withDefaults keeps given values, including false and 0, and fills in the rest", () => {
  const overrides = { isOn: false, count: 0, limits: { rows: 0 } };
  assert.deepEqual(withDefaults(defaults, overrides), {
    ...overrides,
    limits: { bytes: 10, rows: 0 },
  });
});

test("withDefaults ignores undefined values and names that have no default", () => {
  const options = { count: undefined, onLog: () => {} };
  assert.deepEqual(withDefaults(defaults, options), defaults);
});

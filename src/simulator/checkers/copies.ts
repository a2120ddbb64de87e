// A put with `ignore_value` keeps the value. All other puts of its key write the same one.

import type { AppliedChange } from "./history.ts";
import { check } from "./violation.ts";

/** The keys of disturbing clients and of large deletions; no other operation touches these. */
export const bulkKeysFrom = "z";
export const bulkKeysTo = "{";
export const copiedKey = `${bulkKeysFrom}c`;
export const copiedValue = "c".repeat(2_000);

/** @returns the changes of other keys. */
export function checkCopies(
  revision: number,
  changes: readonly AppliedChange[],
): readonly AppliedChange[] {
  for (const { key, state } of changes) {
    const isKept = key !== copiedKey || state?.value === copiedValue;
    check(isKept, "copies", () => `${key} loses its value at ${revision}`);
  }
  return changes.filter(({ key }) => key < bulkKeysFrom);
}

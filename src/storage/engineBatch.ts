// Checks that every engine applies to a batch.
import { unreachable } from "../base/assert.ts";
import type { EngineBatch } from "./engine.ts";

/** LMDB's limit; callers split or hash longer keys. */
const engineKeyBytesMax = 511;

/** @throws {AssertionFailure} for a key that is empty or too long. */
export function checkBatch(batch: EngineBatch): void {
  for (const { key } of batch.puts) checkKey(key);
  for (const { key } of batch.deletes) checkKey(key);
}

function checkKey(key: Uint8Array): void {
  // Build the text only on failure: this runs for every row.
  if (key.length === 0 || key.length > engineKeyBytesMax) {
    unreachable(`an engine key of ${key.length} bytes`);
  }
}

// What all engines share in writing a batch.
import { unreachable } from "../base/assert.ts";
import type { Engine, EngineBatch } from "./engine.ts";
import { PackedRow } from "./packedRow.ts";

/** LMDB's limit; callers split or hash longer keys. */
export const engineKeyBytesMax = 511;

/** @throws {AssertionFailure} for a key that is empty or too long. */
export function checkBatch(batch: EngineBatch): void {
  checkKeys(batch.puts);
  checkKeys(batch.deletes);
}

function checkKeys(rows: readonly { readonly key: Uint8Array }[]): void {
  for (const row of rows) {
    const bytes = row instanceof PackedRow ? row.keyBytes : row.key.length;
    if (bytes === 0 || bytes > engineKeyBytesMax) unreachable(`an engine key of ${bytes} bytes`);
  }
}

/** Resolves when the engine has completed the batch. */
export function writeBatch(engine: Engine, batch: EngineBatch): Promise<void> {
  return new Promise((resolve, reject) => {
    engine.submit(batch, (error) => (error ? reject(error) : resolve()));
  });
}

import { revisionKeyBytes, writeRevisionKey } from "../../src/state/mvcc/revision.ts";

/** The key of a revision's row in the store. */
export function revisionKey({ main, sub }: { main: number; sub: number }): Buffer {
  const key = Buffer.alloc(revisionKeyBytes);
  writeRevisionKey(key, 0, main, sub);
  return key;
}

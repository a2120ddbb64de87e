// Visits all rows in the order of revisions: first those in the engine, then the recent ones.
import { type Engine, Table } from "../../storage/engine.ts";
import { mainOfKey, revisionKeyBytes, subOfKey, writeRevisionKey } from "./revision.ts";
import type { RecentRows } from "./rows/recentRows.ts";

/**
 * @param stored flag and row (see row.ts), valid only during the call.
 * @returns false to stop.
 */
export type VisitRevision = (main: number, sub: number, stored: Uint8Array) => boolean;

/**
 * Visits rows from `from` on. Compacted rows may still be included. `visit` may only read keys.
 */
export function visitHistory(
  source: { readonly engine: Engine; readonly recent: RecentRows },
  from: { readonly main: number; readonly sub: number },
  visit: VisitRevision,
): void {
  const { engine, recent } = source;
  if (from.main < recent.first) {
    let stopped = false;
    const range = {
      table: Table.key,
      from: encodeKey(from.main, from.sub),
      to: encodeKey(recent.first, 0),
    };
    engine.scan(range, (key, stored) => {
      stopped = !visit(mainOfKey(key), subOfKey(key), stored);
      return !stopped;
    });
    if (stopped) return;
  }

  recent.visit(from, visit);
}

function encodeKey(main: number, sub: number): Buffer {
  const key = Buffer.alloc(revisionKeyBytes);
  writeRevisionKey(key, 0, main, sub);
  return key;
}

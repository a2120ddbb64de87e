// Rebuilds the index at boot from the engine's rows, in the order of revisions.
import { type LeaseId, noLease } from "../base/brand.ts";
import type { OnProgress } from "../base/ports.ts";
import { type Engine, Table } from "../storage/engine.ts";
import type { Index } from "./index.ts";
import type { LeaseIndex } from "./leases.ts";
import { mainOfKey, revisionKeyBytes, subOfKey } from "./revision.ts";
import { isTombstone, StoredHead } from "./row.ts";

/** Rows between two reports of progress. */
const reportedRows = 4_096;
/** Rows whose keys are looked up together (KeyTable.findOrAddAll). */
const groupRows = 512;

/**
 * Fills an empty index, and attaches keys to the leases in their last rows.
 *
 * @param parts.revision revision of the saved state.
 * @returns later rows as pairs of main and sub. They belong to a long change that was not
 * completely written.
 */
export function restoreIndex(
  engine: Engine,
  parts: { readonly index: Index; readonly leases: LeaseIndex; readonly revision: number },
  onProgress?: OnProgress,
): number[] {
  const { index, leases, revision: last } = parts;
  const ahead: number[] = [];
  const leaseOf = new Map<number, LeaseId>();
  const from = Buffer.alloc(revisionKeyBytes);
  const group: ReadRow[] = [];
  const rowCount = engine.rowCount(Table.key);
  let rows = 0;
  let waiting = 0;
  index.reserve(rowCount);
  engine.scan({ table: Table.key, from }, (revision, stored) => {
    if (rows % reportedRows === 0) onProgress?.(rows, rowCount);
    rows++;
    const main = mainOfKey(revision);
    const sub = subOfKey(revision);
    if (main > last) return ahead.push(main, sub) > 0;
    if (waiting === group.length) group.push(new ReadRow());
    group[waiting++]?.read(stored, main, sub);
    if (waiting < groupRows) return true;
    enter(index, group, leaseOf);
    waiting = 0;
    return true;
  });
  enter(index, group.slice(0, waiting), leaseOf);
  index.seal();
  for (const [slot, lease] of leaseOf) leases.attach(lease, slot);
  return ahead;
}

function enter(index: Index, rows: readonly ReadRow[], leaseOf: Map<number, LeaseId>): void {
  index.restore(rows);
  for (const { slot, main, sub, head, isDeleted } of rows) {
    if (isDeleted) {
      index.restoreTombstone(slot, main, sub);
      leaseOf.delete(slot);
      continue;
    }
    index.restorePut(slot, { main, sub, created: head.created, version: head.version });
    if (head.lease !== noLease) leaseOf.set(slot, head.lease);
    else if (leaseOf.size > 0) leaseOf.delete(slot);
  }
}

/** What the index needs of a row, with a copy of its key. One object serves for many rows. */
class ReadRow {
  readonly head = new StoredHead();
  readonly key = { bytes: new Uint8Array(0), from: 0, to: 0 };
  main = 0;
  sub = 0;
  isDeleted = false;
  slot = 0;

  read(stored: Uint8Array, main: number, sub: number): void {
    this.head.read(stored);
    this.main = main;
    this.sub = sub;
    this.isDeleted = isTombstone(stored);
    const { from, to } = this.head.key;
    if (this.key.bytes.length < to - from) this.key.bytes = new Uint8Array(to - from);
    const { bytes } = this.key;
    for (let at = from; at < to; at++) bytes[at - from] = stored[at] ?? 0;
    this.key.to = to - from;
  }
}

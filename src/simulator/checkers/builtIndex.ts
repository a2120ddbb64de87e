// The index and leases that were built while a snapshot arrived equal those that a start would read.

import type { MemberId } from "../../base/brand.ts";
import { type RangeRequest, SortOrder, SortTarget } from "../../protocol/proto/kv.ts";
import { Applier } from "../../state/apply/applier.ts";
import type { Engine } from "../../storage/engine.ts";
import { check } from "../violation.ts";

const everyKey: RangeRequest = {
  key: Uint8Array.of(0),
  rangeEnd: Uint8Array.of(0),
  limit: 0,
  revision: 0,
  sortOrder: SortOrder.none,
  sortTarget: SortTarget.key,
  serializable: true,
  keysOnly: true,
  countOnly: false,
  minModRevision: 0,
  maxModRevision: 0,
  minCreateRevision: 0,
  maxCreateRevision: 0,
};

export function checkBuiltIndex(id: MemberId, applier: Applier, engine: Engine): void {
  const [built, read] = [applier, Applier.open(engine)].map(textOf);
  check(built === read, "builtIndex", () => `m${id} built ${built}, but its rows say ${read}`);
}

function textOf(applier: Applier): string {
  const { store, lessor } = applier;
  const keysAt = (revision: number) => applier.range({ ...everyKey, revision }).rows.join(" ");
  return JSON.stringify({
    known: store.keyCount,
    alive: applier.range({ ...everyKey, countOnly: true }).count,
    leftovers: store.waitingRows,
    newest: keysAt(0),
    oldest: keysAt(Math.max(1, store.compactedRevision)),
    leases: Array.from(lessor.all(), ({ id }) => `${id}: ${lessor.keysOf(id)}`),
  });
}

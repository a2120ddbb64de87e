// The index and leases built while a snapshot arrived must equal those that a restart would load.

import type { MemberId } from "../../base/brand.ts";
import { toLatin1 } from "../../base/bytes.ts";
import { withoutValue } from "../../protocol/proto/row.ts";
import { Applier } from "../../state/apply/applier.ts";
import type { Engine } from "../../storage/engine.ts";
import { rangeRequestAt } from "../clients/requests.ts";
import { check } from "./violation.ts";

const everyKey = rangeRequestAt(Uint8Array.of(0), Uint8Array.of(0), 0);

export function checkBuiltIndex(id: MemberId, applier: Applier, engine: Engine): void {
  const [built, read] = [applier, Applier.open(engine)].map(describeState);
  check(built === read, "builtIndex", () => `m${id} built ${built}, but its rows say ${read}`);
}

function describeState(applier: Applier): string {
  const { store, lessor } = applier;
  const keysAt = (revision: number): string => {
    const request = { ...everyKey, revision };
    const fromRows = applier.range(request).rows.map(withoutValue);
    const fromIndex = applier.range({ ...request, keysOnly: true }).rows;
    const [stored = "", built] = [fromRows, fromIndex].map((rows) => rows.map(toLatin1).join(" "));
    check(built === stored, "builtIndex", () => `the keys at ${revision} differ from their rows`);
    return stored;
  };
  return JSON.stringify({
    known: store.keyCount,
    alive: applier.range({ ...everyKey, countOnly: true }).count,
    leftovers: store.waitingRows,
    newest: keysAt(0),
    oldest: keysAt(Math.max(1, store.compactedRevision)),
    leases: Array.from(lessor.all(), ({ id }) => `${id}: ${lessor.listKeys(id)}`),
  });
}

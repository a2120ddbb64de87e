// The use of a quota equals that in the history, and no write takes it beyond a limit.
import type { MemberId } from "../../base/brand.ts";
import type { Applier } from "../../state/apply/applier.ts";
import type { PrefixQuota } from "../../state/mvcc/prefixQuotas.ts";
import type { History } from "./history.ts";
import { countsByKey } from "./usage.ts";
import { check } from "./violation.ts";

const name = "quotas";

/** @returns whether there was a counted quota to check. */
export function checkQuotaUse(id: MemberId, { store }: Applier, history: History): boolean {
  const counted = store.quotas.all.filter(({ isCounted }) => isCounted);
  if (counted.length === 0) return false;

  const counts = countsByKey(
    { revision: store.revision, compacted: store.compactedRevision },
    history,
  );
  for (const { prefix, keys, rows, dataBytes } of counted) {
    const sum = { keys: 0, rows: 0, dataBytes: 0 };
    for (const [key, keyCounts] of counts) {
      if (!key.startsWith(prefix)) continue;
      sum.keys += keyCounts.keys;
      sum.rows += keyCounts.revisions;
      sum.dataBytes += keyCounts.liveBytes + keyCounts.historyBytes;
    }

    const [found, expected] = [{ keys, rows, dataBytes }, sum].map((one) => JSON.stringify(one));
    check(found === expected, name, () => `m${id} has ${found} for ${prefix}, not ${expected}`);
  }
  return true;
}

type Seen = Pick<PrefixQuota, "keys" | "usedBytes" | "countedEpoch"> & { readonly version: number };

export class QuotaLimits {
  readonly #seen = new WeakMap<PrefixQuota, Seen>();

  /** Only a lower limit or a count may leave a prefix above its quota. */
  afterTurn(id: MemberId, { store, config: { version } }: Applier): void {
    for (const quota of store.quotas.all) {
      const { prefix, keys, usedBytes, countedEpoch } = quota;
      const before = this.#seen.get(quota);
      this.#seen.set(quota, { keys, usedBytes, countedEpoch, version });
      if (before?.version !== version || before.countedEpoch !== countedEpoch) continue;

      check(
        keys <= Math.max(before.keys, quota.keysMax) &&
          usedBytes <= Math.max(before.usedBytes, quota.bytesMax),
        name,
        () => `m${id} lets ${prefix} grow to ${keys} keys and ${usedBytes} bytes`,
      );
    }
  }
}

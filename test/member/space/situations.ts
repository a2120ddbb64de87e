// Facts for the tests of the policies, at their real sizes.
import {
  type DiskFacts,
  divideDisk,
  reachesReserve,
} from "../../../src/member/space/spacePolicy.ts";
import { spaceRules } from "../../../src/member/space/spaceRules.ts";
import type { QuotaFacts } from "../../../src/member/space/writePolicy.ts";

export const mib = 1 << 20;
export const minuteMs = 60_000;

/** Sizes in MiB. By default, the file has no free pages, and nothing has changed lately. */
export interface Situation {
  readonly free: number;
  readonly used: number;
  readonly file?: number;
  readonly stores?: number;
  readonly segment?: number;
  readonly freeBefore?: number;
  readonly wasAtReserve?: boolean;
}

export function buildDisk(situation: Situation): DiskFacts {
  const { free, used, file = used, stores = 1, segment = 16, freeBefore = free } = situation;
  const sharing = { stores, segmentBytes: segment * mib };
  const disk = {
    ...sharing,
    ...divideDisk(spaceRules, (file + free) * mib, sharing),
    free: { storeBytes: free * mib, logBytes: free * mib },
    isFull: false,
    isAtReserve: situation.wasAtReserve ?? false,
    highestLimitBytes: divideDisk(spaceRules, (file + freeBefore) * mib, sharing).limitBytes,
    leastUsedBytes: used * mib,
  };
  return { ...disk, isAtReserve: reachesReserve(spaceRules, disk, used * mib) };
}

export const buildQuota = (used: number, limit: number, credit = 0): QuotaFacts => ({
  name: "quota",
  bytes: limit * mib,
  usedBytes: used * mib,
  creditBytes: credit * mib,
  isManual: false,
});

/** Every combination of members, segments and stores, without the free space. */
export function* listStores(): Generator<
  Omit<Required<Situation>, "free" | "freeBefore" | "wasAtReserve">
> {
  for (const stores of [1, 3, 5]) {
    for (const segment of [4, 16]) {
      for (const used of [1, 4, 5, 20, 47, 60, 100, 300, 1_000]) {
        for (const file of [used, used + 10, 2 * used + 200, 20 * used]) {
          yield { stores, segment, used, file };
        }
      }
    }
  }
}

/** Every MiB in which a rule for five members has a threshold. */
export const freeSizes: readonly number[] = Array.from({ length: 660 }, (_, free) => free);

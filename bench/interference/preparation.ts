// Writes the keys and leases that the expensive requests need.

import {
  type Footprint,
  leaseFootprint,
  noFootprint,
  plus,
  putFootprint,
  times,
} from "../../src/admin/check/footprint.ts";
import { noLease } from "../../src/base/brand.ts";
import type { Caller } from "../load/caller.ts";
import { grantLease } from "../load/lease.ts";
import { footprintOfPuts } from "../load/manyKeys.ts";
import { callMethod, inParallel, paths } from "../load/requests.ts";
import type { Scope } from "../load/scope.ts";
import { fillKeys } from "../scale/fill.ts";
import { formatLargeKey, type HeavyRequest, type Needs, type State } from "./heavyRequests.ts";

/** One in this many keys has more than one revision. */
const rewrittenShare = 10;

export interface Amounts {
  readonly keys: number;
  /** Writes the keys out of order, so that their rows are scattered in the store. */
  readonly shuffled?: boolean;
  /** The number of keys of one lease, and also of leases without keys. */
  readonly leased: number;
  /** The number of 1 MiB values. */
  readonly large: number;
}

export class Preparation {
  readonly #callers: readonly [Caller, ...Caller[]];
  readonly #amounts: Amounts;
  readonly #scope: Scope;
  readonly #prepared = new Set<Needs>();
  #oldRevision = 0;
  #lease = noLease;

  constructor(callers: readonly [Caller, ...Caller[]], amounts: Amounts, scope: Scope) {
    this.#scope = scope;
    this.#callers = callers;
    this.#amounts = amounts;
  }

  /** Estimates the data that must be written if these requests run in this order. */
  estimateFootprint(requests: readonly HeavyRequest[]): Footprint {
    const { keys, leased, large } = this.#amounts;
    const { prefix } = this.#scope;
    const footprints = {
      keys: footprintOfPuts(keys + keys / rewrittenShare, keys, prefix),
      leasedKeys: footprintOfPuts(leased, leased, prefix),
      largeValues: times(large, putFootprint(formatLargeKey(0, prefix).length, 1 << 20, true)),
      leases: times(leased, leaseFootprint),
    };

    const isMissing = ({ needs }: HeavyRequest, at: number): boolean => {
      const previous = requests.slice(0, at).findLast((one) => one.needs === needs);
      return previous === undefined || previous.consumes === true;
    };
    return requests
      .filter(isMissing)
      .reduce((sum, { needs }) => plus(sum, footprints[needs]), noFootprint);
  }

  /** @returns true when something had to be written. */
  async make(needs: Needs): Promise<boolean> {
    if (this.#prepared.has(needs)) return false;
    this.#prepared.add(needs);

    const { keys, leased, large, shuffled } = this.#amounts;
    const [caller] = this.#callers;
    const { prefix } = this.#scope;
    const fill = (count: number, lease = noLease) =>
      fillKeys(this.#callers, { keys: count, lease, shuffled, prefix });

    if (needs === "keys") {
      await fill(keys);
      this.#oldRevision = await revisionAfterPut(caller, prefix);
      await fill(Math.ceil(keys / rewrittenShare));
    } else if (needs === "leasedKeys") {
      this.#lease = await grantLease(caller, this.#scope);
      await fill(leased, this.#lease);
    } else if (needs === "largeValues") {
      const value = Buffer.alloc(1 << 20, 7);
      for (let i = 0; i < large; i++) {
        await callMethod(caller, paths.put, { key: formatLargeKey(i, prefix), value });
      }
    } else {
      await inParallel(leased, 500, () => grantLease(caller, this.#scope));
    }
    return true;
  }

  /** Records that a request consumed the data, so that `make` writes it again. */
  forget(needs: Needs): void {
    this.#prepared.delete(needs);
  }

  async state(): Promise<State> {
    const revision = await revisionAfterPut(this.#callers[0], this.#scope.prefix);
    return { oldRevision: this.#oldRevision, revision, lease: this.#lease };
  }
}

export async function revisionAfterPut(caller: Caller, prefix: string): Promise<number> {
  const response = await callMethod(caller, paths.put, { key: `${prefix}steady` });
  return response.part("header")?.number("revision") ?? 0;
}

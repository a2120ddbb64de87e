// Writes the keys and leases that the expensive requests need.

import { type LeaseId, noLease } from "../../src/base/brand.ts";
import {
  type Footprint,
  leaseFootprint,
  putFootprint,
  times,
} from "../../src/cli/commands/check/footprint.ts";
import { decodePutResponse } from "../../src/protocol/proto/decodeResponses.ts";
import { encodePutRequest } from "../../src/protocol/proto/encodeRequests.ts";
import type { Caller } from "../load/caller.ts";
import { grantLease } from "../load/lease.ts";
import { footprintOfPuts } from "../load/manyKeys.ts";
import { callOnce, inParallel, paths, putRequest, wellFormed, writer } from "../load/requests.ts";
import type { Scope } from "../load/scope.ts";
import { callAll } from "../scale/callers.ts";
import { fillKeys } from "../scale/fill.ts";
import { largeKeyOf, type Needs, type State } from "./heavyRequests.ts";

/** Of the keys, one in so many has more than one revision. */
const rewrittenShare = 10;

export interface Amounts {
  readonly keys: number;
  /** Writes the keys out of order, so that their rows are scattered in the store. */
  readonly shuffled?: boolean;
  /** Keys of one lease, and leases without keys. */
  readonly leased: number;
  /** Values of 1 MiB. */
  readonly large: number;
}

/** Of the data for a request. */
export function footprintOfNeeds(
  needs: Needs,
  { keys, leased, large }: Amounts,
  prefix: string,
): Footprint {
  return {
    keys: footprintOfPuts(keys + keys / rewrittenShare, keys, prefix),
    leasedKeys: footprintOfPuts(leased, leased, prefix),
    largeValues: times(large, putFootprint(largeKeyOf(0, prefix).length, 1 << 20, true)),
    leases: times(leased, leaseFootprint),
  }[needs];
}

export class Preparation {
  readonly #callers: readonly Caller[];
  readonly #amounts: Amounts;
  readonly #scope: Scope;
  readonly #first: Caller;
  readonly #prepared = new Set<Needs>();
  #oldRevision = 0;
  #lease = noLease;

  constructor(first: Caller, others: readonly Caller[], amounts: Amounts, scope: Scope) {
    this.#scope = scope;
    this.#first = first;
    this.#callers = [first, ...others];
    this.#amounts = amounts;
  }

  /** @returns true when something had to be written. */
  async make(needs: Needs): Promise<boolean> {
    if (this.#prepared.has(needs)) return false;
    this.#prepared.add(needs);
    const { keys, leased } = this.#amounts;
    if (needs === "keys") {
      await this.#fill(keys, noLease);
      this.#oldRevision = await revisionAfterPut(this.#first, this.#scope.prefix);
      await this.#fill(Math.ceil(keys / rewrittenShare), noLease);
    } else if (needs === "leasedKeys") {
      this.#lease = await grantLease(this.#first, this.#scope);
      await this.#fill(leased, this.#lease);
    } else if (needs === "largeValues") {
      const value = Buffer.alloc(1 << 20, 7);
      const messageOf = (i: number) =>
        encodePutRequest(writer, putRequest(largeKeyOf(i, this.#scope.prefix), value));
      await callAll([this.#first], {
        path: paths.put,
        count: this.#amounts.large,
        messageOf,
        openMax: 1,
      });
    } else {
      await inParallel(leased, 500, () => grantLease(this.#first, this.#scope));
    }
    return true;
  }

  /** It is written again when it is needed again. */
  forget(needs: Needs): void {
    this.#prepared.delete(needs);
  }

  async state(): Promise<State> {
    const revision = await revisionAfterPut(this.#first, this.#scope.prefix);
    return { oldRevision: this.#oldRevision, revision, lease: this.#lease };
  }

  async #fill(keys: number, lease: LeaseId): Promise<void> {
    const { shuffled = false } = this.#amounts;
    await fillKeys(this.#callers, {
      puts: keys,
      keys,
      lease,
      shuffled,
      prefix: this.#scope.prefix,
    });
  }
}

export const steadyPut = (prefix: string): Uint8Array =>
  Buffer.from(
    encodePutRequest(writer, putRequest(Buffer.from(`${prefix}steady`), Buffer.alloc(16, 7))),
  );

export async function revisionAfterPut(caller: Caller, prefix: string): Promise<number> {
  return wellFormed(decodePutResponse(await callOnce(caller, paths.put, steadyPut(prefix)))).header
    .revision;
}

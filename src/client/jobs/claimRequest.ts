// The transaction that claims several jobs, although other workers have listed the same ones.
//
// It has a chain of nested transactions for each job that is wanted, which claims the first of its
// candidates that is still free. With three chains, the candidates are dealt out like this:
//
//   0 else 3 else 6      1 else 4 else 7      2 else 5 else 8
//
// Other workers take the first jobs too. However many they have taken, the chains claim the next
// three, so competing workers all succeed with one request each.

import type { KeyStore } from "../concurrency/keyStore.ts";
import type { TxnResult } from "../kv/results.ts";
import { compare, op, type Txn } from "../kv/txn.ts";
import { formatNote, type Place, type Stored } from "./layout.ts";
import { pairOf } from "./requests.ts";

/** The number of chains. Each takes one of a transaction's 128 operations. */
export const claimJobsMax = 32;
/** Each candidate of a chain takes four more. */
const operationsMax = 126;
const operationsPerCandidate = 4;
/** `buildRecovery` takes one operation for each candidate. */
const candidatesMax = 120;
/** A request has each ID six times. This limits its size if another program uses very long IDs. */
const idBytesMax = 32 * 1_024;

export interface ClaimParts {
  readonly client: KeyStore;
  readonly lease: bigint;
  readonly worker: string;
  /** The keys of the reserve that the claim replaces. The request must then have one candidate. */
  readonly borrowed: readonly Uint8Array[];
}

export interface Claimed extends Stored {
  /** The revision that created the claim. */
  readonly revision: number;
}

export class ClaimRequest {
  readonly #parts: ClaimParts;
  readonly #candidates: Place[] = [];
  readonly #chainCount: number;
  /** The value of a new job's claim. */
  readonly #note: string;

  /** @param count the number of jobs to claim, up to `claimJobsMax`. */
  constructor(parts: ClaimParts, places: readonly Place[], count: number) {
    const depthMax = Math.floor((operationsMax - count) / operationsPerCandidate);
    let idBytes = 0;
    for (const place of places.slice(0, Math.min(count * depthMax, candidatesMax))) {
      this.#candidates.push(place);
      idBytes += place.id.length;
      if (idBytes > idBytesMax) break;
    }

    this.#parts = parts;
    this.#note = formatNote({ worker: parts.worker });
    this.#chainCount = Math.min(count, this.#candidates.length);
  }

  build(): Txn {
    const txn = this.#parts.client.txn();
    for (let chain = 0; chain < this.#chainCount; chain++) {
      txn.then(op.txn(this.#buildChain(chain)));
    }
    return txn;
  }

  /** @returns the claimed jobs in their order, and the number of candidates that others had taken. */
  parse({ header, results }: TxnResult): {
    readonly claimed: Claimed[];
    readonly takenCount: number;
  } {
    const claimed: (Claimed | undefined)[] = [];
    let takenCount = 0;

    for (let chain = 0; chain < this.#chainCount; chain++) {
      let index = chain;
      let result = results[chain];
      while (result?.kind === "txn" && !result.succeeded) {
        result = result.results[0];
        index += this.#chainCount;
        takenCount++;
      }
      if (result?.kind === "txn") claimed[index] = this.#toClaimed(index, result, header.revision);
    }
    return { claimed: claimed.filter((stored) => stored !== undefined), takenCount };
  }

  /** Reads what the request has claimed, after its response was lost. */
  buildRecovery(): Txn {
    const { client, lease } = this.#parts;
    const txn = client.txn();
    for (const { claim, value, counter } of this.#candidates) {
      const read = client.txn().if(compare(claim).lease("=", lease));
      read.then(op.get(claim), op.get(value), op.get(counter));
      txn.then(op.txn(read));
    }
    return txn;
  }

  parseRecovery({ results }: TxnResult): Claimed[] {
    return results.flatMap((result, index) => {
      if (result.kind !== "txn") return [];
      const claim = pairOf(result.results[0]);
      return claim ? [this.#toClaimed(index, result, claim.createRevision)] : [];
    });
  }

  #buildChain(index: number): Txn {
    const { client, lease, worker, borrowed } = this.#parts;
    const { isNew, dueMs, claim, value, counter } = this.#candidates[index] as Place;
    const note = isNew ? this.#note : formatNote({ worker, dueMs });
    const txn = client.txn();

    txn.if(compare(claim).version("=", 0), compare(isNew ? value : counter).version(">", 0));
    txn.then(
      ...borrowed.map((key) => op.delete(key)),
      op.put(claim, note, { lease }),
      op.put(counter, "", { ignoreValue: !isNew }),
      op.get(value),
      op.get(counter),
    );

    const next = index + this.#chainCount;
    if (next < this.#candidates.length) txn.else(op.txn(this.#buildChain(next)));
    return txn;
  }

  #toClaimed(index: number, { results }: Pick<TxnResult, "results">, revision: number): Claimed {
    const place = this.#candidates[index] as Place;
    return { place, revision, value: pairOf(results.at(-2)), counter: pairOf(results.at(-1)) };
  }
}

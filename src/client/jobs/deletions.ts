// Deletes the keys of one lease, such as claims that have ended, with few requests.
//
// The deletions of one turn share a request. While a worker prepares a claim, they wait for that
// transaction, which saves a write between two jobs of a handler.

import { toLatin1 } from "../../base/bytes.ts";
import type { RequestOp } from "../../protocol/proto/kv.ts";
import type { KeyStore } from "../concurrency/keyStore.ts";
import type { Lease } from "../concurrency/lease.ts";
import { afterTurn } from "../platform.ts";
import { commitWithRetries } from "./requests.ts";

/** Beside the chains of a claim, this is within a transaction's 128 operations. */
const batchDeletionsMax = 64;

interface Batch extends PromiseWithResolvers<void> {
  readonly operations: RequestOp[];
  /** Their keys, as Latin-1. */
  readonly keys: Set<string>;
}

/** The deletions that another transaction carries. */
export interface CarriedDeletions {
  readonly operations: readonly RequestOp[];
  /** A transaction must not also put such a key. */
  includes(key: Uint8Array): boolean;
  onEnded(isApplied: boolean): void;
}

export class Deletions {
  /** Whether the cluster has refused a deletion, so that only a revocation can remove its key. */
  hasFailed = false;

  readonly #client: KeyStore;
  readonly #lease: Lease;
  readonly #sending = new Set<Promise<void>>();
  #unsent: Batch | undefined;
  #isPaused = false;

  constructor(client: KeyStore, lease: Lease) {
    this.#client = client;
    this.#lease = lease;
  }

  /**
   * It tries until the lease is lost.
   * @param operation deletes the key. It may be applied twice.
   */
  add(key: Uint8Array, operation: RequestOp): Promise<void> {
    if (this.#unsent?.operations.length === batchDeletionsMax) this.#flush();
    if (this.#unsent === undefined) {
      this.#unsent = { operations: [], keys: new Set(), ...Promise.withResolvers<void>() };
      afterTurn(() => {
        if (!this.#isPaused) this.#flush();
      });
    }

    this.#unsent.operations.push(operation);
    this.#unsent.keys.add(toLatin1(key));
    return this.#unsent.promise;
  }

  /** Keeps the deletions for `carry`, until `resume` is called. */
  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#flush();
  }

  /** Hands over the deletions that have not been sent, and resumes. */
  carry(): CarriedDeletions {
    const batch = this.#unsent;
    this.#unsent = undefined;
    this.#isPaused = false;

    return {
      operations: batch?.operations ?? [],
      includes: (key) => batch?.keys.has(toLatin1(key)) ?? false,
      onEnded: (isApplied) => {
        if (isApplied) batch?.resolve();
        else if (batch !== undefined) this.#send(batch);
      },
    };
  }

  /** Waits for the deletions that have been sent. */
  async settle(): Promise<void> {
    await Promise.all(this.#sending);
  }

  #flush(): void {
    if (this.#unsent !== undefined) this.#send(this.#unsent);
    this.#unsent = undefined;
  }

  #send({ operations, resolve, reject }: Batch): void {
    const { lost } = this.#lease;
    const onError = (error: unknown): void => {
      this.hasFailed ||= !lost.aborted;
      if (lost.aborted) resolve();
      else reject(error);
    };

    const sent = commitWithRetries(this.#client.txn().then(...operations), lost)
      .then(() => resolve(), onError)
      .finally(() => this.#sending.delete(sent));
    this.#sending.add(sent);
  }
}

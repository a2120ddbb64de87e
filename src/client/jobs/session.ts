// The lease that the claims of a worker share.
//
// A claim that has ended is deleted together with the others of the same turn. A session is retired
// when its worker stops, or when a request may have left a key that nobody knows. It then gets no
// new claims, and its last one ends by the revocation of the lease.

import type { RequestOp } from "../../protocol/proto/kv.ts";
import type { KeyStore } from "../concurrency/keyStore.ts";
import type { Lease } from "../concurrency/lease.ts";
import { afterTurn } from "../platform.ts";
import { commitWithRetries } from "./requests.ts";

/** A transaction has at most 128 operations. */
const batchDeletionsMax = 64;

interface Batch {
  readonly deletions: RequestOp[];
  readonly sent: Promise<void>;
}

export class Session {
  readonly lease: Lease;
  readonly #client: KeyStore;
  readonly #sending = new Set<Promise<void>>();
  /** The batch that can still be extended. */
  #batch: Batch | undefined;
  #claimCount = 0;
  #isRetired = false;
  /** The worker retires the session for this reason, because it may be claiming with it now. */
  #hasFailedDeletion = false;
  #revoked: Promise<void> | undefined;

  constructor(client: KeyStore, lease: Lease) {
    this.#client = client;
    this.lease = lease;
  }

  get isUsable(): boolean {
    return !this.#isRetired && !this.#hasFailedDeletion && !this.lease.lost.aborted;
  }

  onClaimed(): void {
    this.#claimCount++;
  }

  /**
   * Ends a claim. It tries until the lease is lost.
   * @param isLeased whether the key certainly has the lease, so that a revocation deletes it.
   */
  async release(deletion: RequestOp, { isLeased }: { isLeased: boolean }): Promise<void> {
    this.#claimCount--;
    try {
      if (!(isLeased && this.#isUnused)) await this.remove(deletion);
    } finally {
      await this.#revokeIfUnused();
    }
  }

  /** Deletes a key of this lease. It tries until the lease is lost. */
  remove(deletion: RequestOp): Promise<void> {
    if (this.#batch === undefined || this.#batch.deletions.length === batchDeletionsMax) {
      const deletions: RequestOp[] = [];
      const sent = this.#send(deletions).finally(() => this.#sending.delete(sent));
      this.#sending.add(sent);
      this.#batch = { deletions, sent };
    }

    this.#batch.deletions.push(deletion);
    return this.#batch.sent;
  }

  /** Waits for the deletions that have begun. */
  async settle(): Promise<void> {
    await Promise.allSettled(this.#sending);
  }

  /** Waits for the revocation only if there are no claims. */
  retire(): Promise<void> {
    this.#isRetired = true;
    return this.#revokeIfUnused();
  }

  get #isUnused(): boolean {
    return this.#isRetired && this.#claimCount === 0;
  }

  async #revokeIfUnused(): Promise<void> {
    if (!this.#isUnused || this.lease.lost.aborted) return;
    this.#revoked ??= this.lease.discard();
    await this.#revoked;
  }

  async #send(deletions: RequestOp[]): Promise<void> {
    await new Promise<void>(afterTurn);
    if (this.#batch?.deletions === deletions) this.#batch = undefined;

    try {
      await commitWithRetries(this.#client.txn().then(...deletions), this.lease.lost);
    } catch (error) {
      if (this.lease.lost.aborted) return;
      this.#hasFailedDeletion = true;
      throw error;
    }
  }
}

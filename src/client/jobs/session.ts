// The lease that the claims of a worker share.
//
// A session is retired when its worker stops, or when a request may have left a key that nobody
// knows. It then gets no new claims, and its last one ends by the revocation of the lease.

import type { RequestOp } from "../../protocol/proto/kv.ts";
import type { KeyStore } from "../concurrency/keyStore.ts";
import type { Lease } from "../concurrency/lease.ts";
import { Deletions } from "./deletions.ts";

export class Session {
  readonly lease: Lease;
  readonly deletions: Deletions;
  #claimCount = 0;
  #isRetired = false;
  #revoked: Promise<void> | undefined;

  constructor(client: KeyStore, lease: Lease) {
    this.lease = lease;
    this.deletions = new Deletions(client, lease);
  }

  get isUsable(): boolean {
    return !this.#isRetired && !this.deletions.hasFailed && !this.lease.lost.aborted;
  }

  onClaimed(): void {
    this.#claimCount++;
  }

  /**
   * Ends a claim. It tries until the lease is lost.
   * @param isLeased whether the key certainly has the lease, so that a revocation deletes it.
   */
  async release(key: Uint8Array, deletion: RequestOp, isLeased: boolean): Promise<void> {
    this.#claimCount--;
    try {
      if (!(isLeased && this.#isUnused)) await this.deletions.add(key, deletion);
    } finally {
      await this.#revokeIfUnused();
    }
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
}

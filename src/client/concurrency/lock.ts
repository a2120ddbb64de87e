// A lock in the cluster. Its holder has a lease, and loses the lock if it loses the lease.
import { placeKey } from "../../base/queueKeys.ts";
import type { Compare } from "../../protocol/proto/kv.ts";
import { pause, untilAnswered } from "../connection/retry.ts";
import { type Bytes, toBytes } from "../requests.ts";
import { compare } from "../txn.ts";
import type { KeyStore } from "./keyStore.ts";
import type { Lease } from "./lease.ts";
import {
  anyOf,
  awaitFirst,
  enterQueue,
  isFirst,
  isLeaseGone,
  type Place,
  reasonOf,
} from "./queue.ts";

export interface HoldOptions {
  /** Seconds until others can acquire the lock if the holder fails. Default 10. */
  readonly ttl?: number;
  /** An existing lease to use instead of a new one. It is not revoked with the lock. */
  readonly lease?: Lease;
  /** Aborting it ends the wait. */
  readonly signal?: AbortSignal;
}

const leaveMsMax = 2_000;
/** Seconds. */
export const ttlDefault = 10;

export class Lock implements AsyncDisposable {
  readonly key: Uint8Array;
  /**
   * Increases from holder to holder. A program can store it with its data, and refuse writes with a
   * lower one from earlier holders.
   */
  readonly revision: number;
  readonly lease: Lease;
  readonly #client: KeyStore;
  readonly #ownsLease: boolean;

  /** @internal */
  constructor(client: KeyStore, place: Place, { lease, owns }: { lease: Lease; owns: boolean }) {
    this.#client = client;
    this.key = place.key;
    this.revision = place.revision;
    this.lease = lease;
    this.#ownsLease = owns;
  }

  /** Aborted if the lease could not be kept alive. Another client may have the lock then. */
  get lost(): AbortSignal {
    return this.lease.lost;
  }

  /** A condition for transactions that only the holder may commit: `txn().if(lock.held)`. */
  get held(): Compare {
    return compare(this.key).createRevision("=", this.revision);
  }

  /** Releases the lock. The next client in the queue acquires it. */
  async unlock(): Promise<void> {
    await leave(this.#client, this.key, { lease: this.lease, owns: this.#ownsLease });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.unlock();
  }
}

/** Waits in the queue until this client has the lock. */
export function acquireLock(client: KeyStore, name: Bytes, options: HoldOptions): Promise<Lock> {
  return holdPlace(client, name, options, async (held, signal) => {
    const place = await enterQueue(client, { name, lease: held.lease, value: "" }, signal);
    await awaitFirst(client, name, { place, signal });
    return new Lock(client, place, held);
  });
}

/** @returns undefined if another client has the lock or waits for it. */
export async function acquireAtOnce(
  client: KeyStore,
  name: Bytes,
  options: HoldOptions,
): Promise<Lock | undefined> {
  const busy = new BusyError();
  try {
    return await holdPlace(client, name, options, async (held, signal) => {
      const place = await enterQueue(client, { name, lease: held.lease, value: "" }, signal);
      if (!(await isFirst(client, name, { place, signal }))) throw busy;
      return new Lock(client, place, held);
    });
  } catch (error) {
    if (error === busy) return undefined;
    throw error;
  }
}

/** Thrown to leave the queue if the lock is not free. */
class BusyError extends Error {}

/** The lease of a key in the queue, and whether it is revoked with the key. */
export interface Held {
  readonly lease: Lease;
  readonly owns: boolean;
}

/**
 * Calls `stand`, which enters the queue and waits in it. If the lease expires during the wait, the
 * client enters again at the end of the queue with a new lease. A lease from the caller cannot be
 * replaced.
 */
export async function holdPlace<T>(
  client: KeyStore,
  name: Bytes,
  { ttl = ttlDefault, lease: given, signal }: HoldOptions,
  stand: (held: Held, signal: AbortSignal) => Promise<T>,
): Promise<T> {
  for (;;) {
    const lease = given ?? (await client.lease({ ttl, ...(signal && { signal }) }));
    const held = { lease, owns: given === undefined };
    const ended = anyOf([signal, lease.lost]);
    try {
      return await stand(held, ended.signal);
    } catch (error) {
      const why = reasonOf(error, lease);
      await leaveQuietly(client, placeKey(toBytes(name), lease.id), held);
      if (!held.owns || signal?.aborted || !isLeaseGone(why)) throw why;
    } finally {
      ended.dispose();
    }
  }
}

/** Deletes the key. Revokes the lease instead if it was created for this key. */
export async function leave(
  client: KeyStore,
  key: Uint8Array,
  { lease, owns }: Held,
): Promise<void> {
  if (lease.lost.aborted) return;
  if (owns) await lease.revoke();
  else await untilAnswered(() => client.delete(key), undefined);
}

/**
 * Leaves the queue after a failure, and waits only a limited time for that. If the key cannot be
 * deleted, it expires with the lease.
 */
export async function leaveQuietly(client: KeyStore, key: Uint8Array, held: Held): Promise<void> {
  const done = new AbortController();
  leave(client, key, held)
    .catch(() => held.owns && held.lease.letGo())
    .finally(() => done.abort());
  await pause(leaveMsMax, done.signal);
}

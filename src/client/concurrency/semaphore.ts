// A semaphore in the cluster. Each call has a key under its name, whose value is the limit, and the
// calls with the oldest keys are the holders.
//
// Only the first waiter watches the holders. Every other one watches the key before its own, which
// a call writes again when it is admitted. A release therefore wakes one waiter, and its admission
// the next one.
import { equalBytes, joinBytes, utf8Bytes } from "../../base/bytes.ts";
import { errLeaseNotFound, StatusCode } from "../../base/errors.ts";
import { queueKey, queuePrefix } from "../../base/queueKeys.ts";
import { refused } from "../callError.ts";
import { retryTransient } from "../connection/retry.ts";
import { requireFunction } from "../helpers/backgroundTask.ts";
import { type Bytes, quoteKey, type RangeOptions, toOwnBytes } from "../kv/requests.ts";
import type { KeyValue, RangeResult } from "../kv/results.ts";
import { describe } from "../numbers.ts";
import { rejectUnknownOptions } from "../unknownOptions.ts";
import type { KeyStore } from "./keyStore.ts";
import type { Lease } from "./lease.ts";
import {
  busy,
  Lock,
  type LockOptions,
  lockOptions,
  type QueueCall,
  runWhileHeld,
  tryWithQueueEntry,
  withQueueEntry,
} from "./lock.ts";
import { takeOwnership } from "./ownership.ts";
import { type QueueEntry, type QueueWait, untilEvent } from "./queue.ts";
import type { QueueKey } from "./queueKey.ts";

/** The state of a call's key at one revision. */
interface Place {
  readonly readRevision: number;
  readonly modRevision: number;
  /** The older keys, newest first. It has at most one more than the limit. */
  readonly ahead: readonly KeyValue[];
  /** Whether there are other keys than these. */
  readonly hasMore: boolean;
}

/**
 * Admits a limited number of holders, in the order of their calls. Each holder has a `Lock`. Every
 * call counts as a holder, even if several share a `lease`. A call fails with FAILED_PRECONDITION
 * if a holder or waiter has another limit.
 */
export class Semaphore {
  readonly #client: KeyStore;
  readonly #name: Uint8Array;
  readonly #limit: number;

  /** @internal */
  constructor(client: KeyStore, name: Bytes, limit: number) {
    if (!Number.isSafeInteger(limit) || limit < 1) {
      throw new RangeError(`limit must be a positive integer; received ${describe(limit)}`);
    }
    this.#client = client;
    this.#name = toOwnBytes(name, "name");
    this.#limit = limit;
  }

  /**
   * Waits until this call is admitted, as `client.lock` does.
   * @example
   * await using permit = await semaphore.acquire();
   */
  async acquire(options: LockOptions = {}): Promise<Lock> {
    rejectUnknownOptions("semaphore.acquire", options, lockOptions);
    return await this.#acquire(this.#describeCall("acquire"), options);
  }

  /**
   * Does not wait for a holder, as `client.tryLock` does. The default timeout is five seconds.
   * @returns undefined if the limit is reached.
   */
  async tryAcquire(options: LockOptions = {}): Promise<Lock | undefined> {
    rejectUnknownOptions("semaphore.tryAcquire", options, lockOptions);
    const call = this.#describeCall("tryAcquire");

    return await tryWithQueueEntry(this.#client, call, options, async (key, { signal }) => {
      if ((await this.#countCalls(signal)) >= this.#limit) throw busy;

      const entry = await key.enter(`${this.#limit}`, signal);
      const place = await this.#readPlace(entry, signal);
      if (place.ahead.length >= this.#limit) throw busy;
      return await this.#admit(key, entry, place, signal);
    });
  }

  /**
   * Waits until this call is admitted, calls `run` and releases, as `client.withLock` does.
   * @returns the result of `run`.
   * @throws the reason of `lock.lost` if the place was lost before `run` finished.
   */
  async run<T>(run: (lock: Lock) => T | Promise<T>, options: LockOptions = {}): Promise<T> {
    rejectUnknownOptions("semaphore.run", options, lockOptions);
    requireFunction("run", run);
    const call = this.#describeCall("run");
    return await runWhileHeld(await this.#acquire(call, options), call, run);
  }

  #describeCall(name: string): QueueCall {
    // Calls that share a lease, even in different processes, must have different keys.
    const createKey = ({ id }: Lease): Uint8Array => {
      const suffix = Math.floor(Math.random() * Number.MAX_SAFE_INTEGER).toString(16);
      return joinBytes([queueKey(this.#name, id), utf8Bytes(`-${suffix}`)]);
    };
    return { name, keys: this.#name, createKey };
  }

  #acquire(call: QueueCall, options: LockOptions): Promise<Lock> {
    return withQueueEntry(this.#client, call, options, async (key, wait) => {
      // The key of a call with a wrong limit would make the later calls fail too.
      await this.#countCalls(wait.signal);

      const entry = await key.enter(`${this.#limit}`, wait.signal);
      const place = await this.#awaitAdmission({ entry, ...wait });
      return await this.#admit(key, entry, place, wait.signal);
    });
  }

  async #awaitAdmission({ entry, signal, onBlocked }: QueueWait): Promise<Place> {
    for (;;) {
      const place = await this.#readPlace(entry, signal);
      const { ahead } = place;
      const [previous] = ahead;
      if (previous === undefined || ahead.length < this.#limit) return place;

      onBlocked?.(previous.key);
      const from = place.readRevision + 1;
      if (ahead.length > this.#limit) {
        await untilEvent(this.#client.watch(previous.key, { from, signal }), () => true);
        continue;
      }

      const prefix = queuePrefix(this.#name);
      const deletions = this.#client.watch({ prefix }, { from, filters: ["noPut"], signal });
      await untilEvent(deletions, ({ pair }) => ahead.some(({ key }) => equalBytes(key, pair.key)));
    }
  }

  /** A call that arrives after the read of `place` finds too few keys ahead to watch this one. */
  async #admit(key: QueueKey, entry: QueueEntry, place: Place, signal: AbortSignal): Promise<Lock> {
    if (!place.hasMore) {
      return new Lock(await takeOwnership(this.#client, key, { entry, first: place, signal }));
    }

    const written = await key.claimAgain({ ...entry, modRevision: place.modRevision }, signal);
    const first = { readRevision: written.modRevision, modRevision: written.modRevision };
    return new Lock(await takeOwnership(this.#client, key, { entry: written, first, signal }));
  }

  /** Counts the holders and waiters, and checks the limit of one. */
  async #countCalls(signal: AbortSignal): Promise<number> {
    return (await this.#read({ limit: 1 }, signal)).count;
  }

  /** @throws {EtcdError} if the key no longer exists. */
  async #readPlace(entry: QueueEntry, signal: AbortSignal): Promise<Place> {
    const options: RangeOptions = {
      maxCreateRevision: entry.revision,
      sortBy: "create",
      order: "descend",
      limit: Math.min(this.#limit + 2, Number.MAX_SAFE_INTEGER),
    };
    const { header, pairs, count } = await this.#read(options, signal);
    const [own, ...ahead] = pairs;
    if (own?.createRevision !== entry.revision) throw errLeaseNotFound;

    const hasMore = count > pairs.length;
    return { readRevision: header.revision, modRevision: own.modRevision, ahead, hasMore };
  }

  /** @throws {CallError} if a key that it reads has another limit. */
  async #read(options: RangeOptions, signal: AbortSignal): Promise<RangeResult> {
    const range = { prefix: queuePrefix(this.#name) };
    const read = (): Promise<RangeResult> => this.#client.getAll(range, { ...options, signal });
    const result = await retryTransient(read, signal);

    const other = result.pairs.find((pair) => pair.text() !== `${this.#limit}`);
    if (other === undefined) return result;

    const found = /^\d+$/.test(other.text()) ? `the limit ${other.text()}` : "no limit";
    throw refused(
      StatusCode.failedPrecondition,
      `all keys of a semaphore must have the same limit; received ${this.#limit}, ` +
        `but key ${quoteKey(other.key)} has ${found}`,
    );
  }
}

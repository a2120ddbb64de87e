// A semaphore in the cluster. Each call has a key under its name, whose value is the limit, and the
// calls with the oldest keys are the holders.
//
// The waiters at the front count the deletions of the keys ahead, so places that become free together
// are filled together. Every other waiter watches one earlier waiter's key, which a call writes again
// when it is admitted. The keys of a nested name, such as "up/eu" below "up", do not count.
import { joinBytes, toLatin1, utf8Bytes } from "../../base/bytes.ts";
import { errLeaseNotFound, StatusCode } from "../../base/errors.ts";
import { countsForSemaphore, queuePrefix, semaphoreKey } from "../../base/queueKeys.ts";
import { refused } from "../callError.ts";
import { retryTransient } from "../connection/retry.ts";
import { requireFunction } from "../helpers/backgroundTask.ts";
import type { KeyTurns } from "../keyTurns.ts";
import { type Bytes, quoteKey, type RangeOptions, toOwnBytes } from "../kv/requests.ts";
import type { KeyValue } from "../kv/results.ts";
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

/** Each waiter at the front receives an event for each release, so their number is limited. */
const frontCountMax = 128;
/**
 * So many waiters of one client, or the limit if that is more, have a lease and a key. The requests
 * of thousands would delay each other, so the others wait in the client.
 */
const enteredCountMin = 32;
const readGrowthFactor = 8;

interface CallsRead {
  readonly calls: readonly KeyValue[];
  readonly revision: number;
  /** Whether the prefix has keys that were not read. */
  readonly hasMore: boolean;
}

/** The state of a call's key at one revision. */
interface Place {
  readonly readRevision: number;
  readonly modRevision: number;
  /** The older keys, newest first. For a waiter behind the front, the oldest may be missing. */
  readonly ahead: readonly KeyValue[];
  /** Whether there are other keys than these. */
  readonly hasMore: boolean;
}

/**
 * Admits a limited number of holders, in the order in which their calls enter its queue. A client
 * has at most `limit` waiting calls there, or 32 if that is more. Its further calls enter in their
 * order as those leave. Each holder has a `Lock`. Every call counts as a holder, even if several
 * share a `lease`. A call fails with FAILED_PRECONDITION if a holder or waiter has another limit.
 */
export class Semaphore {
  readonly #client: KeyStore;
  readonly #turns: KeyTurns;
  readonly #name: Uint8Array;
  readonly #prefix: Uint8Array;
  readonly #limit: number;
  readonly #frontCount: number;

  /** @internal */
  constructor(client: KeyStore, turns: KeyTurns, name: Bytes, limit: number) {
    if (!Number.isSafeInteger(limit) || limit < 1) {
      throw new RangeError(`limit must be a positive integer; received ${describe(limit)}`);
    }
    this.#client = client;
    this.#turns = turns;
    this.#name = toOwnBytes(name, "name");
    this.#prefix = queuePrefix(this.#name);
    this.#limit = limit;
    this.#frontCount = Math.min(limit, frontCountMax);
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
      const { calls } = await this.#readCalls(this.#limit, signal);
      if (calls.length >= this.#limit) throw busy;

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
    const createKey = ({ id }: Lease): Uint8Array =>
      semaphoreKey(this.#name, id, Math.floor(Math.random() * Number.MAX_SAFE_INTEGER));
    return { name, keys: this.#name, createKey };
  }

  async #acquire(call: QueueCall, options: LockOptions): Promise<Lock> {
    // A call with another limit must fail instead of waiting behind these.
    const turnKey = this.#client.fullKey(joinBytes([this.#prefix, utf8Bytes(`${this.#limit}`)]));
    const turn = this.#turns.take(turnKey, Math.max(this.#limit, enteredCountMin));

    try {
      return await withQueueEntry(
        this.#client,
        { ...call, turn: turn.started },
        options,
        (key, wait) => this.#enter(key, wait),
      );
    } finally {
      turn.end();
    }
  }

  async #enter(key: QueueKey, wait: Omit<QueueWait, "entry">): Promise<Lock> {
    // The key of a call with a wrong limit would make the later calls fail too.
    await this.#readCalls(1, wait.signal);

    const entry = await key.enter(`${this.#limit}`, wait.signal);
    const place = await this.#awaitAdmission({ entry, ...wait });
    return await this.#admit(key, entry, place, wait.signal);
  }

  async #awaitAdmission({ entry, signal, onBlocked }: QueueWait): Promise<Place> {
    for (;;) {
      const place = await this.#readPlace(entry, signal);
      const { ahead } = place;
      const [previous] = ahead;
      if (previous === undefined || ahead.length < this.#limit) return place;

      onBlocked?.(previous.key);
      const from = place.readRevision + 1;
      if (ahead.length >= this.#limit + this.#frontCount) {
        // That call is still waiting, and its admission brings this one to the front.
        const { key } = ahead[this.#frontCount - 1] ?? previous;
        await untilEvent(this.#client.watch(key, { from, signal }), () => true);
        continue;
      }

      const range = { prefix: this.#prefix };
      const deletions = this.#client.watch(range, { from, filters: ["noPut"], signal });
      const remaining = new Set(ahead.map(({ key }) => toLatin1(key)));
      await untilEvent(deletions, ({ pair }) => {
        remaining.delete(toLatin1(pair.key));
        return remaining.size < this.#limit;
      });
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

  /** @throws {EtcdError} if the key no longer exists. */
  async #readPlace(entry: QueueEntry, signal: AbortSignal): Promise<Place> {
    const options: RangeOptions = {
      maxCreateRevision: entry.revision,
      sortBy: "create",
      order: "descend",
    };
    const wantedCount = this.#limit + this.#frontCount + 1;
    const { calls, revision, hasMore } = await this.#readCalls(wantedCount, signal, options);
    const [own, ...ahead] = calls;
    if (own?.createRevision !== entry.revision) throw errLeaseNotFound;

    return { readRevision: revision, modRevision: own.modRevision, ahead, hasMore };
  }

  /**
   * Reads the keys of so many calls, or of all if there are fewer.
   * @throws {CallError} if one of them has another limit.
   */
  async #readCalls(
    wantedCount: number,
    signal: AbortSignal,
    options: RangeOptions = {},
  ): Promise<CallsRead> {
    const prefix = this.#prefix;

    // No range excludes the keys of nested names, so each further read is larger.
    for (let size = wantedCount; ; size *= readGrowthFactor) {
      const limit = Math.min(size, Number.MAX_SAFE_INTEGER);
      const read = () => this.#client.getAll({ prefix }, { ...options, limit, signal });
      const { header, pairs, count, more } = await retryTransient(read, signal);
      const calls = pairs.filter(({ key }) => countsForSemaphore(this.#name, key));
      this.#checkLimit(calls);

      if (calls.length >= wantedCount || !more) {
        return { calls, revision: header.revision, hasMore: count > pairs.length };
      }
    }
  }

  #checkLimit(calls: readonly KeyValue[]): void {
    const other = calls.find((pair) => pair.text() !== `${this.#limit}`);
    if (other === undefined) return;

    const found = /^\d+$/.test(other.text()) ? `the limit ${other.text()}` : "no limit";
    throw refused(
      StatusCode.failedPrecondition,
      `all keys of a semaphore must have the same limit; received ${this.#limit}, ` +
        `but key ${quoteKey(other.key)} has ${found}`,
    );
  }
}

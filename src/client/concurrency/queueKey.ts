// Writes and deletes the key that a lease has in the queue of a lock or an election.
//
// All calls with the same lease and name use the same key, so the deletion of one call could remove
// the key of another. These rules prevent that, however late a request arrives:
//
// 1. A call that finds the key writes it again, which changes its modification revision.
// 2. A deletion has a condition on that revision, so that a later call invalidates it. If the key
//    was overwritten, the condition is instead that another key is ahead, so that nobody holds the
//    lock.
// 3. A call that fails deletes only a key that this process created and no longer uses.
// 4. A call whose key was written while it waited writes it again once it is the first.
//
// The members recognize these transactions by their form; see api/locks/claim.ts.
import { unreachable } from "../../base/assert.ts";
import { equalBytes, toLatin1 } from "../../base/bytes.ts";
import { errLeaseNotFound } from "../../base/errors.ts";
import { callTagMin, exactAttemptsMax, queueKey, queuePrefix } from "../../base/queueKeys.ts";
import type { Compare } from "../../protocol/proto/kv.ts";
import { CallError } from "../callError.ts";
import { retryTransient, within } from "../connection/retry.ts";
import type { Bytes } from "../kv/requests.ts";
import type { KeyValue } from "../kv/results.ts";
import { compare, op } from "../kv/txn.ts";
import type { KeyStore } from "./keyStore.ts";
import type { Lease } from "./lease.ts";
import { type QueueEntry, readPredecessor } from "./queue.ts";

/** The lease of a key in the queue. */
interface QueueLease {
  readonly lease: Lease;
  /** Whether the lease was created for this key, and is revoked with it. */
  readonly owns: boolean;
}

/** What the calls that use one key know about each other. */
interface KeyUsage {
  /** The number of waiting calls and holders. */
  users: number;
  /** The number of deletions in progress. */
  deletions: number;
  /** The number of calls so far. A change shows that a later call has started. */
  calls: number;
  /** While the key has this modification revision, no other process holds it. */
  ownRevision: number;
  /** Whether a request that creates the key had an unknown outcome. */
  mayHaveCreated: boolean;
}

interface WriteResult {
  readonly isWritten: boolean;
  /** The key after the request; undefined if it does not exist. */
  readonly entry: QueueEntry | undefined;
  /** Whether nothing was written because another key is the first. */
  readonly isBlocked?: boolean;
}

const firstKey = { sortBy: "create", order: "ascend", limit: 1, keysOnly: true } as const;

/** The usage of each key, by lease and then by the key with its namespace. */
const usages = new WeakMap<Lease, Map<string, KeyUsage>>();

/** One call's use of the key. It lasts until `close`. */
export class QueueKey implements QueueLease {
  readonly name: Uint8Array;
  readonly key: Uint8Array;
  readonly lease: Lease;
  readonly owns: boolean;
  /** Whether another call may have written the key. The cleanup of that call may then delete it. */
  isShared = false;
  hasWaited = false;

  readonly #client: KeyStore;
  readonly #id: string;
  readonly #usages: Map<string, KeyUsage>;
  #lastWrite: Promise<unknown> | undefined;
  #isClosed = false;
  /** Whether the key is written only if no other one is ahead of it. */
  #mustBeFirst = false;

  constructor(
    client: KeyStore,
    name: Uint8Array,
    { lease, owns }: QueueLease,
    key = queueKey(name, lease.id),
  ) {
    this.key = key;
    this.lease = lease;
    this.owns = owns;
    this.#client = client;
    this.name = name;

    this.#id = toLatin1(client.fullKey(this.key));
    this.#usages = usages.get(lease) ?? new Map();
    usages.set(lease, this.#usages);
    this.#usage.users++;
    this.#usage.calls++;
  }

  /** Enters the queue. If the lease already has a key there, that keeps its place. */
  async enter(value: Bytes, signal: AbortSignal): Promise<QueueEntry> {
    return (await this.#enter(value, signal)) ?? unreachable("only enterIfFirst is blocked");
  }

  /**
   * Enters the queue only if it is empty, or if the lease's key is the first. The keys of calls that
   * are about to fail would otherwise make all later calls fail too.
   */
  enterIfFirst(signal: AbortSignal): Promise<QueueEntry | undefined> {
    this.#mustBeFirst = true;
    return this.#enter("", signal);
  }

  async #enter(value: Bytes, signal: AbortSignal): Promise<QueueEntry | undefined> {
    let current: QueueEntry | undefined;
    for (let attempts = 0; ; attempts++) {
      const { isWritten, entry, isBlocked } = await this.#attempt(value, current, attempts, signal);
      if (isBlocked) return undefined;
      current = entry;
      if (entry === undefined) continue;

      // Nobody else knows a lease that was granted for this call.
      if (this.owns) return entry;
      this.isShared ||= !isWritten;
      // The process that granted an adopted lease may delete a key of version 1; see `#isOwn`.
      const needsSecondWrite = this.lease.isAdopted && entry.modRevision === entry.revision;
      if (isWritten && !needsSecondWrite) return entry;
    }
  }

  /**
   * Writes the key again with the same value, as rule 4 requires. One write is enough: a later call
   * finds no key ahead, and so deletes nothing.
   * @throws {EtcdError} if the key no longer exists.
   */
  async claimAgain(first: QueueEntry, signal: AbortSignal): Promise<QueueEntry> {
    this.isShared = true;
    let current = first;
    for (let attempts = 1; ; attempts++) {
      const { isWritten, entry } = await this.#attempt(undefined, current, attempts, signal);
      if (entry?.revision !== first.revision) throw errLeaseNotFound;
      if (isWritten) return entry;
      current = entry;
    }
  }

  /** Ends this use of the key, and leaves the key in place. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#usage.users--;
    this.#forgetIfUnused();
  }

  /**
   * Ends this use after the call has failed, and deletes the key as far as rule 3 allows. It tries
   * until the lease is lost.
   */
  abandon(): Promise<void> {
    const signal = this.lease.lost;
    return this.#runDeletion(async (usage) => {
      await this.#lastWrite;
      const { calls } = usage;
      if (usage.users > 0) return;

      let { ownRevision } = usage;
      if (usage.mayHaveCreated) {
        const pair = await retryTransient(() => this.#client.get(this.key), signal);
        // A later call takes over this task.
        if (usage.calls !== calls || pair === undefined) return;
        if (this.#isOwn(pair, usage)) ownRevision = pair.modRevision;
      }
      if (ownRevision === 0) return;

      const pair = await this.#deleteIf([this.#isUnchanged(ownRevision), this.#tag], signal);
      if (pair !== undefined && pair.createRevision <= ownRevision) {
        await this.#deleteOverwritten(pair.createRevision, () => usage.calls === calls);
      }
    });
  }

  /** Revokes the lease that was granted for this call, after the call has failed. */
  async revoke(): Promise<void> {
    await this.lease.discard();
    // The key may have been overwritten without the lease.
    if (this.hasWaited) await this.#client.delete(this.key);
  }

  /**
   * Deletes the key of a holder.
   * @param isAwaited whether the program is still waiting for the release. Only then may it include
   * changes that the holder has not seen, since they could come from another process's later call.
   */
  release({ revision, modRevision }: QueueEntry, isAwaited: () => boolean): Promise<void> {
    return this.#runDeletion(async (usage) => {
      const { calls } = usage;
      let expected = modRevision;
      for (;;) {
        usage.ownRevision = Math.max(usage.ownRevision, expected);
        const pair = await this.#deleteIf([this.#isUnchanged(expected)], undefined);
        if (pair?.createRevision !== revision || usage.calls !== calls || !isAwaited()) return;
        expected = pair.modRevision;
      }
    });
  }

  get #usage(): KeyUsage {
    const usage = this.#usages.get(this.#id) ?? {
      users: 0,
      deletions: 0,
      calls: 0,
      ownRevision: 0,
      mayHaveCreated: false,
    };
    this.#usages.set(this.#id, usage);
    return usage;
  }

  #forgetIfUnused(): void {
    const { users, deletions } = this.#usage;
    if (users === 0 && deletions === 0) this.#usages.delete(this.#id);
  }

  async #runDeletion(run: (usage: KeyUsage) => Promise<void>): Promise<void> {
    const usage = this.#usage;
    usage.deletions++;
    this.close();

    try {
      await run(usage);
    } finally {
      usage.deletions--;
      this.#forgetIfUnused();
    }
  }

  /**
   * After a lost response, only the version shows who created the key: a process that has adopted
   * the lease writes its key twice. Such a process cannot recognize its own key, and leaves it.
   */
  #isOwn({ modRevision, version }: KeyValue, usage: KeyUsage): boolean {
    if (modRevision === usage.ownRevision) return true;
    return usage.mayHaveCreated && version === 1 && !this.lease.isAdopted;
  }

  /** Each repetition follows the deletion of a key ahead, so their number is limited. */
  async #deleteOverwritten(revision: number, isLastCall: () => boolean): Promise<void> {
    const { key } = this;
    const signal = this.lease.lost;
    let pair = await retryTransient(() => this.#client.get(key), signal);
    while (pair?.createRevision === revision) {
      const entry = { key, revision, modRevision: pair.modRevision };
      const [ahead] = (await readPredecessor(this.#client, this.name, { entry, signal })).pairs;
      if (ahead === undefined || !isLastCall()) return;

      const isAhead = compare(ahead.key).createRevision("=", ahead.createRevision);
      pair = await this.#deleteIf([this.#isCreated(revision), isAhead, this.#tag], signal);
    }
  }

  #attempt(
    value: Bytes | undefined,
    expected: QueueEntry | undefined,
    attempts: number,
    signal: AbortSignal,
  ): Promise<WriteResult> {
    return retryTransient(() => {
      // An abort does not cancel the request, because `abandon` needs its outcome.
      const written = this.#write(value, expected, attempts <= exactAttemptsMax);
      this.#lastWrite = written.catch(() => {});
      return within(written, { signal });
    }, signal);
  }

  /**
   * Writes the key if it is as expected.
   * @param value undefined keeps the key's value.
   * @param isExact whether the key must be unchanged. If false, it must only not have been deleted.
   */
  async #write(
    value: Bytes | undefined,
    expected: QueueEntry | undefined,
    isExact: boolean,
  ): Promise<WriteResult> {
    const usage = this.#usage;
    const { key } = this;
    const conditions =
      isExact || expected === undefined
        ? [this.#isUnchanged(expected?.modRevision ?? 0)]
        : [this.#isCreated(expected.revision), this.#tag];

    const get = op.get(key, { keysOnly: true });
    let getIfFailed = get;
    if (this.#mustBeFirst) {
      const queue = { prefix: queuePrefix(this.name) };
      // A key that was the first remains so until it is deleted.
      if (expected === undefined) conditions.push(compare(queue).createRevision("=", 0));
      getIfFailed = op.get(queue, firstKey);
    }

    const { header, succeeded, results } = await this.#client
      .txn()
      .if(...conditions)
      .then(
        get,
        op.put(key, value ?? "", { lease: this.lease.id, ignoreValue: value === undefined }),
      )
      .else(getIfFailed)
      .commit({ retryForMs: 0 })
      .catch((error: unknown) => {
        const maybeApplied = error instanceof CallError && error.maybeApplied;
        usage.mayHaveCreated ||= maybeApplied && expected === undefined;
        throw error;
      });

    const [pair] = results[0].pairs;
    if (pair !== undefined && !equalBytes(pair.key, key)) {
      return { isWritten: false, entry: undefined, isBlocked: true };
    }
    if (!succeeded) {
      if (pair !== undefined && this.#isOwn(pair, usage)) usage.ownRevision = pair.modRevision;
      const entry = pair && { key, revision: pair.createRevision, modRevision: pair.modRevision };
      return { isWritten: false, entry };
    }

    const modRevision = header.revision;
    if (pair === undefined || pair.modRevision === usage.ownRevision) {
      usage.ownRevision = modRevision;
    }
    const revision = expected?.revision ?? modRevision;
    return { isWritten: true, entry: { key, revision, modRevision } };
  }

  /** @returns the current key if the conditions do not hold, unless it is left to expire. */
  async #deleteIf(
    conditions: Compare[],
    signal: AbortSignal | undefined,
  ): Promise<KeyValue | undefined> {
    const attempt = () =>
      this.#client
        .txn()
        .if(...conditions)
        .then(op.delete(this.key))
        .else(op.get(this.key, { keysOnly: true }))
        .commit({ retryForMs: 0 });

    try {
      const result = await retryTransient(
        attempt,
        signal,
        (error) => !this.lease.isLeftToExpire(error),
      );
      return result.succeeded ? undefined : result.results[0].pairs[0];
    } catch (error) {
      if (this.lease.isLeftToExpire(error)) return undefined;
      throw error;
    }
  }

  #isUnchanged(modRevision: number): Compare {
    return compare(this.key).modRevision("=", modRevision);
  }

  #isCreated(revision: number): Compare {
    return compare(this.key).createRevision("=", revision);
  }

  /** A condition that always holds, by which the members recognize the transaction. */
  get #tag(): Compare {
    return compare(this.key).modRevision("!=", callTagMin);
  }
}

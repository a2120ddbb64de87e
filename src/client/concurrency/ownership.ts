// Tracks whether this client still holds a lock or a leadership, and releases it.
import { EtcdError, errLeaseNotFound, StatusCode } from "../../base/errors.ts";
import { isClosed, refused, toCallError } from "../callError.ts";
import { Backoff, isTransient, pause, type WaitOptions, within } from "../connection/retry.ts";
import type { FullKeyCompare } from "../kv/keyScope.ts";
import { quoteKey } from "../kv/requests.ts";
import type { KeyValue } from "../kv/results.ts";
import { compare } from "../kv/txn.ts";
import { realTime } from "../platform.ts";
import { warnOnce } from "../warnOnce.ts";
import type { Watch } from "../watch/watch.ts";
import type { KeyStore } from "./keyStore.ts";
import { type Lease, type LeaseDependent, leaveMsMax } from "./lease.ts";
import type { FirstRead, QueueEntry } from "./queue.ts";
import type { QueueKey } from "./queueKey.ts";

/** After so many failures in a row, which take about five seconds, the program is warned. */
const silentFailuresMax = 12;
/** A watch that lasts this long has worked, so its failure does not count as a repeated one. */
const stableWatchMs = 2_000;

const warnUnwatched = (error: unknown): void =>
  warnOnce(
    `the key of a lock or leadership cannot be watched (${(error as Error).message})`,
    () => "its deletion will not be noticed while this error lasts",
    "QUORLET_KEY_NOT_WATCHED",
  );

/** Starts to track the ownership of a key that has become the first in its queue. */
export async function takeOwnership(
  client: KeyStore,
  key: QueueKey,
  { entry, first, signal }: { entry: QueueEntry; first: FirstRead; signal: AbortSignal },
): Promise<Ownership> {
  const { readRevision, modRevision } = first;
  if (modRevision === entry.modRevision) {
    return new Ownership(client, entry, key).monitor(readRevision);
  }

  // No other call knows the lease, but the holder's watch must see the change.
  if (key.owns) return new Ownership(client, entry, key).monitor(modRevision - 1);

  const claimed = await key.claimAgain({ ...entry, modRevision }, signal);
  return new Ownership(client, claimed, key).monitor(claimed.modRevision);
}

export class Ownership implements LeaseDependent {
  readonly key: Uint8Array;
  readonly revision: number;
  readonly lease: Lease;

  readonly #client: KeyStore;
  readonly #queueKey: QueueKey;
  readonly #lost = new AbortController();
  readonly #watching = new AbortController();

  /** The last change of the key that was seen before the release. */
  #modRevision: number;
  #isReleased = false;
  /** Whether the key was overwritten without our lease, so that revoking would not delete it. */
  #isDetached = false;

  constructor(client: KeyStore, { key, revision, modRevision }: QueueEntry, queueKey: QueueKey) {
    this.#client = client;
    this.key = key;
    this.revision = revision;
    this.#modRevision = modRevision;
    this.lease = queueKey.lease;
    this.#queueKey = queueKey;
  }

  get lost(): AbortSignal {
    // Reading the signal of the lease compares its deadline with the clock.
    void this.lease.lost;
    return this.#lost.signal;
  }

  get held(): FullKeyCompare {
    const fullKey = this.#client.fullKey(this.key);
    return { ...compare(fullKey).createRevision("=", this.revision), hasFullKey: true };
  }

  /** Starts to detect a loss. The key must have been ours at `revision`. */
  monitor(revision: number): this {
    if (this.lease.lost.aborted) {
      this.onLost(this.lease.lost.reason);
    } else {
      this.lease.dependents.add(this);
      void this.#watch(revision);
    }
    return this;
  }

  /** After a timeout or abort, the release continues in the background. */
  async release(options: WaitOptions): Promise<void> {
    // Repeating a release must not end a later acquisition that has taken over the key.
    let isAwaited = !this.#isReleased;
    this.#isReleased = true;

    try {
      await within(
        this.#release(() => isAwaited),
        options,
      );
    } finally {
      isAwaited = false;
    }
  }

  /** Ends a scope. The release continues after the timeout, and must not replace the result. */
  releaseQuietly(): Promise<void> {
    return this.release({ timeoutMs: leaveMsMax }).catch(() => {});
  }

  async #release(isAwaited: () => boolean): Promise<void> {
    const { key, revision, lease } = this;
    const { owns } = this.#queueKey;
    const mustDeleteKey = this.#isDetached || (!owns && !lease.lost.aborted);
    const deleted = mustDeleteKey
      ? this.#queueKey.release({ key, revision, modRevision: this.#modRevision }, isAwaited)
      : undefined;
    this.#stop();

    if (deleted) await deleted;
    if (owns && !lease.lost.aborted) await lease.discard();
  }

  /** Records a change of the key that a release must include. */
  onWritten(modRevision: number): void {
    if (!this.#isReleased) this.#modRevision = Math.max(this.#modRevision, modRevision);
  }

  /** Each lock of a lease gets its own error, to which `withLock` adds the name of that lock. */
  onLost(reason: unknown): void {
    this.#stop();
    this.#lost.abort(reason instanceof EtcdError ? toCallError(reason) : reason);
  }

  /** An open watch would keep the process alive. The expiry of the lease is still reported. */
  onKeepAliveStopped(): void {
    this.#watching.abort();
  }

  /** Reports a loss unless `pair`, the current state of the key, shows that it is still ours. */
  verify(pair: KeyValue | undefined): void {
    if (this.#isReleased || this.lost.aborted) return;

    const exists = pair?.createRevision === this.revision;
    if (exists) this.onWritten(pair.modRevision);
    if (exists && pair.lease === this.lease.id) return;

    this.#isDetached = exists;
    const change = exists ? "overwritten without its lease" : "deleted";
    this.onLost(refused(StatusCode.notFound, `key ${quoteKey(this.key)} was ${change}`));
    if (this.#queueKey.owns) void this.#abandonLease();
  }

  #stop(): void {
    this.#queueKey.close();
    this.lease.dependents.delete(this);
    this.#watching.abort();
  }

  async #watch(verifiedAt: number): Promise<void> {
    const { signal } = this.#watching;
    const backoff = new Backoff();
    let failureCount = 0;

    for (let revision: number | undefined = verifiedAt; !signal.aborted; revision = undefined) {
      const startMs = realTime.nowMs();
      try {
        if (revision === undefined) await this.#watchAndRead(signal);
        else await this.#watchAfter(revision, signal);
      } catch (error) {
        if (signal.aborted) return;

        // An outage is reported by the loss of the lease.
        const isRepeated = !isTransient(error) && realTime.nowMs() - startMs < stableWatchMs;
        failureCount = isRepeated ? failureCount + 1 : 0;
        if (failureCount === silentFailuresMax) warnUnwatched(error);

        // After a compaction or a rejected watch, events may be missing: read the key again.
        if (isClosed(error)) this.onLost(error);
        else await pause(backoff.failed(), signal);
      }
    }
  }

  #watchAfter(revision: number, signal: AbortSignal): Promise<void> {
    return this.#follow(this.#client.watchHeldKey(this.key, { from: revision + 1, signal }));
  }

  /** The read follows the start of the watch, so that no change falls between them. */
  async #watchAndRead(signal: AbortSignal): Promise<void> {
    const watch = this.#client.watchHeldKey(this.key, { signal });
    const read = async (): Promise<void> =>
      this.verify(await this.#client.getHeldKey(this.key, { signal }));
    try {
      // While the watch is rejected, only the read can show a loss.
      await Promise.all([this.#follow(watch), watch.ready().finally(read)]);
    } finally {
      watch.close();
    }
  }

  async #follow(watch: Watch): Promise<void> {
    for await (const { kind, pair } of watch) this.verify(kind === "put" ? pair : undefined);
  }

  /** A program need not release what it has lost, so the lease must not be renewed forever. */
  async #abandonLease(): Promise<void> {
    // The program has acquired other locks with this lease.
    if (this.lease.dependents.size > 0) return;

    this.lease.stopKeepAlive();
    // If this request fails, the lease is reported as lost when its TTL has elapsed.
    const remaining = await this.lease.timeToLive().catch(() => undefined);
    if (remaining?.ttl !== -1 || this.#isReleased) return;
    this.lease.onLost(toCallError(errLeaseNotFound));
  }
}

// Writes and deletes the key that a lease has in the queue of a lock or an election.
//
// All calls with the same lease and name use the same key, so the deletion of one call could remove
// the key of another. These rules prevent that, however late a request arrives:
//
// 1. A call that finds the key writes it again, which changes its modification revision.
// 2. Every deletion has a condition on that revision. A later call therefore invalidates it.
// 3. A call that fails deletes only a key that this process created and no longer uses.
import { toLatin1 } from "../../base/bytes.ts";
import { queueKey } from "../../base/queueKeys.ts";
import type { RequestOp } from "../../protocol/proto/kv.ts";
import { CallError } from "../callError.ts";
import { retryTransient, within } from "../connection/retry.ts";
import type { Bytes } from "../requests.ts";
import type { KeyValue } from "../results.ts";
import { compare, op } from "../txn.ts";
import type { KeyStore } from "./keyStore.ts";
import type { Lease } from "./lease.ts";

/** A client's place in the queue. */
export interface QueueEntry {
  readonly key: Uint8Array;
  /**
   * Revision that created the key. It increases from holder to holder, so it can be used for
   * fencing.
   */
  readonly revision: number;
  readonly modRevision: number;
}

/** The lease of a key in the queue. */
interface QueueLease {
  readonly lease: Lease;
  /** Whether the lease was created for this key, and is revoked with it. */
  readonly owns: boolean;
}

/** What the calls that use one key know about each other. */
interface KeyUsage {
  /** Calls that are waiting, and holders. */
  users: number;
  /** Deletions in progress. */
  deletions: number;
  /** Increases with each call. */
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
}

/** By lease, and then by the key with its namespace. */
const usages = new WeakMap<Lease, Map<string, KeyUsage>>();

/** One call's use of the key. It lasts until `close`. */
export class QueueKey implements QueueLease {
  readonly key: Uint8Array;
  readonly lease: Lease;
  readonly owns: boolean;
  readonly #client: KeyStore;
  readonly #id: string;
  readonly #usages: Map<string, KeyUsage>;
  #lastWrite: Promise<unknown> | undefined;
  #isClosed = false;

  constructor(client: KeyStore, name: Uint8Array, { lease, owns }: QueueLease) {
    this.key = queueKey(name, lease.id);
    this.lease = lease;
    this.owns = owns;
    this.#client = client;
    this.#id = toLatin1(client.fullKey(this.key));
    this.#usages = usages.get(lease) ?? new Map();
    usages.set(lease, this.#usages);
    this.#usage.users++;
    this.#usage.calls++;
  }

  /** Enters the queue. If the lease already has a key there, that keeps its place. */
  async enter(value: Bytes, signal: AbortSignal): Promise<QueueEntry> {
    let current: QueueEntry | undefined;
    for (;;) {
      const write = (): Promise<WriteResult> => {
        // An abort does not cancel the request, because `abandon` needs its outcome.
        const written = this.#write(value, current);
        this.#lastWrite = written.catch(() => {});
        return within(written, { signal });
      };
      const { isWritten, entry } = await retryTransient(write, signal);
      current = entry;
      if (entry === undefined) continue;
      // Nobody else knows a lease that was granted for this call.
      if (this.owns) return entry;
      // The process that granted an adopted lease may delete a key of version 1; see `#isOwn`.
      if (isWritten && !(this.lease.isAdopted && entry.modRevision === entry.revision))
        return entry;
    }
  }

  /** Ends this use of the key, and leaves the key in place. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#usage.users--;
    this.#forgetIfUnused();
  }

  /** Ends this use after the call has failed, and deletes the key as far as rule 3 allows. */
  abandon(): Promise<void> {
    return this.#deleting(async (usage) => {
      await this.#lastWrite;
      const { calls } = usage;
      if (usage.users > 0) return;
      let { ownRevision } = usage;
      if (usage.mayHaveCreated) {
        const pair = await retryTransient(() => this.#client.get(this.key), undefined);
        // A later call takes over this task.
        if (usage.calls !== calls || pair === undefined || !this.#isOwn(pair, usage)) return;
        ownRevision = pair.modRevision;
      }
      if (ownRevision > 0) await this.#delete(ownRevision);
    });
  }

  /**
   * Deletes the key of a holder.
   * @param isAwaited whether the program is still waiting for the release. Only then may it include
   * changes that the holder has not seen, since they could come from another process's later call.
   */
  release({ revision, modRevision }: QueueEntry, isAwaited: () => boolean): Promise<void> {
    return this.#deleting(async (usage) => {
      const { calls } = usage;
      for (let expected = modRevision; ; ) {
        usage.ownRevision = Math.max(usage.ownRevision, expected);
        const pair = await this.#delete(expected);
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

  async #deleting(run: (usage: KeyUsage) => Promise<void>): Promise<void> {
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

  /** Writes the key if it is as expected. */
  async #write(value: Bytes, expected: QueueEntry | undefined): Promise<WriteResult> {
    const usage = this.#usage;
    const expectedRevision = expected?.modRevision ?? 0;
    const put = op.put(this.key, value, { lease: this.lease.id });
    const { header, succeeded, pair } = await this.#ifUnchanged(expectedRevision, put).catch(
      (error: unknown) => {
        const maybeApplied = error instanceof CallError && error.maybeApplied;
        usage.mayHaveCreated ||= maybeApplied && expected === undefined;
        throw error;
      },
    );
    const { key } = this;
    if (!succeeded) {
      if (pair !== undefined && this.#isOwn(pair, usage)) usage.ownRevision = pair.modRevision;
      const entry = pair && { key, revision: pair.createRevision, modRevision: pair.modRevision };
      return { isWritten: false, entry };
    }
    const modRevision = header.revision;
    if (expected === undefined || expectedRevision === usage.ownRevision)
      usage.ownRevision = modRevision;
    const revision = expected?.revision ?? modRevision;
    return { isWritten: true, entry: { key, revision, modRevision } };
  }

  /** @returns the current key if it has another revision. */
  async #delete(modRevision: number): Promise<KeyValue | undefined> {
    const attempt = () => this.#ifUnchanged(modRevision, op.delete(this.key));
    return (await retryTransient(attempt, undefined)).pair;
  }

  async #ifUnchanged(modRevision: number, operation: RequestOp) {
    const result = await this.#client
      .txn()
      .if(compare(this.key).modRevision("=", modRevision))
      .then(operation)
      .else(op.get(this.key, { keysOnly: true }))
      .commit({ retryForMs: 0 });
    return { ...result, pair: result.succeeded ? undefined : result.results[0].pairs[0] };
  }
}

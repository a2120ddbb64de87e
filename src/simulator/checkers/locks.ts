// Checks that a lock goes to the first live waiter, and never to one whose key was already deleted
// at the last quorum read.
import { check } from "../violation.ts";
import type { AppliedChange } from "./history.ts";

const name = "locks";

/** The lock for which all lock clients wait, and the prefix of its keys. */
export const lockName = "q";
const lockKeysFrom = `${lockName}/`;

/** A waiter's key, with the revisions that created and deleted it. */
interface Waiter {
  readonly key: string;
  readonly created: number;
  deleted: number;
}

export interface LockGrant {
  readonly key: string;
  readonly createRevision: number;
  /** Of the response. */
  readonly revision: number;
  /** The waiter's key must still exist at this revision. */
  readonly floor: number;
}

export class LockChecker {
  readonly #waiters: Waiter[] = [];
  /** The keys of calls whose error has promised that they have no effect. */
  readonly #rejected = new Set<string>();

  /** Waiter keys that still exist. */
  get liveKeys(): readonly string[] {
    return this.#waiters.filter(({ deleted }) => deleted === Infinity).map(({ key }) => key);
  }

  /** Whether a revision is that of locks alone. */
  owns(changes: readonly AppliedChange[]): boolean {
    return changes.every(({ key }) => key.startsWith(lockKeysFrom));
  }

  onRevision(revision: number, changes: readonly AppliedChange[]): void {
    for (const { key, state } of changes) {
      const live = this.#waiters.findLast(
        (waiter) => waiter.key === key && waiter.deleted === Infinity,
      );
      if (state === undefined && live !== undefined) live.deleted = revision;
      if (state === undefined) continue;
      check(live === undefined, name, () => `${key} is queued twice, again at ${revision}`);
      check(
        !this.#rejected.has(key),
        name,
        () => `${key} was rejected but is queued at ${revision}`,
      );
      this.#waiters.push({ key, created: revision, deleted: Infinity });
    }
  }

  onRejected(key: string): void {
    const wasQueued = this.#waiters.some((waiter) => waiter.key === key);
    check(!wasQueued, name, () => `${key} is rejected after it was queued`);
    this.#rejected.add(key);
  }

  onGrant({ key, createRevision, revision, floor }: LockGrant): void {
    const waiter = this.#waiters.find(
      (each) => each.key === key && each.created === createRevision,
    );
    check(waiter !== undefined, name, () => `${key} holds the lock but was never queued`);
    const isAlive = waiter.deleted > Math.max(revision, floor);
    const { deleted } = waiter;
    check(
      isAlive,
      name,
      () => `${key} is given the lock at ${revision}/${floor}, gone at ${deleted}`,
    );
    const before = this.#waiters.find(
      (each) => each.created < waiter.created && each.deleted > revision,
    );
    check(
      before === undefined,
      name,
      () => `${key} is given the lock at ${revision}, ${before?.key} is before it`,
    );
  }
}

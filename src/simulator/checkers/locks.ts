// Checks that a lock goes to the first live waiter, and never to one whose key was already deleted at
// the last quorum read. Once it is granted, its key is removed only by the end of its lease or by an
// explicit request, and never by one that the same connection sent before the call.
import type { LeaseId } from "../../base/brand.ts";
import { check } from "../violation.ts";
import type { AppliedChange } from "./history.ts";

const name = "locks";

/** The lock for which all lock clients wait, and the prefix of its keys. */
export const lockName = "q";
const lockKeysFrom = `${lockName}/`;

/** A Lock call, or a request that removes its key. */
export interface LockRequest {
  readonly key: string;
  readonly connection: string;
  /** Its position among all such requests, in the order in which they were sent. */
  readonly number: number;
}

/** All requests for one key. */
interface KeyRequests {
  readonly lease: LeaseId;
  /** Lock calls, except those whose error has promised that they have no effect. */
  calls: number;
  /** Requests to remove the key that may still take effect. */
  readonly releases: Set<LockRequest>;
}

/** One generation of a key. */
interface Waiter {
  readonly key: string;
  readonly created: number;
  deleted: number;
  /** The calls that have returned success. */
  readonly grants: LockRequest[];
  /** The requests that may have deleted it. */
  causes: readonly LockRequest[];
  hasLeaseAfterDeletion: boolean;
}

export interface LockGrant {
  readonly createRevision: number;
  /** Of the response. */
  readonly revision: number;
  /** The waiter's key must still exist at this revision. */
  readonly floor: number;
}

/** The state of a member. */
interface LeaseState {
  readonly revision: number;
  readonly lessor: { exists(id: LeaseId): boolean };
}

export class LockChecker {
  readonly #waiters: Waiter[] = [];
  readonly #keys = new Map<string, KeyRequests>();
  /** Deleted keys whose lease has not been examined yet. */
  #deleted: Waiter[] = [];
  #requestCount = 0;

  /** Waiter keys that still exist. */
  get liveKeys(): readonly string[] {
    return this.#waiters.filter(({ deleted }) => deleted === Infinity).map(({ key }) => key);
  }

  /** Whether a revision is that of locks alone. */
  owns(changes: readonly AppliedChange[]): boolean {
    return changes.every(({ key }) => key.startsWith(lockKeysFrom));
  }

  onCall(key: string, lease: LeaseId, connection: string): LockRequest {
    if (!this.#keys.has(key)) this.#keys.set(key, { lease, calls: 0, releases: new Set() });
    this.#requestsOf(key).calls++;
    return { key, connection, number: ++this.#requestCount };
  }

  onRelease(key: string, connection: string): LockRequest {
    const release = { key, connection, number: ++this.#requestCount };
    this.#requestsOf(key).releases.add(release);
    return release;
  }

  /** The release has been applied, or never will be. */
  onReleaseEnded(release: LockRequest): void {
    this.#requestsOf(release.key).releases.delete(release);
  }

  onRevision(revision: number, changes: readonly AppliedChange[]): void {
    for (const { key, state } of changes) {
      const { calls, releases } = this.#requestsOf(key);
      const live = this.#waiters.findLast(
        (waiter) => waiter.key === key && waiter.deleted === Infinity,
      );
      if (state !== undefined) {
        check(calls > 0, name, () => `${key} was rejected but is queued at ${revision}`);
        check(!live || calls > 1, name, () => `${key} is queued twice, again at ${revision}`);
        if (live === undefined) this.#waiters.push(newWaiter(key, revision));
      } else if (live !== undefined) {
        live.deleted = revision;
        live.causes = [...releases];
        this.#deleted.push(live);
      }
    }
  }

  /** A lease outlasts its keys within the revision that deletes them, so it is examined after the turn. */
  afterTurn({ revision, lessor }: LeaseState): void {
    if (this.#deleted.length === 0) return;
    for (const waiter of this.#deleted.filter(({ deleted }) => deleted <= revision)) {
      waiter.hasLeaseAfterDeletion = lessor.exists(this.#requestsOf(waiter.key).lease);
      checkDeletion(waiter);
    }
    this.#deleted = this.#deleted.filter(({ deleted }) => deleted > revision);
  }

  /** The call's error has promised that it has no effect. */
  onRejected({ key }: LockRequest): void {
    const calls = --this.#requestsOf(key).calls;
    const wasQueued = this.#waiters.some((waiter) => waiter.key === key);
    check(calls > 0 || !wasQueued, name, () => `${key} is rejected after it was queued`);
  }

  onGrant(call: LockRequest, { createRevision, revision, floor }: LockGrant): void {
    const { key } = call;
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
    waiter.grants.push(call);
    checkDeletion(waiter);
  }

  #requestsOf(key: string): KeyRequests {
    const requests = this.#keys.get(key);
    check(requests !== undefined, name, () => `${key} changes, which no client requested`);
    return requests;
  }
}

const newWaiter = (key: string, created: number): Waiter => ({
  key,
  created,
  deleted: Infinity,
  grants: [],
  causes: [],
  hasLeaseAfterDeletion: false,
});

function checkDeletion({ key, deleted, grants, causes, hasLeaseAfterDeletion }: Waiter): void {
  if (!hasLeaseAfterDeletion) return;
  for (const { connection, number } of grants) {
    const cause =
      causes.length === 0 ? "without a request" : `by an earlier request of ${connection}`;
    check(
      causes.some((release) => release.connection !== connection || release.number > number),
      name,
      () => `${key} holds the lock, but is deleted at ${deleted} ${cause}`,
    );
  }
}

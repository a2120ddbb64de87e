// Checks that a lock goes to the first live waiter, and never to one whose key was already deleted
// at the last quorum read. Once it is granted, its key is removed only by the end of its lease or
// by an explicit request, and never by one that the same connection sent before the call.
//
// Calls that fail leave no key, unless another call may hold the lock with it. A call needs a
// bounded number of commands, and does not fail because of another call's cleanup.
import type { LeaseId } from "../../base/brand.ts";
import type { AppliedChange } from "./history.ts";
import { check } from "./violation.ts";

const name = "locks";

/** The lock for which all lock clients wait, and the prefix of its keys. */
export const lockName = "q";
const lockKeysFrom = `${lockName}/`;

/** A call's commands per generation of its key: two to enter, and two claims of three attempts. */
const commandsMax = 8;

/** A Lock call, or a request that removes its key. */
export interface LockRequest {
  readonly key: string;
  readonly connection: string;
  /** Its position among all such requests, in the order in which they were sent. */
  readonly number: number;
}

export interface LockCall extends LockRequest {
  /** The latest revision when it was sent. */
  readonly revision: number;
  commands: number;
}

/** All requests for one key. */
interface KeyRequests {
  readonly lease: LeaseId;
  /** Lock calls, except those whose error has promised that they have no effect. */
  calls: number;
  /** Requests to remove the key that may still take effect. */
  readonly releases: Set<LockRequest>;
  /** Calls whose cleanup has not ended. Those of a crashed member never end. */
  openCalls: number;
  /** The connections that have sent calls since `openCalls` was 0. */
  readonly connections: Set<string>;
  /** Whether other requests than calls put the key. */
  isWritten: boolean;
  /** Whether a member could not follow the claims, or stopped before its cleanup had ended. */
  isAbandoned: boolean;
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
  /**
   * Whether it was first in the queue when calls through several members failed. In that case, none
   * of them could delete it.
   */
  mayBeHeld: boolean;
}

export interface LockGrant {
  readonly createRevision: number;
  /** The revision in the header of the response. */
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
  #revision = 0;

  /** Waiter keys that still exist. */
  get liveKeys(): readonly string[] {
    return this.#waiters.filter(({ deleted }) => deleted === Infinity).map(({ key }) => key);
  }

  /** Whether a revision changes only keys of locks. */
  owns(changes: readonly AppliedChange[]): boolean {
    return changes.every(({ key }) => key.startsWith(lockKeysFrom));
  }

  onCall(key: string, lease: LeaseId, connection: string): LockCall {
    const requests = this.#keys.get(key) ?? newRequests(lease);
    this.#keys.set(key, requests);
    requests.calls++;
    requests.openCalls++;
    requests.connections.add(connection);

    this.#requestCount++;
    return { key, connection, number: this.#requestCount, revision: this.#revision, commands: 0 };
  }

  onCommand(call: LockCall): void {
    const limit = commandsMax * (1 + this.#deletedSince(call).length);
    call.commands++;
    check(
      call.commands <= limit,
      name,
      () => `a call for ${call.key} needs over ${limit} commands`,
    );
  }

  /** The call has failed because its key was deleted. */
  onExpired(call: LockCall): void {
    const hasCause = ({ causes, hasLeaseAfterDeletion }: Waiter): boolean =>
      causes.length > 0 || !hasLeaseAfterDeletion;
    check(
      this.#requireRequests(call.key).isAbandoned || this.#deletedSince(call).some(hasCause),
      name,
      () =>
        `a call for ${call.key} fails although neither a client nor its lease has removed the key`,
    );
  }

  onWrite(key: string): void {
    this.#requireRequests(key).isWritten = true;
  }

  onAbandoned({ key }: LockCall): void {
    this.#requireRequests(key).isAbandoned = true;
  }

  /** The call has ended, and its member has nothing left to do for it. */
  onCleanedUp({ key }: LockCall): void {
    const requests = this.#requireRequests(key);
    requests.openCalls--;
    if (requests.openCalls > 0) return;

    const isShared = requests.connections.size > 1;
    requests.connections.clear();

    const queue = this.#waiters.filter(({ deleted }) => deleted === Infinity);
    const waiter = queue.find((each) => each.key === key);
    if (waiter === undefined || waiter.grants.length > 0 || requests.isAbandoned) return;

    waiter.mayBeHeld ||= isShared && waiter === queue[0];
    check(waiter.mayBeHeld, name, () => `${key} remains although all its calls have failed`);
  }

  onRelease(key: string, connection: string): LockRequest {
    this.#requestCount++;
    const release = { key, connection, number: this.#requestCount };
    this.#requireRequests(key).releases.add(release);
    return release;
  }

  /** The release has been applied, or never will be. */
  onReleaseEnded(release: LockRequest): void {
    this.#requireRequests(release.key).releases.delete(release);
  }

  onRevision(revision: number, changes: readonly AppliedChange[]): void {
    this.#revision = revision;
    for (const { key, state } of changes) {
      const { calls, releases, isWritten } = this.#requireRequests(key);
      const live = this.#waiters.findLast(
        (waiter) => waiter.key === key && waiter.deleted === Infinity,
      );

      if (state !== undefined) {
        check(calls > 0, name, () => `${key} was rejected but is queued at ${revision}`);
        check(
          !live || calls > 1 || isWritten,
          name,
          () => `${key} is queued twice, again at ${revision}`,
        );
        if (live === undefined) this.#waiters.push(newWaiter(key, revision));
      } else if (live !== undefined) {
        live.deleted = revision;
        live.causes = [...releases];
        this.#deleted.push(live);
      }
    }
  }

  /** A lease is deleted after its keys, so it can only be examined once the turn has ended. */
  afterTurn({ revision, lessor }: LeaseState): void {
    if (this.#deleted.length === 0) return;

    for (const waiter of this.#deleted.filter(({ deleted }) => deleted <= revision)) {
      waiter.hasLeaseAfterDeletion = lessor.exists(this.#requireRequests(waiter.key).lease);
      checkDeletion(waiter);
    }
    this.#deleted = this.#deleted.filter(({ deleted }) => deleted > revision);
  }

  /** The call's error has promised that it has no effect. */
  onRejected({ key }: LockRequest): void {
    const requests = this.#requireRequests(key);
    requests.calls--;

    const wasQueued = this.#waiters.some((waiter) => waiter.key === key);
    check(requests.calls > 0 || !wasQueued, name, () => `${key} is rejected after it was queued`);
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

  #deletedSince({ key, revision }: LockCall): readonly Waiter[] {
    return this.#waiters.filter(
      (each) => each.key === key && each.deleted > revision && each.deleted < Infinity,
    );
  }

  #requireRequests(key: string): KeyRequests {
    const requests = this.#keys.get(key);
    check(requests !== undefined, name, () => `${key} changes, which no client requested`);
    return requests;
  }
}

const newRequests = (lease: LeaseId): KeyRequests => ({
  lease,
  calls: 0,
  releases: new Set(),
  openCalls: 0,
  connections: new Set(),
  isWritten: false,
  isAbandoned: false,
});

const newWaiter = (key: string, created: number): Waiter => ({
  key,
  created,
  deleted: Infinity,
  grants: [],
  causes: [],
  hasLeaseAfterDeletion: false,
  mayBeHeld: false,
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

// One call of Lock or Campaign, from its arrival until it is the first in its queue.
//
//   lease ─► enqueue ─► check ─────────► a key is ahead of ours: join the view of the queue ─► check again
//                        ├─ none, at the first check ──────────────────────────────────► acquired
//                        └─ none, after a wait ─► read round ─► our key still exists ──► acquired
//
// The queue is read locally: this member has applied our own key, so it knows all keys before it, and a
// deleted key cannot return with its old revision. Only a quorum round can confirm that our lease has
// not ended in the meantime.
//
// Calls with the same name and lease share a key, on any member. A call that fails deletes the key, but
// must never delete one that another call has acquired. `Claim` has the rules for that.

import { type LeaseId, noLease } from "../../base/brand.ts";
import { emptyBytes, equalBytes, toLatin1 } from "../../base/bytes.ts";
import {
  EtcdError,
  errLeaderChanged,
  errStopped,
  errTimeout,
  errTimeoutConnectionLost,
  errTimeoutLeaderFail,
  errTooManyRequests,
} from "../../base/errors.ts";
import { queueKey } from "../../base/queueKeys.ts";
import type { ClientCall } from "../../member/requester.ts";
import { rowCreateRevision, rowModRevision, rowValue } from "../../protocol/proto/row.ts";
import type { TxnOutcome } from "../../state/apply/outcome.ts";
import {
  type CommandCompletion,
  type KeyGeneration,
  plainRange,
  toClientError,
} from "./queueCommands.ts";
import type { EarlierRemovals } from "./removals.ts";
import type { WaitQueue } from "./waitQueue.ts";

export interface QueueSpec {
  readonly name: Uint8Array;
  /** If it is `noLease`, a lease is granted, and revoked if the call fails. */
  readonly lease: LeaseId;
  /** If undefined, the key has an empty value, and an existing value is kept. */
  readonly value: Uint8Array | undefined;
  /** The error for a caller whose key was deleted with its lease. */
  readonly errExpired: EtcdError;
}

export interface QueuePlace extends KeyGeneration {
  readonly lease: LeaseId;
  /** Revision of the command that created or found the key. */
  readonly enteredRevision: number;
}

/**
 * At most one of the two methods is called, once. Neither is called after the call was cancelled.
 */
export interface WaiterCompletion {
  /**
   * @param revision a revision at which this key existed and was the first. It increases from
   * holder to holder.
   */
  onFirst(place: QueuePlace, revision: number): void;
  onRejected(error: EtcdError): void;
}

/**
 * A call's last write of its key. It is valid while it is the key's mod revision, so each write
 * invalidates the claims of all other calls, on every member.
 *
 * 1. A call acquires the lock only with a valid claim. If it has none, it writes the key again.
 * 2. A call that fails deletes the key in a transaction that compares its claim.
 * 3. It does so only if no call can have acquired the lock before the claim was written.
 *
 * A claim with which a call has acquired the lock is never used for a deletion, so it also satisfies
 * rule 1 for the other calls that know of it.
 */
interface Claim {
  readonly modRevision: number;
  /** Rule 3: the write created the key, replaced such a claim of ours, or had another key ahead of it. */
  readonly allowsDeletion: boolean;
}

const noClaim: Claim = { modRevision: 0, allowsDeletion: false };

/**
 * The calls in progress that share a key on this member. Without the revisions, each of them would write
 * the key, and all but one would have to try again.
 */
export class KeyCalls {
  readonly waiters = new Set<Waiter>();
  /** The last claim that one of them has written. */
  writtenRevision = 0;
  /** The last claim with which one of them has acquired the lock. */
  acquiredRevision = 0;
}

export class Waiter {
  readonly #queue: WaitQueue;
  readonly #call: ClientCall;
  readonly #spec: QueueSpec;
  readonly #completion: WaiterCompletion;
  /** Requests that the connection sent before this call, until none of them can remove its key. */
  #earlier: EarlierRemovals | undefined;
  #lease: LeaseId;
  /** Empty until the lease is known. */
  #key: Uint8Array = emptyBytes;
  #keyCalls: KeyCalls | undefined;
  #place: QueuePlace | undefined;
  #claim = noClaim;
  /** Whether a command is in progress. Its outcome decides what a failed call must delete. */
  #isWriting = false;
  #hasWaited = false;
  #isConfirming = false;
  #isOver = false;

  constructor(queue: WaitQueue, call: ClientCall, spec: QueueSpec, completion: WaiterCompletion) {
    this.#queue = queue;
    this.#call = call;
    this.#spec = spec;
    this.#completion = completion;
    this.#earlier = queue.removals.unfinished(call);
    this.#lease = spec.lease;
  }

  get name(): Uint8Array {
    return this.#spec.name;
  }

  start(): void {
    if (this.#lease !== noLease) this.#enter();
    else {
      this.#queue.commands.grant({
        onDone: ({ id }) => this.#onGranted(id),
        onRejected: (error) => this.#reject(error),
      });
    }
  }

  /** Called when the caller has cancelled. Deletes its key or revokes its lease. */
  cancel(): void {
    if (this.#finish() && !this.#isWriting) this.#leave();
  }

  /** Called when the member stops and can no longer write. */
  stop(): void {
    if (this.#finish()) this.#completion.onRejected(errStopped);
  }

  check(): void {
    const place = this.#place;
    if (!this.#isOver && place !== undefined) this.#guarded(() => this.#checkPlace(place));
  }

  #onGranted(id: LeaseId): void {
    this.#lease = id;
    if (this.#isOver) this.#leave();
    else this.#enter();
  }

  #enter(): void {
    this.#key = queueKey(this.name, this.#lease);
    this.#keyCalls = this.#queue.register(this, toLatin1(this.#key));
    this.#enqueue();
  }

  /** Leaves an existing key unchanged, since this command may be applied long after the call has ended. */
  #enqueue(): void {
    const put = { key: this.#key, value: this.#spec.value ?? emptyBytes, lease: this.#lease };
    const completion = this.#beginWrite(
      () => true,
      (outcome) => this.#onEnqueued(outcome),
    );
    this.#queue.commands.enqueue(put, completion);
  }

  #onEnqueued({ succeeded, revision }: TxnOutcome): void {
    const earlier = this.#earlier;
    if (earlier !== undefined && !earlier.haveSucceeded) {
      // The command may have overtaken one that removes its key.
      earlier.whenEnded(() => {
        this.#earlier = undefined;
        this.#enqueue();
      });
    } else if (succeeded) this.#takePlace(revision, revision);
    else this.#claimExistingKey(revision);
  }

  #claimExistingKey(enteredRevision: number): void {
    const row = this.#readKey();
    if (row === undefined) {
      this.#enqueue();
      return;
    }
    const { value = rowValue(row) } = this.#spec;
    // Such a claim is passed on if its call fails, so it keeps the place for this call too.
    const isWrittenHere = rowModRevision(row) === this.#keyCalls?.writtenRevision;
    if ((this.#hasClaimTo(row) || isWrittenHere) && equalBytes(value, rowValue(row)))
      this.#takePlace(rowCreateRevision(row), enteredRevision);
    else this.#rewrite(row, value, () => this.#claimExistingKey(enteredRevision));
  }

  #takePlace(createRevision: number, enteredRevision: number): void {
    this.#place = { key: this.#key, createRevision, lease: this.#lease, enteredRevision };
    this.#queue.scheduleCheck(this);
  }

  #checkPlace(place: QueuePlace): void {
    const position = this.#queue.positionOf(this, place);
    if (position === undefined) this.#reject(errTooManyRequests);
    else if (position === "deleted") this.#reject(this.#spec.errExpired);
    else if (position !== "first") this.#hasWaited = true;
    else if (this.#hasWaited) this.#confirm(place);
    else this.#acquire(place);
  }

  #confirm(place: QueuePlace): void {
    if (this.#isConfirming) return;
    this.#isConfirming = true;
    this.#queue.member.readIndex({
      waitsForLeader: true,
      onReady: () => {
        if (!this.#isOver) this.#guarded(() => this.#acquire(place));
      },
      onRejected: (error) => {
        if (this.#isOver) return;
        this.#isConfirming = false;
        // Continue to wait after a change of leader, as long as the caller does.
        if (isTransient(error)) this.#confirm(place);
        else this.#reject(error);
      },
    });
  }

  /** Called when no key is ahead of ours. */
  #acquire(place: QueuePlace): void {
    if (this.#isWriting) return;
    const row = this.#readKey();
    if (row === undefined || rowCreateRevision(row) !== place.createRevision)
      this.#reject(this.#spec.errExpired);
    else if (!this.#mayAcquire(row)) this.#rewrite(row, rowValue(row), () => this.#acquire(place));
    else if (this.#finish()) {
      if (this.#keyCalls) this.#keyCalls.acquiredRevision = rowModRevision(row);
      this.#completion.onFirst(place, this.#queue.member.state.revision);
    }
  }

  #mayAcquire(row: Uint8Array): boolean {
    return this.#hasClaimTo(row) || rowModRevision(row) === this.#keyCalls?.acquiredRevision;
  }

  #hasClaimTo(row: Uint8Array): boolean {
    return rowModRevision(row) === this.#claim.modRevision;
  }

  /** Writes the key again, unless another command changes it first. */
  #rewrite(row: Uint8Array, value: Uint8Array, then: (outcome: TxnOutcome) => void): void {
    const createRevision = rowCreateRevision(row);
    const wasDeletable = this.#hasClaimTo(row) && this.#claim.allowsDeletion;
    const completion = this.#beginWrite(
      () => wasDeletable || this.#queue.hasPredecessor(this.name, createRevision),
      then,
    );
    const put = { key: this.#key, value, lease: this.#lease };
    this.#queue.commands.rewrite(put, rowModRevision(row), completion);
  }

  /**
   * @param allowsDeletion is called if the key was written.
   * @param then is called unless the call has ended.
   */
  #beginWrite(
    allowsDeletion: () => boolean,
    then: (outcome: TxnOutcome) => void,
  ): CommandCompletion<"txn"> {
    this.#isWriting = true;
    const end = (step: () => void): void => {
      this.#isWriting = false;
      const hasEnded = this.#isOver;
      this.#guarded(step);
      if (hasEnded) this.#leave();
    };
    return {
      call: this.#call,
      onDone: (outcome) =>
        end(() => {
          if (outcome.succeeded) {
            this.#claim = { modRevision: outcome.revision, allowsDeletion: allowsDeletion() };
            if (this.#keyCalls) this.#keyCalls.writtenRevision = outcome.revision;
          }
          if (!this.#isOver) then(outcome);
        }),
      onRejected: (error) => end(() => this.#reject(error)),
    };
  }

  #readKey(): Uint8Array | undefined {
    return this.#queue.member.state.range({ ...plainRange, key: this.#key }).rows[0];
  }

  /** Runs a step that reads the state. The caller may have lost its permission to do so. */
  #guarded(step: () => void): void {
    try {
      step();
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      this.#reject(error);
    }
  }

  #reject(error: EtcdError): void {
    if (!this.#finish()) return;
    // A second run would not know of this effect, and its error could promise that there was none.
    const mayRunAgain = this.#claim === noClaim;
    if (!this.#isWriting) this.#leave();
    this.#completion.onRejected(toClientError(error, { mayRunAgain }));
  }

  #finish(): boolean {
    if (this.#isOver) return false;
    this.#isOver = true;
    this.#earlier?.stopWaiting();
    if (this.#place !== undefined) this.#queue.leave(this, this.#place);
    this.#queue.forget(this, toLatin1(this.#key));
    return true;
  }

  /** Deletes what this call has written, so that the next one in the queue can continue. */
  #leave(): void {
    const queue = this.#queue;
    const [key, lease, claim] = [this.#key, this.#lease, this.#claim];
    if (this.#spec.lease === noLease) {
      if (lease !== noLease) queue.retry((done) => queue.commands.forCleanup().revoke(lease, done));
      return;
    }
    // Another call with this key takes over the claim, and so keeps the place in the queue.
    const other = queue.waiterWith(toLatin1(key));
    if (other !== undefined) {
      if (claim.modRevision > other.#claim.modRevision) other.#claim = claim;
    } else if (claim.allowsDeletion)
      queue.retry((done) => queue.commands.forCleanup().withdraw(key, claim.modRevision, done));
  }
}

const transientErrors: ReadonlySet<EtcdError> = new Set([
  errLeaderChanged,
  errTimeout,
  errTimeoutConnectionLost,
  errTimeoutLeaderFail,
]);

/** Only errors that come after a delay, so that repeating the request cannot loop. */
export const isTransient = (error: EtcdError): boolean => transientErrors.has(error);

// One call of Lock or Campaign, from its arrival until it is the first in its queue.
//
//   lease ─► enqueue ─► check ─► a key is ahead of ours: join the queue's view ─► check again
//                        ├─ none, at the first check ──────────────────────────────────► acquired
//                        └─ none, after a wait ─► read round ─► our key still exists ──► acquired
//
// The queue is read locally: this member has applied our own key, so it knows all keys before it,
// and a deleted key cannot return with its old revision. Only a quorum round can confirm that our
// lease has not ended in the meantime.
//
// Calls with the same name and lease share a key. claim.ts decides which may acquire or delete it.

import { type LeaseId, noLease } from "../../base/brand.ts";
import { emptyBytes, equalBytes } from "../../base/bytes.ts";
import { EtcdError, errStopped, errTooManyRequests, isOutcomeUnknown } from "../../base/errors.ts";
import { exactAttemptsMax, queueKey } from "../../base/queueKeys.ts";
import type { ClientCall } from "../../member/requester.ts";
import type { MemberService } from "../../member/service.ts";
import { rowCreateRevision, rowLease, rowModRevision, rowValue } from "../../protocol/proto/row.ts";
import type { TxnOutcome } from "../../state/apply/outcome.ts";
import type { Claim } from "./claim.ts";
import type { Claims } from "./claims.ts";
import { isTransient } from "./cleanup.ts";
import {
  type ClaimFields,
  isCreated,
  isUnchanged,
  type KeyGeneration,
  type QueueCommands,
  toClientError,
} from "./queueCommands.ts";
import type { QueueReader } from "./queueReader.ts";
import type { QueuePosition } from "./queueView.ts";
import type { EarlierRemovals, Removals } from "./removals.ts";

/** What a call uses of its `WaitQueue`. */
interface WaiterHost {
  readonly member: MemberService;
  readonly commands: QueueCommands;
  readonly reader: QueueReader;
  readonly removals: Removals;
  readonly claims: Claims;

  scheduleCheck(waiter: Waiter): void;
  findPosition(waiter: Waiter, place: QueuePlace): QueuePosition | undefined;
  leave(waiter: Waiter, place: QueuePlace): void;
  forget(waiter: Waiter): void;
}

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

export class Waiter {
  readonly call: ClientCall;
  readonly #queue: WaiterHost;
  readonly #spec: QueueSpec;
  readonly #completion: WaiterCompletion;

  /** Requests that the connection sent before this call, until none of them can remove its key. */
  #earlier: EarlierRemovals | undefined;
  #lease: LeaseId;
  /** There is no claim until the lease is known. */
  #claim: Claim | undefined;
  #place: QueuePlace | undefined;

  /** Whether a command is in progress. Its outcome decides what a failed call must delete. */
  #isWriting = false;
  #hasWritten = false;
  /** Claims that failed in a row because the key had changed. */
  #conflicts = 0;
  #hasWaited = false;
  #isConfirming = false;
  #isOver = false;

  constructor(queue: WaiterHost, call: ClientCall, spec: QueueSpec, completion: WaiterCompletion) {
    this.#queue = queue;
    this.call = call;
    this.#spec = spec;
    this.#completion = completion;
    this.#earlier = queue.removals.unfinished(call);
    this.#lease = spec.lease;
  }

  get name(): Uint8Array {
    return this.#spec.name;
  }

  start(): void {
    if (this.#lease !== noLease) {
      this.#enter();
    } else {
      this.#isWriting = true;
      this.#queue.commands.grant({
        onDone: ({ id }) => {
          this.#lease = id;
          this.#endWrite(() => this.#enter());
        },
        onRejected: (error) => this.#endWrite(() => this.#reject(error)),
      });
    }
  }

  /** Called when the caller has cancelled. */
  cancel(): void {
    if (!this.#finish()) return;
    if (!this.#isWriting) this.#cleanUp();
  }

  /** Called when the member stops. */
  stop(): void {
    this.#reject(errStopped);
  }

  check(): void {
    const claim = this.#claim;
    const place = this.#place;
    if (!this.#isOver && !this.#isWriting && claim !== undefined && place !== undefined) {
      this.#guarded(() => this.#checkPlace(claim, place));
    }
  }

  #enter(): void {
    this.#claim = this.#queue.claims.join(this.name, queueKey(this.name, this.#lease));
    this.#enqueue(this.#claim);
  }

  /**
   * Leaves an existing key unchanged, since the command may be applied long after the call ends.
   */
  #enqueue(claim: Claim): void {
    const condition = isCreated({ key: claim.key, createRevision: 0 });
    const value = this.#spec.value ?? emptyBytes;
    this.#write(claim, { value, condition }, (outcome) => this.#onEnqueued(claim, outcome));
  }

  #onEnqueued(claim: Claim, { succeeded, revision }: TxnOutcome): void {
    const earlier = this.#earlier;
    if (earlier !== undefined && !earlier.haveSucceeded) {
      // The command may have overtaken one that removes its key.
      earlier.whenEnded(() => {
        this.#earlier = undefined;
        this.#enqueue(claim);
      });
    } else if (succeeded) {
      this.#takePlace(claim, revision, revision);
    } else {
      this.#claimExistingKey(claim, revision);
    }
  }

  #claimExistingKey(claim: Claim, enteredRevision: number): void {
    const row = this.#queue.reader.readRow(claim.key);
    if (row === undefined) {
      this.#enqueue(claim);
      return;
    }

    const { value } = this.#spec;
    const createRevision = rowCreateRevision(row);
    const takePlace = (): void => this.#takePlace(claim, createRevision, enteredRevision);
    if (claim.mayAcquire(row) && (value === undefined || equalBytes(value, rowValue(row)))) {
      takePlace();
    } else {
      this.#rewrite(claim, row, value, ({ succeeded }) => {
        if (succeeded) takePlace();
        else this.#claimExistingKey(claim, enteredRevision);
      });
    }
  }

  #takePlace({ key }: Claim, createRevision: number, enteredRevision: number): void {
    this.#place = { key, createRevision, lease: this.#lease, enteredRevision };
    this.#queue.scheduleCheck(this);
  }

  #checkPlace(claim: Claim, place: QueuePlace): void {
    const position = this.#queue.findPosition(this, place);
    if (position === undefined) this.#reject(errTooManyRequests);
    else if (position === "deleted") this.#onDeleted(claim, place);
    else if (position !== "first") this.#hasWaited = true;
    else if (this.#hasWaited) this.#confirm(claim, place);
    else this.#acquire(claim, place);
  }

  /** The cleanup of another call with this key must not make this one fail. */
  #onDeleted(claim: Claim, place: QueuePlace): void {
    if (claim.withdrawnRevision < place.createRevision) {
      this.#reject(this.#spec.errExpired);
      return;
    }

    this.#queue.leave(this, place);
    this.#place = undefined;
    this.#hasWaited = false;
    this.#isConfirming = false;
    this.#enqueue(claim);
  }

  #confirm(claim: Claim, place: QueuePlace): void {
    if (this.#isConfirming) return;
    this.#isConfirming = true;

    const isCurrent = (): boolean => !this.#isOver && this.#place === place;
    this.#queue.member.readIndex({
      waitsForLeader: true,
      onReady: () => {
        if (isCurrent()) this.#guarded(() => this.#acquire(claim, place));
      },
      onRejected: (error) => {
        if (!isCurrent()) return;
        this.#isConfirming = false;
        // Continue to wait after a change of leader, as long as the caller does.
        if (isTransient(error)) this.#confirm(claim, place);
        else this.#reject(error);
      },
    });
  }

  /**
   * Called when no key is ahead of ours.
   * @param isRewritten whether this call has just attached the key to its lease again.
   */
  #acquire(claim: Claim, place: QueuePlace, isRewritten = false): void {
    const row = this.#queue.reader.readRow(claim.key);
    if (row === undefined || rowCreateRevision(row) !== place.createRevision) {
      this.#onDeleted(claim, place);
      return;
    }

    const needsRewrite = !claim.mayAcquire(row) || (rowLease(row) !== this.#lease && !isRewritten);
    if (needsRewrite) {
      this.#rewrite(claim, row, undefined, ({ succeeded }) =>
        this.#acquire(claim, place, succeeded),
      );
    } else if (this.#finish()) {
      claim.onAcquired();
      this.#leave();
      this.#completion.onFirst(place, this.#queue.member.state.revision);
    }
  }

  #rewrite(claim: Claim, row: Uint8Array, value: Uint8Array | undefined, then: AfterWrite): void {
    const condition =
      this.#conflicts < exactAttemptsMax
        ? isUnchanged(claim.key, rowModRevision(row))
        : isCreated({ key: claim.key, createRevision: rowCreateRevision(row) });

    this.#write(claim, { value, condition }, (outcome) => {
      this.#conflicts = outcome.succeeded ? 0 : this.#conflicts + 1;
      then(outcome);
    });
  }

  /** @param then is called unless the call has ended. */
  #write(claim: Claim, fields: Omit<ClaimFields, "lease">, then: AfterWrite): void {
    this.#isWriting = true;
    this.#queue.commands.claim(
      claim,
      { ...fields, lease: this.#lease },
      {
        call: this.call,
        onDone: (outcome) => {
          this.#hasWritten ||= outcome.succeeded;
          this.#endWrite(() => then(outcome));
        },
        onRejected: (error) => {
          claim.isUncertain ||= isOutcomeUnknown(error);
          this.#endWrite(() => this.#reject(error));
        },
      },
    );
  }

  #endWrite(step: () => void): void {
    this.#isWriting = false;
    if (this.#isOver) this.#cleanUp();
    else this.#guarded(step);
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
    if (!this.#isWriting) this.#cleanUp();
    // A call that has written must not run again: the second run's error could promise that the
    // call had no effect.
    this.#completion.onRejected(toClientError(error, { mayRunAgain: !this.#hasWritten }));
  }

  /** Ends the call. Returns false if it had already ended. */
  #finish(): boolean {
    if (this.#isOver) return false;
    this.#isOver = true;
    this.#earlier?.stopWaiting();
    if (this.#place !== undefined) this.#queue.leave(this, this.#place);
    return true;
  }

  /** Removes what this call has written, so that the next one in the queue can continue. */
  #cleanUp(): void {
    // The key may have been overwritten without the lease, so a revocation is not enough.
    if (this.#lease === this.#spec.lease) this.#leave();
    else this.#queue.claims.revoke(this.#lease, () => this.#leave());
  }

  #leave(): void {
    const forget = (): void => this.#queue.forget(this);
    if (this.#claim === undefined) forget();
    else this.#queue.claims.leave(this.#claim, forget);
  }
}

type AfterWrite = (outcome: TxnOutcome) => void;

// Decides whether the calls on this member may acquire a lock with their key, or delete the key.
//
// Calls with the same name and lease share a key, on any member. A call that fails must never
// delete a key with which another call holds the lock, however late its command arrives. So each
// member *claims* the key by writing it in a transaction that requires a certain mod revision, or
// has a tag. Every member applies these transactions, and so can tell them from other writes, such
// as Proclaim.
//
// 1. A call acquires the lock only with a claim of its member, and only if no later claim was
//    written while another key was ahead.
// 2. A member deletes the key only if its claim is the last one, and no call can have acquired the
//    lock: the claim created the key, had another key ahead of it, or replaced such a claim of this
//    member.
// 3. The deletion compares the mod revision, so that it has no effect after a later claim. If the
//    key is written too often for that, it checks instead that another key is still ahead.
//
// For example, a call waits on member A. Its client cancels it, and repeats it on member B:
//
//   applied command                 A may acquire, delete    B may acquire, delete
//   A's claim creates the key       yes, yes                 no, no
//   B's claim, with a key ahead     no, no                   yes, yes
//   A's deletion, sent before that  has no effect, because B's claim changed the mod revision
//
// If no key is ahead of B's claim, the call on A may already hold the lock. Both members may then
// acquire it, since they share the key, and neither may delete it.
//
// The typed client (client/concurrency/queueKey.ts) writes claims too, but cannot tell those of
// others from other writes.

import { EtcdError } from "../../base/errors.ts";
import { callTagMin } from "../../base/queueKeys.ts";
import { rowCreateRevision, rowModRevision } from "../../protocol/proto/row.ts";
import type { QueueReader } from "./queueReader.ts";

export class Claim {
  readonly name: Uint8Array;
  readonly key: Uint8Array;
  /** The tag identifies this claim's commands, even those that are applied after their timeout. */
  readonly tag: number;

  /**
   * The calls on this member that use the key, including ended ones whose command is in progress.
   */
  calls = 0;
  /** Whether a command that writes the key has failed, but may still be applied. */
  isUncertain = false;
  /** Whether the cleanup that deletes the key is running. */
  isWithdrawing = false;
  /** The revision at which the cleanup of a failed call last deleted the key. */
  withdrawnRevision = 0;

  readonly #reader: QueueReader;
  /** The revision of this member's last claim. */
  #revision = 0;
  /** The state of rule 1. A call must still wait until no other key is ahead. */
  #allowsAcquisition = false;
  /** The state of rule 2: this member's claim is the last one, and no call can hold the lock. */
  #allowsDeletion = false;

  /** @param reader must not depend on the permissions of a caller. */
  constructor(reader: QueueReader, name: Uint8Array, key: Uint8Array, random: bigint) {
    this.#reader = reader;
    this.name = name;
    this.key = key;
    this.tag = callTagMin + Number(random % BigInt(callTagMin));
  }

  /** Implements rule 1. */
  mayAcquire(row: Uint8Array): boolean {
    return this.#allowsAcquisition && this.#covers(row);
  }

  onAcquired(): void {
    this.#allowsDeletion = false;
  }

  /**
   * Implements rule 2. The deletion can arrive at any time, so later calls must claim again.
   * @returns the key's row, if it may be deleted.
   */
  surrender(): Uint8Array | undefined {
    this.#allowsAcquisition = false;
    const row = this.#allowsDeletion
      ? this.#reader.readRow(this.key, { keysOnly: true })
      : undefined;
    return row && this.#covers(row) ? row : undefined;
  }

  /** Called when this member's claim has created the key. */
  onCreated(revision: number): void {
    this.#allowsAcquisition = true;
    this.#allowsDeletion = true;
    this.#revision = revision;
  }

  /** Called directly after any other claim was applied, so that all members see the same queue. */
  onClaimed(tag: number | undefined, revision: number): void {
    this.#update((row) => {
      const createRevision = rowCreateRevision(row);
      const isWaiting = (): boolean => this.#reader.hasPredecessor(this.name, createRevision);

      if (tag === this.tag) {
        const wasDeletable = this.#allowsDeletion && this.#covers(row);
        this.#allowsDeletion = wasDeletable || isWaiting();
        this.#allowsAcquisition = true;
        this.#revision = revision;
      } else {
        this.#allowsDeletion = false;
        this.#allowsAcquisition &&= !isWaiting();
      }
    });
  }

  /** A snapshot does not show whether the writes after `lastRevision` were claims. */
  onReplaced(lastRevision: number): void {
    this.#update((row) => {
      if (rowModRevision(row) > lastRevision) this.#drop();
    });
  }

  /** Whether the key has not been deleted since the claim. */
  #covers(row: Uint8Array): boolean {
    return rowCreateRevision(row) <= this.#revision;
  }

  #update(change: (row: Uint8Array) => void): void {
    try {
      const row = this.#reader.readRow(this.key, { keysOnly: true });
      if (row !== undefined) change(row);
    } catch (error) {
      // The member serves no reads during a log repair.
      if (!(error instanceof EtcdError)) throw error;
      this.#drop();
    }
  }

  #drop(): void {
    this.#allowsAcquisition = false;
    this.#allowsDeletion = false;
  }
}

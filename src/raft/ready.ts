// What the caller must do after a step, and in which order.
import type { LogIndex, MemberId, Term } from "../base/brand.ts";
import type { Message } from "./message.ts";
import type { Entry, HardState, RaftRole, RepairFloor, SnapshotMeta } from "./types.ts";

/** A linearizable read of this member may be served once `index` is applied. */
export interface ReadState {
  readonly requestId: number;
  readonly index: LogIndex;
}

/**
 * Identifies one write. Only `write` is unique, since a log may be truncated and grow back to the
 * same last index and term. Those two are only for diagnostics.
 */
export interface PersistMark {
  readonly term: Term;
  readonly index: LogIndex;
  /** Rises with each write that needs a sync; otherwise the number of the last completed one. */
  readonly write: number;
}

/**
 * Duties of the caller, in this order:
 * 1. send `messages`; they promise nothing about the local disk, so they may leave before it;
 * 2. hand `snapshot`, `hardState`, `entries`, `repair` and `repaired` to the log in one write;
 *    entries replace everything at or after the first one's index;
 * 3. when that write and all before it are durable, call `node.persisted(persist)` and only then
 *    send `messagesAfterPersist`; a Ready without a write still waits for the earlier ones;
 * 4. apply `committed` and call `node.applied(index)`; with a slow disk or held entries they may
 *    not be in the log yet, and the state machine must not be saved beyond `node.durableIndex`;
 * 5. call `node.advance()` once 2 was handed over; the next Ready may come before 3 is done.
 */
export interface Ready {
  readonly messages: readonly Message[];

  readonly snapshot: SnapshotMeta | undefined;
  /** The hard state, only if it has changed. */
  readonly hardState: HardState | undefined;
  readonly entries: readonly Entry[];
  /** The log was found to have lost acknowledged entries: this write stores the repair floor. */
  readonly repair: RepairFloor | undefined;
  /** The log again holds everything that was lost: this write removes its repair floor. */
  readonly repaired: boolean;
  /** False when only `commit` moved: then the write needs no sync. */
  readonly mustSync: boolean;
  /** The argument for `RaftNode.persisted`. */
  readonly persist: PersistMark;
  readonly messagesAfterPersist: readonly Message[];

  readonly committed: readonly Entry[];
  /** The entries after this index will soon be read to be applied, so the log should cache them. */
  readonly cacheAfter: LogIndex;
  /** The entries up to this index are being applied, and no peer needs them from this node. */
  readonly doneUpTo: LogIndex;
  readonly readStates: readonly ReadState[];
  /** Reads that failed because the leader was lost or changed. Retry with a new ID. */
  readonly readsLost: readonly number[];
}

/** Result of a proposal's first step; "accepted" does not promise that it will commit. */
export type ProposeResult = "accepted" | "forwarded" | "noLeader" | "overloaded" | "transferring";

/** Result of a change of membership; "busy" while another is unfinished or the leader is new. */
export type MembershipResult = "accepted" | "notLeader" | "transferring" | "busy" | "invalid";

/** A node's state, for status calls, logs and tests. */
export interface RaftStatus {
  readonly id: MemberId;
  readonly role: RaftRole;
  readonly term: Term;
  readonly vote: MemberId;
  readonly leader: MemberId;
  readonly commit: LogIndex;
  readonly applied: LogIndex;
  readonly lastIndex: LogIndex;
}

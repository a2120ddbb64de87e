// Types of consensus that other modules use. See the Raft thesis (Ongaro, 2014).
import type { LogIndex, MemberId, Term } from "../base/brand.ts";

/** What an entry carries. The numbers are on disk and on the wire: never reuse one. */
export const EntryKind = {
  /** Opaque bytes for the state machine (a batch of commands). */
  normal: 0,
  /**
   * Empty entry with which a new leader commits earlier entries (thesis 6.4). Later barriers of a
   * term carry a timestamp; see timestamp.ts.
   */
  barrier: 1,
  /** A change of membership, encoded by raft/membership.ts. */
  membership: 2,
} as const;
export type EntryKind = (typeof EntryKind)[keyof typeof EntryKind];

/** One entry of the log. `data` is never changed once the entry exists. */
export interface Entry {
  readonly term: Term;
  readonly index: LogIndex;
  readonly kind: EntryKind;
  readonly data: Uint8Array;
}

/** State that must survive a crash, besides the entries. */
export interface HardState {
  readonly term: Term;
  /** The candidate that this member voted for in this term, or 0n. */
  readonly vote: MemberId;
  readonly commit: LogIndex;
}

/** Voters and learners; `outgoing` is non-empty only within a joint change (thesis 4.3). */
export interface Membership {
  readonly voters: readonly MemberId[];
  readonly outgoing: readonly MemberId[];
  readonly learners: readonly MemberId[];
}

/** A membership and the index of the entry that created it; 0 for the initial one. */
export interface Configuration {
  readonly index: LogIndex;
  readonly membership: Membership;
}

/** Identifies a snapshot: the state up to and including `index`. */
export interface SnapshotMeta {
  readonly index: LogIndex;
  readonly term: Term;
  readonly membership: Membership;
}

/**
 * The last entry that a member may have acknowledged before its disk lost a part of the log. It
 * does not vote until it again holds everything committed up to there (see logRepair.ts).
 */
export interface RepairFloor {
  readonly index: LogIndex;
  readonly term: Term;
}

/**
 * The floor that a repair reaches last. Terms are compared first: the index of one floor with the
 * term of the other could be beyond the log of an idle leader, and the repair would not end.
 */
export function higherFloor(a: RepairFloor, b: RepairFloor): RepairFloor {
  return a.term > b.term || (a.term === b.term && a.index > b.index) ? a : b;
}

export type RaftRole = "follower" | "preCandidate" | "candidate" | "leader";

export interface InitialState {
  readonly hardState: HardState;
  readonly membership: Membership;
  /** The floor is present while the log lacks entries that this member acknowledged. */
  readonly repair?: RepairFloor | undefined;
}

/**
 * Synchronous reads of the log. The storage behind it may still be writing: entries of a Ready are
 * readable at once, but durable only after `persisted`.
 */
export interface LogReader {
  /** State on disk at boot. */
  initialState(): InitialState;
  /** Lowest index that `entries` can give; snapshot index + 1. */
  firstIndex(): LogIndex;
  /** Highest index; firstIndex - 1 when empty. */
  lastIndex(): LogIndex;
  /** Term of the entry at `index`, also for firstIndex - 1; undefined outside of that. */
  term(index: LogIndex): Term | undefined;
  /**
   * Entries in [from, to), limited to `bytesMax` of data but at least one entry.
   * Throws an AssertionFailure outside of [firstIndex, lastIndex + 1].
   */
  entries(range: { from: LogIndex; to: LogIndex; bytesMax: number }): readonly Entry[];
}

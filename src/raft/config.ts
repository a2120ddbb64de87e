// The configuration of a Raft node, and all limits of this module. Limits in bytes may be getters.
import { assert } from "../base/assert.ts";
import { type LogIndex, type MemberId, noMember, type Term } from "../base/brand.ts";
import type { Clock } from "../base/ports.ts";
import type { Configuration } from "./types.ts";

export interface RaftConfig {
  readonly id: MemberId;
  /** Each election timeout is drawn from [min, 2 * min) ticks. The value must be at least 3. */
  readonly electionTicksMin: number;
  /** Ticks between two heartbeats: at least 1, below `electionTicksMin`. */
  readonly heartbeatTicks: number;

  /** Maximum data bytes of one append. A larger entry is sent alone. */
  readonly maxAppendBytes: number;
  /** Maximum number of unacknowledged appends to one peer. */
  readonly inflightMax: number;
  /** Maximum unacknowledged data bytes to one peer; the last append may exceed it. */
  readonly inflightBytesMax: number;
  /** New proposals are rejected as "overloaded" once uncommitted data reaches this size. */
  readonly uncommittedBytesMax: number;
  /** Maximum data bytes of `Ready.committed`; a larger entry comes alone. Default: 1 MiB. */
  readonly committedBytesMax?: number;
  /**
   * If set, a peer that has fallen behind receives its backlog in portions of this size, one for
   * each call of `RaftNode.allowCatchUp`. Otherwise it receives a whole window at once.
   */
  readonly catchUpBytes?: number | undefined;
  /** Committed entries wait in the log for as long as this returns false. */
  readonly mayApply?: () => boolean;

  /** Run a pre-vote before raising the term (thesis 9.6). */
  readonly preVote: boolean;
  /** A leader without a quorum steps down; followers of a live leader ignore votes (thesis 6.2). */
  readonly checkQuorum: boolean;
  /** "lease" relies on ticks of equal length on all members, and needs `checkQuorum`. */
  readonly readMode: "readIndex" | "lease";
  /** This voter campaigns only after the others have had their chance; see failover.ts. */
  readonly isArbiter?: boolean;
  /** The first election after the boot need not wait for a timeout; see failover.ts. */
  readonly electsEarly?: boolean;

  /** Last index that the state machine has applied at boot. */
  readonly applied: LogIndex;
  /**
   * Configurations known to the state machine, ascending; the last one is in force at `applied`. If
   * missing or empty, raft reads them from the log: its base and all its entries.
   */
  readonly configurations?: readonly Configuration[];

  /** Unix time for timestamps (timestamp.ts); no decision depends on it. Default: no timestamps. */
  readonly wallClock?: Clock | undefined;
  /** The data of the barrier with which a leader begins its term (termMark.ts). Default: none. */
  readonly termMark?: () => Uint8Array;
  /** Returns the data of an entry that a new leader appends before any proposal or read. */
  readonly openingEntry?: (term: Term) => Uint8Array | undefined;
}

export const committedBytesMaxDefault = 1024 * 1024;

/** Maximum reads, from all members, that wait for a quorum round. Further reads are lost. */
export const readsPendingMax = 16_384;

/** Maximum pending reads that a follower forwards. A further read evicts the oldest. */
export const readsForwardedMax = 1_024;

/** Highest term accepted from a peer: far above real use, and safe to increment. */
export const termMax = 2 ** 52;

/** @throws {AssertionFailure} if a value is invalid. */
export function checkConfig(config: RaftConfig): void {
  assert(config.id !== noMember, "a member ID must not be 0");
  assert(config.electionTicksMin >= 3, "electionTicksMin is at least 3");
  assert(config.heartbeatTicks >= 1, "heartbeatTicks is at least 1");
  assert(
    config.heartbeatTicks < config.electionTicksMin,
    "heartbeatTicks is below electionTicksMin",
  );
  assert(config.maxAppendBytes > 0, "maxAppendBytes is positive");
  assert(config.inflightMax > 0 && config.inflightBytesMax > 0, "the window is positive");
  assert(config.uncommittedBytesMax > 0, "uncommittedBytesMax is positive");
  assert(config.readMode !== "lease" || config.checkQuorum, "lease reads need checkQuorum");
}

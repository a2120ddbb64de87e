// The history ID: a random number that identifies a cluster's data. Unlike the cluster ID, it
// differs between clusters with the same flags, and after a restore.
//
// A leader proposes it as the origin of a batch (command.ts), with a reserved incarnation. Every
// release stores the origins of batches and sends them in snapshots, so members that do not know
// about history IDs preserve them too. Snapshot files contain no origins, so a restored cluster
// gets a new ID.
//
//   member       the ID
//   incarnation  2^48 - 1
//   sequence     the rank; the ID with the highest rank is in force
import { MemberId, type Term } from "../../../base/brand.ts";
import type { Random } from "../../../base/ports.ts";
import type { BatchOrigin } from "../command.ts";

/** Real incarnations are Unix times in milliseconds, which reach this value in the year 10889. */
const reservedIncarnation = 2 ** 48 - 1;
const middleRank = 2 ** 47;

/**
 * A leader may propose an ID before it has applied an earlier one. Later terms have lower ranks, so
 * the first ID in the log stays in force.
 */
export const initialHistoryId = (term: Term, random: Random): BatchOrigin =>
  randomOrigin(middleRank - Math.min(term, middleRank - 1), random);

/** An ID that replaces those of all earlier terms. */
export const renewedHistoryId = (term: Term, random: Random): BatchOrigin =>
  randomOrigin(middleRank + Math.min(term, middleRank - 1), random);

function randomOrigin(rank: number, random: Random): BatchOrigin {
  const id = (BigInt(random.integer(2 ** 32)) << 32n) | BigInt(random.integer(2 ** 32));
  return { member: MemberId(id), incarnation: reservedIncarnation, sequence: rank };
}

export const isHistoryId = (origin: BatchOrigin): boolean =>
  origin.incarnation === reservedIncarnation;

export type RecoveryMethod = "restore" | "force-new-cluster";

/** Whether the origin is an ID from `renewedHistoryId`. */
export const isRenewedHistoryId = (origin: BatchOrigin): boolean =>
  isHistoryId(origin) && origin.sequence > middleRank;

/** @returns the IDs as 16 hexadecimal digits, by descending rank. The first one is in force. */
export function historyIdsAmong(origins: Iterable<BatchOrigin>): readonly string[] {
  const ranked = [...origins].filter(isHistoryId).sort((a, b) => b.sequence - a.sequence);
  return ranked.map(originIdText);
}

export const originIdText = ({ member }: BatchOrigin): string =>
  member.toString(16).padStart(16, "0");

export const isHistoryIdText = (text: string): boolean => /^[0-9a-f]{16}$/.test(text);

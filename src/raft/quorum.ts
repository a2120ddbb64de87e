// Pure arithmetic over sets of voters, without messages or time.
import { LogIndex, type MemberId } from "../base/brand.ts";
import type { Membership } from "./types.ts";

/** The smallest number that is more than half of `voterCount`. */
export const majorityOf = (voterCount: number): number => Math.floor(voterCount / 2) + 1;

/** Highest index stored by a majority of both halves (thesis 4.3). */
export function jointIndex(
  acked: ReadonlyMap<MemberId, LogIndex>,
  membership: Membership,
): LogIndex {
  return LogIndex(jointNumber(acked, membership));
}

/** Like `jointIndex`, for any counter that members acknowledge, such as read rounds. */
export function jointNumber(
  acked: ReadonlyMap<MemberId, number>,
  { voters, outgoing }: Pick<Membership, "voters" | "outgoing">,
): number {
  const incoming = majorityNumber(acked, voters);
  return outgoing.length === 0 ? incoming : Math.min(incoming, majorityNumber(acked, outgoing));
}

export type VoteResult = "won" | "lost" | "pending";

/**
 * Outcome of an election among `voters`.
 *
 * @param votes votes so far; those of non-voters do not count.
 * @returns "won" for no voters, as an empty half decides nothing.
 */
export function voteResult(
  votes: ReadonlyMap<MemberId, boolean>,
  voters: readonly MemberId[],
): VoteResult {
  let granted = 0;
  let rejected = 0;
  for (const id of voters) {
    const vote = votes.get(id);
    if (vote === true) granted++;
    if (vote === false) rejected++;
  }

  const majority = majorityOf(voters.length);
  if (voters.length === 0 || granted >= majority) return "won";
  return voters.length - rejected < majority ? "lost" : "pending";
}

/** A candidate must win both halves (thesis 4.3). */
export function jointVote(
  votes: ReadonlyMap<MemberId, boolean>,
  { voters, outgoing }: Membership,
): VoteResult {
  const incoming = voteResult(votes, voters);
  const leaving = voteResult(votes, outgoing);
  if (incoming === "lost" || leaving === "lost") return "lost";
  return incoming === "won" && leaving === "won" ? "won" : "pending";
}

/** Whether these members include a majority of both halves. */
export function areQuorum(ids: readonly MemberId[], { voters, outgoing }: Membership): boolean {
  return areMajority(ids, voters) && (outgoing.length === 0 || areMajority(ids, outgoing));
}

/** Whether these members include a majority of `voters`. */
export function areMajority(ids: readonly MemberId[], voters: readonly MemberId[]): boolean {
  let count = 0;
  for (const id of voters) {
    if (ids.includes(id)) count++;
  }
  return count >= majorityOf(voters.length);
}

/**
 * The highest number that a majority has reported (thesis 3.5). A silent member counts as 0. Without
 * voters there is no limit, so that an empty half of a joint configuration never delays the other.
 */
function majorityNumber(acked: ReadonlyMap<MemberId, number>, voters: readonly MemberId[]): number {
  if (voters.length === 0) return Number.MAX_SAFE_INTEGER;
  const majority = majorityOf(voters.length);

  // Quadratic, but the list is short, and sorting would allocate for every acknowledgement.
  let highest = 0;
  for (const id of voters) {
    const number = acked.get(id) ?? 0;
    if (number <= highest) continue;
    let count = 0;
    for (const other of voters) {
      if ((acked.get(other) ?? 0) >= number) count++;
    }
    if (count >= majority) highest = number;
  }
  return highest;
}

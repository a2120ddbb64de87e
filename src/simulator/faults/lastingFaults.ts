// Faults that last, for pairs in a cluster of five voters. A pair leaves three voters that are
// healthy and reach each other. Half of the seeds with five voters end with a pair. Large writes at
// a healthy voter must then regain their normal latency within 16 s and three elections.

import type { LastingFault } from "../seedConfig.ts";
import type { SimMember } from "../simMember.ts";
import type { PartialFaults } from "./partialFaults.ts";
import { slowLinkUs, slowSyncUs } from "./scenarios.ts";

export interface PairContext {
  readonly faults: PartialFaults;
  readonly leader: SimMember;
  readonly follower: SimMember;
  /** Two other followers, whose links to the leader may fail. */
  readonly linked: readonly SimMember[];
}

/** By then, writes have had normal latency for a while. */
export const pairRecoveryUs = 16_000_000;

export const lastingFaults: Readonly<Record<LastingFault, (context: PairContext) => void>> = {
  leaderDown: ({ leader }) => leader.crash("scenario"),
  leaderLosesLargeFrames: ({ faults, leader }) => loseLargeFrames(faults, leader),
  leaderLinksSlow: ({ faults, leader }) => faults.delay(leader, slowLinkUs),
  leaderLinksFlap: ({ faults, leader }) => faults.flap(leader),
  leaderDiskSlow: ({ leader }) => leader.disk.delaySyncs(slowSyncUs),
  leaderDiskHangs: ({ leader }) => leader.disk.hangUntilHealed(),
  twoLinksDown: ({ faults, leader, linked }) => faults.partition(leader, linked),
  twoLinksLoseLargeFrames: ({ faults, leader, linked }) => loseLargeFrames(faults, leader, linked),
  twoLinksSlow: ({ faults, leader, linked }) => faults.delay(leader, slowLinkUs, linked),
  followerDown: ({ follower }) => follower.crash("scenario"),
  followerLosesLargeFrames: ({ faults, follower }) => loseLargeFrames(faults, follower),
  followerLinksSlow: ({ faults, follower }) => faults.delay(follower, slowLinkUs),
  followerDiskSlow: ({ follower }) => follower.disk.delaySyncs(slowSyncUs),
  followerDiskHangs: ({ follower }) => follower.disk.hangUntilHealed(),
  followerDiskFull: ({ follower }) => follower.disk.exhaust(),
};

function loseLargeFrames(faults: PartialFaults, at: SimMember, peers?: readonly SimMember[]): void {
  faults.dropLargeFrames(at, "inbound", peers);
  faults.dropLargeFrames(at, "outbound", peers);
}

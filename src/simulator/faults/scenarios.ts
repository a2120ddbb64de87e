// Single faults in an otherwise healthy cluster, each with the recovery that it must have.

import type { ScenarioName, SeedConfig } from "../seedConfig.ts";
import type { SimMember } from "../simMember.ts";
import type { PartialFaults } from "./partialFaults.ts";

export interface ScenarioContext {
  readonly faults: PartialFaults;
  readonly leader: SimMember;
  readonly follower: SimMember;
  readonly all: readonly SimMember[];
  /** Lets time pass before the writes begin. */
  readonly run: (us: number) => void;
}

export interface Scenario {
  readonly inject: (context: ScenarioContext) => void;
  /** The number of new terms, and by how many it may be exceeded. */
  readonly elections: 0 | 1;
  readonly moreElections?: number;
  /** The time until writes have normal latency. It is absent if there is no healthy majority. */
  readonly recoveryMs?: number;
  /** The member that need not serve its clients. */
  readonly unavailable?: "leader" | "follower";
  readonly largeWrites?: "leader" | "follower";
  readonly requires?: (config: SeedConfig) => boolean;
}

export const slowSyncUs = 300_000;
/** Just below the time after which a member treats its store as stalled. */
export const slowStoreUs = 5_500_000;
export const slowLinkUs = 100_000;

/** An inline sync takes no virtual time. */
const hasTimedDisk = ({ disk }: SeedConfig): boolean => disk.log !== "inline";
const replaced = { elections: 1, unavailable: "leader" } as const;

export const scenarios: Readonly<Record<ScenarioName, Scenario>> = {
  leaderExits: {
    ...replaced,
    recoveryMs: 250,
    requires: ({ leaseReads }) => leaseReads === 0,
    inject: ({ faults, leader }) => {
      leader.crash("scenario");
      faults.reportExit(leader);
    },
  },
  leaderUnreachable: {
    ...replaced,
    recoveryMs: 1_200,
    inject: ({ faults, leader }) => faults.partition(leader),
  },
  leaderCannotSendLargeFrames: {
    ...replaced,
    recoveryMs: 4_000,
    largeWrites: "leader",
    inject: ({ faults, leader }) => faults.dropLargeFrames(leader, "outbound"),
  },
  leaderCannotReceiveLargeFrames: {
    ...replaced,
    recoveryMs: 4_000,
    largeWrites: "follower",
    inject: ({ faults, leader }) => faults.dropLargeFrames(leader, "inbound"),
  },
  leaderLinksFlap: {
    ...replaced,
    recoveryMs: 10_000,
    inject: ({ faults, leader }) => faults.flap(leader),
  },
  leaderLinksSlow: {
    ...replaced,
    recoveryMs: 10_000,
    inject: ({ faults, leader }) => faults.delay(leader, slowLinkUs),
  },
  leaderDiskSlow: {
    elections: 1,
    recoveryMs: 5_000,
    requires: hasTimedDisk,
    inject: ({ leader }) => leader.disk.delaySyncs(slowSyncUs),
  },
  leaderDiskHangs: {
    ...replaced,
    recoveryMs: 2_000,
    requires: hasTimedDisk,
    inject: ({ leader }) => leader.disk.hangUntilHealed(),
  },
  leaderDiskStallsOnce: {
    elections: 0,
    recoveryMs: 1_000,
    requires: hasTimedDisk,
    inject: ({ leader }) => leader.disk.hang(700_000),
  },
  leaderLinksFlapTwice: {
    elections: 0,
    recoveryMs: 4_000,
    inject: ({ faults, leader }) => faults.flap(leader, 2_000_000),
  },
  leaderDiskFull: { ...replaced, recoveryMs: 2_000, inject: ({ leader }) => leader.disk.exhaust() },
  leaderStoreSlow: {
    elections: 0,
    recoveryMs: 0,
    unavailable: "leader",
    inject: ({ leader }) => leader.disk.delayStore(slowStoreUs),
  },
  leaderDegradesAndRestarts: {
    // The leader may resign for its store and for its log, and regain its priority after each and
    // the restart.
    elections: 1,
    moreElections: 5,
    recoveryMs: 14_000,
    inject: ({ faults, leader, all }) => faults.degrade(leader, all),
  },
  followerDiskHangs: {
    elections: 0,
    recoveryMs: 0,
    unavailable: "follower",
    requires: hasTimedDisk,
    inject: ({ follower }) => follower.disk.hangUntilHealed(),
  },
  followerDiskFull: {
    elections: 0,
    recoveryMs: 0,
    unavailable: "follower",
    inject: ({ follower }) => follower.disk.exhaust(),
  },
  electedWithFullDisk: {
    // The transfer fails if the follower is an arbiter, or has already dropped an entry.
    elections: 0,
    moreElections: 2,
    recoveryMs: 3_500,
    unavailable: "follower",
    inject: ({ leader, follower, run }) => {
      follower.disk.exhaust();
      // An idle member notices it within a second.
      run(1_200_000);
      const completion = { onResult: () => {}, onRejected: () => {} };
      leader.withService((service) => service.transferLeadership(follower.id, completion));
      run(50_000);
    },
  },
  followerStoreHangs: {
    elections: 0,
    recoveryMs: 0,
    unavailable: "follower",
    inject: ({ follower }) => follower.disk.delayStore(Number.POSITIVE_INFINITY),
  },
  followerPartitionedFromLeader: {
    elections: 0,
    recoveryMs: 3_000,
    inject: ({ faults, leader, follower }) => faults.partition(leader, [follower]),
  },
  followerCannotSendToLeader: {
    elections: 0,
    recoveryMs: 3_000,
    inject: ({ faults, leader, follower }) => faults.mute(follower, leader),
  },
  falseExitAtOneFollower: {
    elections: 0,
    recoveryMs: 300,
    inject: ({ faults, leader, follower }) => faults.reportExit(leader, [follower]),
  },
  allDisksSlow: {
    elections: 0,
    requires: hasTimedDisk,
    inject: ({ all }) => {
      for (const { disk } of all) disk.delaySyncs(slowSyncUs);
    },
  },
  allLinksSlow: {
    elections: 0,
    inject: ({ faults, all }) => {
      for (const member of all) faults.delay(member, slowLinkUs);
    },
  },
  allLinksFlap: {
    elections: 0,
    inject: ({ faults, all }) => {
      for (const member of all) faults.flap(member);
    },
  },
  allLinksDropLargeFrames: {
    elections: 0,
    largeWrites: "leader",
    inject: ({ faults, all }) => {
      for (const member of all) faults.dropLargeFrames(member, "outbound");
    },
  },
  allOverloaded: {
    elections: 0,
    inject: ({ faults, all }) => {
      for (const member of all) faults.overload(member);
    },
  },
  leaderOverloaded: { elections: 0, inject: ({ faults, leader }) => faults.overload(leader) },
};

// Everything that one seed decides beforehand: size, network, disks, faults and load.
import type { Prng } from "../base/prng.ts";
import { drawFeatures, type Features } from "./features.ts";

/** Maximum clock drift with lease reads, in parts per 1000. Their two-tick margin allows more. */
const leaseDriftMax = 10;

/** The limit on requests during the faults. One seed in `fullLoadOneIn` has no limit. */
const requestBudget = 500;
const fullLoadOneIn = 8;

/** Probabilities are "one in N", where 0 means never. Times are virtual microseconds. */
export interface SeedConfig {
  readonly members: number;
  readonly faultsUs: number;
  /** The single fault that follows once the cluster has healed. */
  readonly scenario: ScenarioName;
  /** Two faults that take its place in a cluster of five voters; or none. */
  readonly faultPair: readonly LastingFault[];
  /** 1: members relay around failed links, as processes do; 0: they do not, like threads. */
  readonly relay: number;

  readonly network: NetworkConfig;
  readonly disk: DiskConfig;
  readonly faults: FaultConfig;
  readonly load: LoadConfig;
  readonly operator: OperatorConfig;
  readonly features: Features;

  /** A member's clock is off by at most this, in parts of 1000. */
  readonly driftMax: number;
  /** The bytes of written rows that a member keeps in memory. It reads the rest from its store. */
  readonly recentBytesMax: number;
  /** Deletions of so many keys are long. */
  readonly longDeleteKeysMin: number;
  /** The interval at which the remaining time of a lease is written to the log. */
  readonly leaseCheckpointSec: number;
  /** The entries after which a log is compacted. 0 is the default, which no run reaches. */
  readonly compactEntries: number;
  /** The longest time from the first event of a turn to its end. */
  readonly turnUsMax: number;
  /** Data bytes of one append to a peer. */
  readonly appendBytesMax: number;
  /** 1: leaders serve reads by lease, which limits clock drift and disables forced campaigns. */
  readonly leaseReads: number;
  /** Until then members campaign without pre-vote; then each is restarted with pre-vote on. */
  readonly preVoteFromUs: number;
  /** 1: the components that a tick skips get it too, and must have no timeout running. */
  readonly checksSkippedTicks: number;
}

export interface NetworkConfig {
  readonly delayUsMin: number;
  readonly delayUsMax: number;
  readonly loss: number;
  readonly duplicate: number;
  /** The odds that a frame may be overtaken by later ones. */
  readonly reorder: number;
}

export interface DiskConfig {
  /** The log is in memory, or in segment files that are synced inline or in the thread pool. */
  readonly log: "memory" | "inline" | "pooled";
  readonly syncUsMax: number;
  readonly storeUsMax: number;
  /** The odds that a write takes a hundred times longer. */
  readonly stall: number;
  /** The odds that a save of the log or a batch of the store fails, which stops the member. */
  readonly fail: number;
  /**
   * The odds that a crash corrupts the log (damage.ts) or loses the store. A majority always stays
   * intact, since damaged members do not vote.
   */
  readonly damage: number;
}

export interface OperatorConfig {
  /** Mean time between membership change requests; 0: none, and no spares. */
  readonly gapUs: number;
  /** Members that may be added, each once. */
  readonly spares: number;
  /** Removal requests for every five other changes. */
  readonly removes: number;
  /** The odds that a request is aimed at a member that considers itself the leader. */
  readonly targetLeaderOneIn: number;
  /** 1: what could cost the quorum is rejected, as in etcd. */
  readonly strict: number;
  /** 1: learners are promoted automatically. */
  readonly promote: number;
}

export interface FaultConfig {
  /** Mean time between faults; 0: none. */
  readonly gapUs: number;
  readonly downUsMax: number;
  readonly pauseUsMax: number;
  readonly partitionUsMax: number;
  /** The odds that an election is followed at once by a partition around the new leader. */
  readonly partitionAtElection: number;
  /** The relative frequency of each kind. */
  readonly weights: Readonly<Record<FaultKind, number>>;
}

const sometimes = (random: Prng): number => (random.oneIn(2) ? random.integer(4) : 0);
const always = (random: Prng): number => 1 + sometimes(random);
const zeroOrOne = (random: Prng): number => random.integer(2);

/** The kinds of faults, and how a seed draws the weight of each. */
const weightDraws = {
  crash: sometimes,
  crashLeader: sometimes,
  crashAll: (random: Prng): number => (random.oneIn(4) ? 1 : 0),
  crashLoop: sometimes,
  crashAtSite: always,
  stop: sometimes,
  campaign: sometimes,
  transfer: sometimes,
  pause: sometimes,
  split: sometimes,
  isolate: sometimes,
  isolateLeader: sometimes,
  delayThenIsolate: sometimes,
  cutOneWay: sometimes,
  slowLink: sometimes,
  heal: always,
  slowDisk: sometimes,
  fullDisk: zeroOrOne,
  clock: zeroOrOne,
  falseExit: zeroOrOne,
  flapLeader: zeroOrOne,
  dropLargeFrames: zeroOrOne,
  partitionFromLeader: zeroOrOne,
  slowLeaderDisk: zeroOrOne,
  hangDisk: zeroOrOne,
  rollBack: sometimes,
  reconnect: sometimes,
};
export type FaultKind = keyof typeof weightDraws;
export const faultKinds = Object.keys(weightDraws) as readonly FaultKind[];

/** See scenarios.ts. */
export const scenarioNames = [
  "leaderExits",
  "leaderUnreachable",
  "leaderCannotSendLargeFrames",
  "leaderCannotReceiveLargeFrames",
  "leaderLinksFlap",
  "leaderLinksSlow",
  "leaderDiskSlow",
  "leaderDiskHangs",
  "leaderDiskStallsOnce",
  "leaderLinksFlapTwice",
  "leaderDiskFull",
  "leaderStoreSlow",
  "leaderDegradesAndRestarts",
  "followerDiskHangs",
  "followerDiskFull",
  "electedWithFullDisk",
  "followerStoreHangs",
  "followerPartitionedFromLeader",
  "followerCannotSendToLeader",
  "falseExitAtOneFollower",
  "allDisksSlow",
  "allLinksSlow",
  "allLinksFlap",
  "allLinksDropLargeFrames",
  "allOverloaded",
  "leaderOverloaded",
] as const;
export type ScenarioName = (typeof scenarioNames)[number];

/** See lastingFaults.ts. */
export const lastingFaultNames = [
  "leaderDown",
  "leaderLosesLargeFrames",
  "leaderLinksSlow",
  "leaderLinksFlap",
  "leaderDiskSlow",
  "leaderDiskHangs",
  "twoLinksDown",
  "twoLinksLoseLargeFrames",
  "twoLinksSlow",
  "followerDown",
  "followerLosesLargeFrames",
  "followerLinksSlow",
  "followerDiskSlow",
  "followerDiskHangs",
  "followerDiskFull",
] as const;
export type LastingFault = (typeof lastingFaultNames)[number];

export interface LoadConfig {
  readonly clients: number;
  readonly keys: number;
  readonly thinkUsMax: number;
  /** The odds that a client gives up a request before its response. */
  readonly giveUp: number;
  /** The odds that a value has several kilobytes. */
  readonly large: number;
  readonly serializable: number;
  readonly compact: number;
  readonly leaseClients: number;
  readonly lockClients: number;
  /** How long the load continues after healing. 0 tests retransmission in an idle cluster. */
  readonly afterUs: number;
  readonly watchClients: number;
  /** Maximum interval between reads of the first watch client; later clients are slower. */
  readonly readUsMax: number;
}

export function drawConfig(random: Prng): SeedConfig {
  const config = withoutConflicts(drawAll(random));
  return random.oneIn(fullLoadOneIn) ? config : withinRequestBudget(config);
}

/** A few busy seeds would otherwise take time that is better spent on more combinations. */
function withinRequestBudget(config: SeedConfig): SeedConfig {
  const { load, faultsUs } = config;
  const thinkUsMax = Math.max(
    load.thinkUsMax,
    Math.round((2 * load.clients * faultsUs) / requestBudget),
  );
  return { ...config, load: { ...load, thinkUsMax } };
}

/** Disables settings that conflict with each other. */
export function withoutConflicts(config: SeedConfig): SeedConfig {
  const { operator, leaseReads, disk, faults, driftMax } = config;
  const { weights } = faults;
  const needsRelay =
    config.scenario === "followerPartitionedFromLeader" ||
    config.scenario === "followerCannotSendToLeader";

  return {
    ...config,
    ...(needsRelay && { relay: 1 }),
    // The minority that may be damaged is undefined while the membership changes.
    disk: operator.gapUs === 0 ? disk : { ...disk, damage: 0 },
    // Lease reads assume bounded clock drift and no early campaigns.
    ...(leaseReads > 0 && {
      driftMax: Math.min(driftMax, leaseDriftMax),
      faults: { ...faults, weights: { ...weights, campaign: 0 } },
    }),
  };
}

function drawAll(random: Prng): SeedConfig {
  const pick = (...values: readonly number[]): number => values[random.integer(values.length)] ?? 0;
  const weights = drawWeights(random);
  return {
    members: pick(1, 3, 3, 3, 3, 3, 3, 5, 5),
    faultsUs: pick(8, 15, 25) * 1e6,
    network: {
      delayUsMin: pick(20, 200),
      delayUsMax: pick(300, 2_000, 20_000, 80_000),
      loss: pick(0, 0, 50, 10),
      duplicate: pick(0, 100, 10),
      reorder: pick(0, 100, 5),
    },
    disk: {
      log: drawLog(random),
      syncUsMax: pick(50, 1_000, 10_000, 60_000),
      storeUsMax: pick(500, 20_000, 500_000),
      stall: pick(0, 0, 300, 50),
      fail: pick(0, 0, 0, 2_000),
      damage: pick(0, 0, 3, 10),
    },
    faults: {
      gapUs: pick(0, 100_000, 300_000, 1_000_000, 3_000_000),
      downUsMax: pick(5_000, 500_000, 4_000_000),
      pauseUsMax: pick(200_000, 3_000_000),
      partitionUsMax: pick(500_000, 3_000_000, 10_000_000),
      partitionAtElection: pick(0, 0, 0, 5),
      weights,
    },
    load: {
      clients: pick(1, 3, 5, 8),
      keys: pick(1, 2, 4, 10, 40),
      thinkUsMax: pick(20_000, 100_000, 300_000, 1_000_000),
      giveUp: pick(0, 0, 20),
      large: pick(0, 20),
      serializable: pick(2, 5, 20),
      compact: pick(0, 0, 100, 20),
      leaseClients: pick(0, 0, 1, 4),
      lockClients: pick(0, 0, 1, 3),
      afterUs: pick(2_000_000, 2_000_000, 2_000_000, 0),
      watchClients: pick(0, 1, 2, 3),
      readUsMax: pick(1_000, 50_000, 700_000),
    },
    scenario: scenarioNames[random.integer(scenarioNames.length)] ?? "leaderExits",
    faultPair: random.oneIn(2) ? drawFaultPair(random) : [],
    driftMax: pick(0, 10, 150),
    recentBytesMax: pick(0, 2_000, 16 << 20),
    longDeleteKeysMin: pick(1, 2, 2_048),
    leaseCheckpointSec: pick(1, 300),
    compactEntries: pick(0, 0, 2, 10, 40),
    turnUsMax: pick(1, 50, 1_000),
    preVoteFromUs: pick(0, 0, 0, 4_000_000),
    appendBytesMax: pick(1 << 20, 1 << 20, 100),
    leaseReads: pick(0, 0, 0, 1),
    relay: pick(0, 0, 1),
    operator: {
      gapUs: pick(0, 0, 300_000, 1_500_000),
      spares: pick(1, 3),
      removes: pick(1, 1, 3),
      targetLeaderOneIn: pick(0, 2),
      strict: pick(0, 1, 1),
      promote: pick(0, 0, 1),
    },
    features: drawFeatures(random),
    checksSkippedTicks: pick(0, 0, 1),
  };
}

function drawFaultPair(random: Prng): readonly LastingFault[] {
  const names = [...lastingFaultNames];
  const draw = (): readonly LastingFault[] => names.splice(random.integer(names.length), 1);
  return [...draw(), ...draw()];
}

function drawLog(random: Prng): DiskConfig["log"] {
  const kind = random.integer(8);
  if (kind >= 4) return "memory";
  return kind === 0 ? "inline" : "pooled";
}

/** A seed with a few frequent fault kinds finds more than one with all kinds. */
function drawWeights(random: Prng): FaultConfig["weights"] {
  const weights = faultKinds.map((kind) => [kind, weightDraws[kind](random)]);
  return Object.fromEntries(weights);
}

/** One line per group, for a failing seed. */
export function describeConfig(config: SeedConfig): readonly string[] {
  return Object.entries(config).map(([name, value]) =>
    typeof value !== "object" ? `${name} ${value}` : `${name} ${describeGroup(value)}`,
  );
}

const describeGroup = (group: object): string =>
  Object.entries(group)
    .map(([name, value]) =>
      typeof value === "object" ? `${name}=(${describeGroup(value)})` : `${name}=${value}`,
    )
    .join(" ");

// Injects one fault or two into the healed cluster. Liveness: a healthy majority commits within the
// scenario's bound, and then passes the checks of service.ts while the fault continues. Churn:
// there are no more elections than the fault requires.
import type { Prng } from "../../base/prng.ts";
import type { OperationState } from "../clients/operation.ts";
import type { SimCluster } from "../cluster.ts";
import { lastingFaults, pairRecoveryUs } from "../faults/lastingFaults.ts";
import { type Scenario, scenarios } from "../faults/scenarios.ts";
import { isArbiterIn } from "../features.ts";
import type { SimMember } from "../simMember.ts";
import { checkConverges, highestTerm } from "./progress.ts";
import { checkService } from "./service.ts";
import { check } from "./violation.ts";

/** The gap is not a multiple of the tick, so that writes arrive in all of its phases. */
const writeGapUs = 130_000;
const normalLatencyUs = 50_000;
/** How long the cluster is observed after its recovery is due. */
const afterRecoveryUs = 1_500_000;
/** How long it is observed if there is no healthy majority. */
const observeUs = 9_000_000;
/** Time for measurements of earlier faults to be discarded. */
const settleUs = 3_000_000;
/** This deadline covers the longest backoff that earlier faults can have caused. */
const preferredLeadsUs = 700_000_000;

/** Each faulty member may lead once, and one election may fail. */
const pairElectionsMax = 3;
/** An arbiter with the newest log campaigns last, and then hands over with another election. */
const arbiterDelayMs = 1_300;

interface Roles {
  readonly leader: SimMember;
  readonly follower: SimMember;
  /** The remaining voters. */
  readonly others: readonly SimMember[];
}

export function checkAvailability(cluster: SimCluster, random: Prng): void {
  const { config, faults, checkers, members } = cluster;
  const voterCount = checkers.membership.voters.length;
  const scenario = scenarios[config.scenario];
  const hasPair = voterCount === 5 && config.faultPair.length > 0;

  if (hasPair) {
    checkPair(cluster, settle(cluster, random));
  } else if (voterCount >= 3 && scenario.requires?.(config) !== false) {
    checkScenario(cluster, scenario, settle(cluster, random));
  } else {
    for (const { clock } of members) clock.setRate(1);
    checkService(cluster, "no fault", members);
  }

  faults.end();
  checkConverges(cluster);
}

function settle(cluster: SimCluster, random: Prng): Roles {
  const { members } = cluster;
  for (const member of members) {
    member.clock.setRate(1);
    // Members that started together would otherwise tick together.
    member.pause(random.integer(2 * writeGapUs));
  }

  checkPreferredLeads(cluster);
  checkArbiterFollows(cluster);
  cluster.run(settleUs + random.integer(writeGapUs));

  const leader = members.find(({ member }) => member?.service.status().role === "leader");
  const followers = members.filter(
    (each) => each !== leader && !each.member?.service.status().isLearner,
  );
  const follower = followers[random.integer(followers.length)];
  check(leader !== undefined && follower !== undefined, "liveness", () => "there is no leader");
  return { leader, follower, others: followers.filter((each) => each !== follower) };
}

/** Large writes at the one voter that no fault concerns must regain their normal latency. */
function checkPair(cluster: SimCluster, { leader, follower, others }: Roles): void {
  const { members, config, faults, queue, workload } = cluster;
  // Leadership is not transferred to an arbiter for the sake of latency.
  const healthy = others.find((each) => each !== findVotingArbiter(cluster)) ?? leader;
  const linked = others.filter((each) => each !== healthy);
  const name = config.faultPair.join(" and ");
  const termBefore = highestTerm(members);

  cluster.sites.count("faultPair");
  for (const fault of config.faultPair) {
    lastingFaults[fault]({ faults: faults.partial, leader, follower, linked });
  }

  const endUs = queue.nowUs + pairRecoveryUs;
  for (let normalSinceUs = queue.nowUs; queue.nowUs < normalSinceUs + afterRecoveryUs;) {
    check(queue.nowUs < endUs, "liveness", () => `${name}: writes at m${healthy.id} are overdue`);

    let isDone = false;
    const onEnd = (state: OperationState): void => {
      isDone = state === "done";
    };
    workload.probe(healthy, onEnd, { isLarge: true });
    cluster.run(normalLatencyUs);

    if (!isDone) normalSinceUs = queue.nowUs;
    cluster.run(writeGapUs - normalLatencyUs);
  }

  const electionCount = highestTerm(members) - termBefore;
  const electionsMax = findVotingArbiter(cluster) ? 2 * pairElectionsMax : pairElectionsMax;
  check(electionCount <= electionsMax, "churn", () => `${name}: ${electionCount} elections`);
  checkService(cluster, name, [healthy]);
}

function checkScenario(cluster: SimCluster, scenario: Scenario, roles: Roles): void {
  const { members, config, faults, queue } = cluster;
  const { leader } = roles;
  const { recoveryMs, unavailable, largeWrites, elections, moreElections = 0 } = scenario;
  const serving = members.filter((each) => each !== (unavailable && roles[unavailable]));
  const termBefore = highestTerm(members);

  cluster.sites.count(`scenario.${config.scenario}`);
  scenario.inject({ ...roles, faults: faults.partial, all: members, run: (us) => cluster.run(us) });
  if (largeWrites) cluster.workload.probe(roles[largeWrites], () => {}, { isLarge: true });

  const mayArbiterLead = unavailable === "leader" && findVotingArbiter(cluster) !== undefined;
  const delayMs = mayArbiterLead ? arbiterDelayMs : 0;
  const recoveredUs = queue.nowUs + 1_000 * (delayMs + (recoveryMs ?? Number.POSITIVE_INFINITY));
  const endUs = recoveryMs === undefined ? queue.nowUs + observeUs : recoveredUs + afterRecoveryUs;
  for (let i = 0; queue.nowUs < endUs; i++) {
    write(cluster, serving[i % serving.length] ?? leader, recoveredUs);
    cluster.run(writeGapUs);
  }

  const electionCount = highestTerm(members) - termBefore;
  const electionsMax = elections + moreElections + (mayArbiterLead ? 1 : 0);
  const describe = (): string =>
    `${config.scenario}: ${electionCount} elections, expected ${elections}`;
  check(electionCount <= electionsMax, "churn", describe);
  check(electionCount >= elections, "liveness", describe);

  if (recoveryMs !== undefined) {
    checkService(cluster, config.scenario, serving);
  } else {
    faults.end();
    checkConverges(cluster);
    checkService(cluster, `after ${config.scenario}`, members);
  }
}

function checkPreferredLeads(cluster: SimCluster): void {
  const { members, config, queue, checkers } = cluster;
  const preferred = members.find(({ id }) => Number(id) === config.features.preferredLeader);
  if (preferred === undefined || !checkers.membership.voters.includes(preferred.id)) return;

  const endUs = queue.nowUs + preferredLeadsUs;
  while (preferred.member?.service.status().role !== "leader") {
    check(queue.nowUs < endUs, "liveness", () => `m${preferred.id} has priority but does not lead`);
    cluster.run(writeGapUs);
  }
}

function findVotingArbiter({ members, config, checkers }: SimCluster): SimMember | undefined {
  const { voters } = checkers.membership;
  return members.find(({ id }) => isArbiterIn(config.features, id) && voters.includes(id));
}

function checkArbiterFollows(cluster: SimCluster): void {
  const { queue } = cluster;
  const arbiter = findVotingArbiter(cluster);
  const endUs = queue.nowUs + preferredLeadsUs;
  while (arbiter?.member?.service.status().role === "leader") {
    check(queue.nowUs < endUs, "liveness", () => `m${arbiter.id} is an arbiter but leads`);
    cluster.run(writeGapUs);
  }
}

/** A write may be rejected before `recoveredUs`, but must not remain open after it. */
function write(cluster: SimCluster, member: SimMember, recoveredUs: number): void {
  const { queue, workload, config } = cluster;
  if (!member.isUp && queue.nowUs < recoveredUs) return;

  let isSettled = false;
  workload.probe(member, (state) => {
    isSettled = state === "done" || queue.nowUs < recoveredUs;
  });

  // With a small budget, one large entry fills the window of a member whose log is slow.
  const waitsForOwnLog = member.disk.isLogSlow && config.features.memoryBytes > 0;
  if (!Number.isFinite(recoveredUs) || waitsForOwnLog) return;

  // If a voter of the chosen quorum stalls, the others get the entry only after the deferral.
  const latencyUs = normalLatencyUs + 1_000 * config.features.timers;
  queue.after(Math.max(latencyUs, recoveredUs - queue.nowUs), () =>
    check(isSettled, "liveness", () => `${config.scenario}: a write at m${member.id} is overdue`),
  );
}

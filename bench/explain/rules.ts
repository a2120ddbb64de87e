// One rule for each cause of a limit. The rules are tried in order: a saturated resource lengthens
// every other wait, so the rules for saturation come before those that look at where requests wait.
import { maxOf } from "../../src/base/collections/extremes.ts";
import { digits, integerText, percentText } from "../report/table.ts";
import { achievedShareMin, generatorBusyMax } from "../result.ts";
import { counted } from "../targets/setup.ts";
import {
  demandOf,
  type Evidence,
  type MachineEvidence,
  maxBy,
  measuresDisk,
  medianBy,
  type Thread,
} from "./evidence.ts";
import {
  type Band,
  type Cause,
  type Limit,
  type MemberEvidence,
  stageNames,
} from "./explanation.ts";
import { sumOfStages } from "./stages.ts";

/** The evidence, and the operations whose latency is to be explained. */
export interface Question extends Evidence {
  readonly band: Band | undefined;
  /** The name of the band in a sentence, for example "the median request". */
  readonly subject: string;
  /** A member's name, if the evidence covers only that member and the operations it served. */
  readonly only?: string;
}

/** A thread or a machine that is busy for this share of the time is saturated. */
const saturatedShare = generatorBusyMax;
/** Below this share, it has spare capacity. Between the two, the evidence is unclear. */
const relaxedShare = 0.7;
const throttledShareMin = 0.25;
const runQueueShareMin = 0.4;
/** From this share in the run queue on, the measured syncs include much waiting for a core. */
const contendedShareMin = 0.15;

/** Shorter syncs and round trips mean a local disk and network, which more clients can share. */
const slowMsMin = 2;
/** Waiting for a core does not make even the fastest commit of a run take this long. */
export const certainlySlowMsMin = 5;
/** A write waits for up to two rounds, each with two syncs or round trips. */
const waitsPerWriteMax = 5;

/** This is about one page for every tenth operation. */
const fetchedBytesPerOperationMin = 400;
/** If the slowest 1% take this many times the median, they use much of the clients' time. */
const stallFactorMin = 10;
const rateShareMin = 0.95;
/** The advice names a function that takes this share of the members' CPU time. */
const hotShareMin = 0.25;

type Rule = (question: Question) => Limit | undefined;

const rules: readonly Rule[] = [
  cpuQuota,
  busyThread,
  storeReads,
  storeFetches,
  alwaysSlowDiskOrNetwork,
  distantClient,
  busyMachine,
  slowDiskOrNetworkWithFreeCores,
  lockContention,
];

/** @returns undefined if no resource accounts for the latency. */
export function findBottleneck(question: Question): Limit | undefined {
  for (const rule of rules) {
    const limit = rule(question);
    if (limit !== undefined) return limit;
  }
  return undefined;
}

const limit = (cause: Cause, subject: string, reason: string, advice: string): Limit => ({
  cause,
  sentence: `The limit is ${subject}: ${reason}.`,
  advice,
});

export const unclear = (reason: string, advice: string): Limit => ({
  cause: "unclear",
  sentence: `The limit is unclear: ${reason}.`,
  advice,
});

/** The members that meet a condition. A minority of followers without clients delays no request. */
function affected<Member extends MemberEvidence>(
  members: readonly Member[],
  condition: (member: Member) => boolean,
): readonly Member[] {
  const found = members.filter(condition);
  if (2 * found.length >= members.length || members.every(({ stages }) => !stages)) return found;
  return found.filter(({ isLeader, stages }) => isLeader || stages);
}

function cpuQuota(evidence: Evidence): Limit | undefined {
  const throttled = affected(
    evidence.members,
    ({ throttledShare = 0 }) => throttledShare >= throttledShareMin,
  );
  const member = maxBy(throttled, ({ throttledShare }) => throttledShare);
  if (member === undefined) return undefined;

  return limit(
    "CPU limit",
    "a CPU limit",
    `the control group of ${member.name} used up its quota in ${percentText(member.throttledShare)} of the scheduling periods`,
    `Raise or remove the CPU limit.${hotFunction(evidence)}`,
  );
}

/** Whether a thread always had work, and ran for clearly longer than it waited for a core. */
const isSaturated = ({ cpuShare = 0, runQueueShare = 0 }: Thread): boolean =>
  cpuShare >= saturatedShare ||
  (cpuShare + runQueueShare >= saturatedShare + 0.05 && cpuShare >= 1.5 * runQueueShare);

function threadText({ cpuShare, runQueueShare = 0 }: Thread): string {
  const ran = `ran for ${percentText(cpuShare)} of the time`;
  return runQueueShare >= 0.1
    ? `${ran} and waited for a core for ${percentText(runQueueShare)}`
    : ran;
}

function roleOf({ isLeader }: MemberEvidence): "leader" | "follower" | "member" {
  if (isLeader === undefined) return "member";
  return isLeader ? "leader" : "follower";
}

function busyThread(evidence: Evidence): Limit | undefined {
  const { generator } = evidence;
  // Without /proc, the CPU time is estimated as the active time minus the time spent in the log.
  const members = evidence.members.map((member) => ({
    ...member,
    cpuShare: member.cpuShare ?? Math.max(0, (member.activeShare ?? 0) - (member.logShare ?? 0)),
  }));
  // All members apply the same entries. If about equally busy, the others wait for the leader.
  const member = maxBy(
    affected(members, isSaturated),
    ({ cpuShare, isLeader }) => cpuShare + (isLeader ? 0.1 : 0),
  );

  const busiestShare = maxOf([0, ...members.map(({ cpuShare }) => cpuShare)]);
  if (isSaturated(generator) && generator.cpuShare > (member?.cpuShare ?? 0)) {
    const comparison =
      busiestShare > 0 ? `, and the busiest member ran for ${percentText(busiestShare)}` : "";
    return limit(
      "load generator",
      "the load generator",
      `its thread ${threadText(generator)}${comparison}`,
      "Add threads with --generators, or generate the load on other machines.",
    );
  }
  if (member === undefined) return undefined;

  const role = roleOf(member);
  const advice = {
    leader:
      "A member uses one thread: use a faster core, combine writes in transactions, or connect more clients to the followers.",
    follower: "Spread the clients over all members, or give this member a faster core.",
    member: "A member uses one thread: use a faster core, or spread the clients over all members.",
  }[role];
  return limit(
    `${role}'s thread`,
    `${role === "leader" ? "the" : "a"} ${role}'s thread`,
    `${member.name} ${threadText(member)}`,
    `${advice}${hotFunction(evidence)}`,
  );
}

/** The store is mapped into memory, so a thread reads it from the disk through page faults. */
function storeReads({ members }: Evidence): Limit | undefined {
  const computeBlockedShare = (member: MemberEvidence): number => {
    const { activeShare = 0, cpuShare = 1, runQueueShare = 0, majorFaultsPerSec = 0 } = member;
    return majorFaultsPerSec >= 10 ? activeShare - cpuShare - runQueueShare : 0;
  };
  const member = maxBy(
    affected(members, (one) => computeBlockedShare(one) >= 0.5),
    computeBlockedShare,
  );
  if (member === undefined) return undefined;

  return limit(
    "disk",
    "the disk",
    `the thread of ${member.name} was blocked for ${percentText(computeBlockedShare(member))} of the time, while it read ${integerText(member.majorFaultsPerSec)} pages per second that were not in memory`,
    readAdvice,
  );
}

/** Once a member has noticed such faults, other threads fetch the rows, and only the reads wait. */
function storeFetches({ members, stages, perSec }: Evidence): Limit | undefined {
  const member = maxBy(members, ({ diskReadBytesPerSec }) => diskReadBytesPerSec);
  const bytesPerSec = member?.diskReadBytesPerSec ?? 0;
  if (member === undefined || stages === undefined) return undefined;
  if (bytesPerSec < fetchedBytesPerOperationMin * perSec) return undefined;

  const { median, slowest } = stages;
  // A volume with a limit serves most reads at once, and then none until its next period.
  const bands =
    slowest.latencyMs >= stallFactorMin * median.latencyMs ? [median, slowest] : [median];
  const band = bands.find(
    ({ latencyMs, stagesMs: { read = 0 } }) => read >= Math.max(slowMsMin, latencyMs / 2),
  );
  if (band === undefined) return undefined;

  const subject = band === median ? "the median operation" : "the slowest operations";
  return limit(
    "disk",
    "the disk",
    `${member.name} read ${digits(bytesPerSec / 1e6)} MB per second that were not in memory, and ${subject} waited ${digits(band.stagesMs.read)} of ${digits(band.latencyMs)} ms for rows`,
    readAdvice,
  );
}

const readAdvice = "Add memory for the page cache, or use a disk with faster reads.";

function busyMachine(evidence: Question): Limit | undefined {
  const { machine, members, generator, rate, band, only } = evidence;
  // If requests wait for the CPU, some thread is ready to run for as long as one is in progress.
  const inProgressShare =
    rate > 0 ? Math.min(1, (rate * (band?.latencyMs ?? evidence.medianMs)) / 1000) : 1;
  const demand = [generator, ...members].reduce((sum, thread) => sum + demandOf(thread), 0);
  if (only || (members.length > 0 && demand < relaxedShare * inProgressShare)) return undefined;

  const advice = `Give each member and the load generator a core of its own.${hotFunction(evidence)}`;
  if (machine !== undefined && busyShareOf(machine) >= saturatedShare) {
    const others = machine.others >= 0.1 ? `, other work ${digits(machine.others)}` : "";
    return limit(
      "CPU limit",
      "the machine's CPU",
      `its ${counted(machine.cores, "core")} ${machine.cores === 1 ? "was" : "were"} ${percentText(busyShareOf(machine))} busy (members ${digits(machine.members)}, load generator ${digits(machine.generators)}${others})`,
      machine.others > machine.members
        ? `Stop the other work, and repeat the run.${hotFunction(evidence)}`
        : advice,
    );
  }

  const waiting = affected(members, ({ runQueueShare = 0 }) => runQueueShare >= runQueueShareMin);
  const member = maxBy(waiting, ({ runQueueShare }) => runQueueShare);
  if (member === undefined) return undefined;
  return limit("CPU limit", "the members' CPU", `${member.name} ${threadText(member)}`, advice);
}

/** A busy machine lengthens the mean sync and round trip, but hardly the shortest ones. */
function alwaysSlowDiskOrNetwork(question: Question): Limit | undefined {
  const { members, stages, band } = question;
  const isCertain = (fastestMs = 0): boolean =>
    fastestMs >= certainlySlowMsMin && waitsPerWriteMax * fastestMs >= (band?.latencyMs ?? 0);
  if (!isCertain(stages?.commitMsMin ?? stages?.replicationMsMin)) return undefined;

  const found = slowDiskOrNetwork(question);
  const syncMs = medianBy(members, (one) =>
    measuresDisk(one) ? (one.syncMsMin ?? one.syncMs) : 0,
  );
  return found?.cause === "disk" && syncMs < certainlySlowMsMin ? undefined : found;
}

function slowDiskOrNetworkWithFreeCores(question: Question): Limit | undefined {
  const { members, machine, only } = question;
  const isContended =
    medianBy(members, ({ runQueueShare }) => runQueueShare) >= contendedShareMin ||
    (machine !== undefined && busyShareOf(machine) >= saturatedShare);
  // The figures of a single member have already been compared with those of the others.
  return isContended && !only ? undefined : slowDiskOrNetwork(question);
}

function slowDiskOrNetwork({ members, stages, band, subject, only }: Question): Limit | undefined {
  if (stages === undefined || band === undefined) return undefined;

  const { latencyMs, stagesMs } = band;
  const waits = ["write window", "batching", "forwarding", "log sync", "quorum"] as const;
  // A member that blocks in a sync leaves requests in its sockets, so they also wait outside it.
  const waitShare = sumOfStages(stagesMs, waits) / latencyMs;

  // A commit needs a majority, so one slow disk of three does not delay it.
  const meanSyncMs = medianBy(members, (member) => member.syncMs);
  // On a member whose log lags behind the others, linearizable reads wait for it too.
  const waitsForLog = only ? 4 * latencyMs >= meanSyncMs : stagesMs["log sync"] !== undefined;
  const syncMs = waitsForLog ? meanSyncMs : 0;
  const logShare = waitsForLog ? medianBy(members, (member) => member.logShare) : 0;

  const roundTripMs = Math.min(
    members.find(({ isLeader }) => isLeader)?.roundTripMs ??
      medianBy(members, (member) => member.roundTripMs),
    stages.replicationMsMin ?? 0,
  );

  const explains = (ms: number): boolean => ms >= slowMsMin && waitsPerWriteMax * ms >= latencyMs;
  const waited = `${subject} waited ${digits(waitShare * latencyMs)} of ${digits(latencyMs)} ms for`;
  if (roundTripMs > syncMs && waitShare >= 0.5 && explains(roundTripMs)) {
    return limit(
      "round trip",
      only
        ? `the round trip between ${only} and the other members`
        : "the round trip between the members",
      `it takes ${digits(roundTripMs)} ms, and ${waited} replication`,
      only
        ? `Check the network of ${only}, or move its clients and the leadership to other members.`
        : "Place a majority of the members closer together, and connect to the leader. More clients raise the throughput, and serializable reads need no round trip.",
    );
  }

  const isLogSaturated = logShare >= saturatedShare && band === stages.median;
  if (waitShare >= 0.3 && (explains(syncMs) || isLogSaturated)) {
    return limit(
      "disk",
      only ? `the disk of ${only}` : "the disk",
      `a sync of the log takes ${digits(syncMs)} ms, the log was busy for ${percentText(Math.min(1, logShare))} of the time, and ${waited} the log`,
      only
        ? `Give ${only} a disk with faster syncs, or connect the clients to other members.`
        : "Use a disk with faster syncs, such as a local SSD. More clients raise the throughput, because they share each sync.",
    );
  }
  return undefined;
}

function distantClient({ members, band, subject, only }: Question): Limit | undefined {
  const roundTripMs = medianBy(members, ({ clientRoundTripMs }) => clientRoundTripMs);
  const { latencyMs = Infinity } = band ?? {};
  if (roundTripMs < slowMsMin || roundTripMs < latencyMs / 2) return undefined;

  return limit(
    "round trip",
    `the round trip to ${only ?? "the members"}`,
    `it takes ${digits(roundTripMs)} ms, and ${subject} took ${digits(latencyMs)} ms`,
    "Generate the load closer to the cluster. More clients raise the throughput.",
  );
}

function lockContention({ band, subject, only }: Question): Limit | undefined {
  if (band === undefined || only) return undefined;
  const { latencyMs, stagesMs } = band;

  // Without contention, acquiring the lock is one of an operation's three writes.
  const waitMs = stagesMs["lock wait"] ?? 0;
  if (waitMs < 0.6 * latencyMs) return undefined;
  return limit(
    "lock contention",
    "contention for locks",
    `${subject} waited ${digits(waitMs)} of ${digits(latencyMs)} ms for one`,
    "Use more locks, or hold each for a shorter time.",
  );
}

export const hasReachedRate = ({ rate, perSec, targets }: Omit<Evidence, "members">): boolean =>
  rate > 0 && perSec >= (targets?.length ? achievedShareMin : rateShareMin) * rate;

/** Explains a run that has no bottleneck and has missed no latency target. */
export function spareCapacity(evidence: Question): Limit {
  const { rate, perSec, clients, medianMs, members, stages, generator, machine } = evidence;
  if (hasReachedRate(evidence)) {
    const advice = evidence.isCapacityStep
      ? "Increase --steps to find the cluster's limit."
      : "Raise or omit --rate to find the cluster's limit, or use `bench capacity`.";
    return limit(
      "requested rate",
      "the requested rate",
      `${rate} operations per second were reached (${usageText(evidence)})`,
      advice,
    );
  }

  if (evidence.lacksPermission) return unexplained(evidence);

  if (members.every(({ isLeader }) => isLeader === undefined)) {
    return unclear(
      `no observed thread was saturated, and the members reported no stages (${usageText(evidence)})`,
      "The notes say what could not be measured.",
    );
  }
  if (!members.some(({ isLeader }) => isLeader)) {
    return unclear(
      `the leader was not observed (${usageText(evidence)})`,
      "List all members in --endpoints.",
    );
  }

  const latencyMs = stages?.median.latencyMs ?? medianMs;
  const busyShares = [
    generator.cpuShare,
    machine === undefined ? 0 : busyShareOf(machine) - (saturatedShare - relaxedShare),
    ...members.map(({ cpuShare, activeShare }) => cpuShare ?? activeShare ?? 0),
  ];
  // With spare capacity everywhere, nothing accounts for a long wait.
  if (maxOf(busyShares) >= relaxedShare || latencyMs > waitsPerWriteMax * slowMsMin) {
    return unexplained(evidence);
  }
  // By Little's law, the clients were otherwise idle, or waited for much slower operations.
  if ((perSec * latencyMs) / 1000 < clients / 3) {
    return unexplained({ ...evidence, band: stages?.slowest, subject: slowestSubject });
  }

  return limit(
    "number of clients",
    "the number of clients",
    `${counted(clients, "client")} waited ${digits(latencyMs)} ms for each response, and nothing was saturated (${usageText(evidence)})`,
    `Use more clients, such as --clients ${Math.max(4 * clients, 20)}.`,
  );
}

export const slowestSubject = "the slowest 1%";

/** Says where the time went, without a cause. */
export function unexplained(question: Question): Limit {
  if (question.lacksPermission) {
    return unclear(
      `the members report their stages only to a user with the role root (${usageText(question)})`,
      "Repeat the run with the credentials of such a user.",
    );
  }

  const { band, subject } = question;
  const stage = maxBy(stageNames, (name) => band?.stagesMs[name]) ?? "unexplained";
  const reason = band
    ? `${subject} took ${digits(band.latencyMs)} ms, ${digits(band.stagesMs[stage])} of them in the stage "${stage}", and no measured resource accounts for that`
    : "no measured resource accounts for the latency";
  return unclear(
    `${reason} (${usageText(question)})`,
    "Repeat the run with other --clients or a longer --duration, and compare the stages.",
  );
}

const busyShareOf = ({ cores, members, generators, others }: MachineEvidence): number =>
  Math.min(1, (members + generators + others) / cores);

function usageText({ members, generator, machine }: Evidence): string {
  const shares = members.flatMap(({ cpuShare, activeShare }) => cpuShare ?? activeShare ?? []);

  const parts: string[] = [];
  if (shares.length > 0) parts.push(`busiest member ${percentText(maxOf(shares))}`);
  parts.push(`load generator ${percentText(generator.cpuShare)}`);
  if (machine) parts.push(`machine ${percentText(busyShareOf(machine))}`);
  return `CPU: ${parts.join(", ")}`;
}

/** Returns a sentence to append to the advice, or "" if no function stands out. */
function hotFunction({ cpu }: Evidence): string {
  const [name, file, us = 0] = cpu?.functions[0] ?? [];
  if (cpu?.waits === undefined || us < hotShareMin * cpu.totalUs) return "";

  // The CPU time of a native call that also waited is too uncertain for advice.
  const isNative = file === "" || name?.includes(" > ");
  if (isNative && cpu.waits.some(([waiter]) => waiter === name)) return "";

  const location = file && ` (${file})`;
  return ` ${percentText(us / cpu.totalUs)} of the members' CPU time is in ${name}${location}.`;
}

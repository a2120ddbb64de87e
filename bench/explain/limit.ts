// Names what limited a run. The rules are tried in order: a saturated resource lengthens every other wait,
// so the rules for saturation come before those that look at where requests wait.
import { maxOf } from "../../src/base/extremes.ts";
import { spreadOf } from "../pairs.ts";
import { digits, integerText, percentText } from "../report/table.ts";
import { generatorBusyMax } from "../result.ts";
import { counted } from "../targets/setup.ts";
import {
  type Band,
  type Cause,
  type CpuBreakdown,
  type Limit,
  type MemberEvidence,
  type Stage,
  type StageBreakdown,
  stageNames,
} from "./explanation.ts";
import { sumOfStages } from "./stages.ts";

export interface Evidence {
  readonly perSec: number;
  /** The requested rate; 0 for a closed loop. */
  readonly rate: number;
  readonly clients: number;
  readonly medianMs: number;
  /** The part of the operations that failed. */
  readonly failedShare: number;
  /** Of the busiest generator thread, as in `MemberEvidence`. */
  readonly generator: { readonly cpuShare: number; readonly runQueueShare?: number | undefined };
  /** If the members run on the benchmark's machine: its cores, and how many were busy with what. */
  readonly machine?: MachineEvidence | undefined;
  readonly members: readonly MemberEvidence[];
  readonly stages?: StageBreakdown | undefined;
  readonly cpu?: Pick<CpuBreakdown, "totalUs" | "functions"> | undefined;
}

interface MachineEvidence {
  readonly cores: number;
  readonly members: number;
  readonly generators: number;
  /** Other programs and the hypervisor. */
  readonly others: number;
}

/** A thread or a machine that is busy for this share of the time is saturated. */
const saturatedShare = generatorBusyMax;
/** Below this share, it has spare capacity. Between the two, the evidence is unclear. */
const relaxedShare = 0.7;
const throttledShareMin = 0.25;
const runQueueShareMin = 0.4;
/** Shorter syncs and round trips are those of a local disk and network, which more clients can share. */
const slowMsMin = 2;
/** Waiting for a core does not make even the fastest commit of a run take this long. */
const certainlySlowMsMin = 5;
/** A write waits for up to two rounds, each with two syncs or round trips. */
const waitsPerWriteMax = 5;
/** One page for every tenth operation. */
const fetchedBytesPerOperationMin = 400;
/** If the slowest 1% take this many times the median, the clients spend much of their time in them. */
const stallFactorMin = 10;
const rateShareMin = 0.95;
const failedShareMax = 0.01;
/** The advice names a function that takes this share of the members' CPU time. */
const hotShareMin = 0.25;

type Rule = (evidence: Evidence) => Limit | undefined;

const rules: readonly Rule[] = [
  failures,
  cpuQuota,
  busyThread,
  storeReads,
  storeFetches,
  alwaysSlowDiskOrNetwork,
  busyMachine,
  slowDiskOrNetwork,
  distantClient,
  lockContention,
  spareCapacity,
];

export function limitOf(evidence: Evidence): Limit {
  for (const rule of rules) {
    const limit = rule(evidence);
    if (limit !== undefined) return limit;
  }
  return unclear(
    `nothing was saturated or clearly idle (${usageText(evidence)})`,
    "Repeat the run with twice the --clients, or with a longer --duration.",
  );
}

const limit = (cause: Cause, subject: string, reason: string, advice: string): Limit => ({
  cause,
  sentence: `The limit is ${subject}: ${reason}.`,
  advice,
});

const unclear = (reason: string, advice: string): Limit => ({
  cause: "unclear",
  sentence: `The limit is unclear: ${reason}.`,
  advice,
});

function failures({ failedShare }: Evidence): Limit | undefined {
  if (failedShare <= failedShareMax) return undefined;
  return unclear(
    `${percentText(failedShare)} of the operations failed`,
    "Remove the cause of the errors, or lower the load.",
  );
}

function cpuQuota(evidence: Evidence): Limit | undefined {
  const member = most(evidence.members, ({ throttledShare }) => throttledShare);
  if (member === undefined || (member.throttledShare ?? 0) < throttledShareMin) return undefined;
  return limit(
    "CPU limit",
    "a CPU limit",
    `the control group of ${member.name} used up its quota in ${percentText(member.throttledShare)} of the scheduling periods`,
    `Raise or remove the members' CPU limit.${hotFunction(evidence)}`,
  );
}

type Thread = Pick<MemberEvidence, "cpuShare" | "runQueueShare">;

/** Whether a thread always had work, and ran for clearly longer than it waited for a core. */
const isSaturated = ({ cpuShare = 0, runQueueShare = 0 }: Thread): boolean =>
  cpuShare >= saturatedShare ||
  (cpuShare + runQueueShare >= saturatedShare + 0.05 && cpuShare >= 1.5 * runQueueShare);

const threadText = ({ cpuShare, runQueueShare = 0 }: Thread): string =>
  `ran for ${percentText(cpuShare)} of the time${runQueueShare >= 0.1 ? ` and waited for a core for ${percentText(runQueueShare)}` : ""}`;

function busyThread(evidence: Evidence): Limit | undefined {
  const { generator } = evidence;
  // Without /proc, the time outside the event loop's wait stands for CPU time, less that in the log.
  const members = evidence.members.map((member) => ({
    ...member,
    cpuShare: member.cpuShare ?? Math.max(0, (member.activeShare ?? 0) - (member.logShare ?? 0)),
  }));
  // All members apply the same entries. If they are about equally busy, the others wait for the leader.
  const member = most(
    members.filter(isSaturated),
    ({ cpuShare, isLeader }) => cpuShare + (isLeader ? 0.1 : 0),
  );
  const busiestShare = maxOf([0, ...members.map(({ cpuShare }) => cpuShare)]);
  if (isSaturated(generator) && generator.cpuShare > (member?.cpuShare ?? 0))
    return limit(
      "load generator",
      "the load generator",
      `its thread ${threadText(generator)}${busiestShare > 0 ? `, and the busiest member ran for ${percentText(busiestShare)}` : ""}`,
      "Add threads with --generators, or generate the load on other machines.",
    );
  if (member === undefined) return undefined;
  const role = member.isLeader === undefined ? "member" : member.isLeader ? "leader" : "follower";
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
  const blockedShareOf = (member: MemberEvidence): number => {
    const { activeShare = 0, cpuShare = 1, runQueueShare = 0, majorFaultsPerSec = 0 } = member;
    return majorFaultsPerSec >= 10 ? activeShare - cpuShare - runQueueShare : 0;
  };
  const member = most(members, blockedShareOf);
  if (member === undefined || blockedShareOf(member) < 0.5) return undefined;
  return limit(
    "disk",
    "the disk",
    `the thread of ${member.name} was blocked for ${percentText(blockedShareOf(member))} of the time, while it read ${integerText(member.majorFaultsPerSec)} pages per second that were not in memory`,
    readAdvice,
  );
}

/** Once a member has noticed such faults, other threads fetch the rows, and only the reads wait. */
function storeFetches({ members, stages, perSec }: Evidence): Limit | undefined {
  const member = most(members, ({ diskReadBytesPerSec }) => diskReadBytesPerSec);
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
  return limit(
    "disk",
    "the disk",
    `${member.name} read ${digits(bytesPerSec / 1e6)} MB per second that were not in memory, and ${band === median ? "the median operation" : "the slowest operations"} waited ${digits(band.stagesMs.read)} of ${digits(band.latencyMs)} ms for rows`,
    readAdvice,
  );
}

const readAdvice = "Add memory for the page cache, or use a disk with faster reads.";

function busyMachine(evidence: Evidence): Limit | undefined {
  const { machine, members } = evidence;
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
  const member = most(members, ({ runQueueShare }) => runQueueShare);
  if (member === undefined || (member.runQueueShare ?? 0) < runQueueShareMin) return undefined;
  return limit("CPU limit", "the members' CPU", `${member.name} ${threadText(member)}`, advice);
}

/** A busy machine lengthens the mean sync and round trip, but hardly the shortest ones. */
function alwaysSlowDiskOrNetwork(evidence: Evidence): Limit | undefined {
  const { median, commitMsMin, replicationMsMin = 0 } = evidence.stages ?? {};
  const fastestMs = commitMsMin ?? replicationMsMin;
  const isCertain =
    fastestMs >= certainlySlowMsMin && waitsPerWriteMax * fastestMs >= (median?.latencyMs ?? 0);
  return isCertain ? slowDiskOrNetwork(evidence) : undefined;
}

function slowDiskOrNetwork({ members, stages }: Evidence): Limit | undefined {
  if (stages === undefined) return undefined;
  const { latencyMs, stagesMs } = stages.median;
  const waits = ["write window", "batching", "forwarding", "log sync", "quorum"] as const;
  // A member that blocks in a sync leaves further requests in its sockets, so they also wait outside.
  const isWrite = stagesMs["log sync"] !== undefined;
  const waitShare = sumOfStages(stagesMs, waits) / latencyMs;
  // A commit needs a majority, so one slow disk of three does not delay it.
  const syncMs = isWrite ? medianOf(members, (member) => member.syncMs) : 0;
  const logShare = isWrite ? medianOf(members, (member) => member.logShare) : 0;
  const roundTripMs = Math.min(
    members.find(({ isLeader }) => isLeader)?.roundTripMs ??
      medianOf(members, (member) => member.roundTripMs),
    stages.replicationMsMin ?? 0,
  );
  const explains = (ms: number): boolean => ms >= slowMsMin && waitsPerWriteMax * ms >= latencyMs;
  const waited = `the median request waited ${digits(waitShare * latencyMs)} of its ${digits(latencyMs)} ms for`;
  if (roundTripMs > syncMs && waitShare >= 0.5 && explains(roundTripMs))
    return limit(
      "round trip",
      "the round trip between the members",
      `it takes ${digits(roundTripMs)} ms, and ${waited} replication`,
      "Place a majority of the members closer together, and connect to the leader. More clients raise the throughput, and serializable reads need no round trip.",
    );
  if (waitShare >= 0.3 && (explains(syncMs) || logShare >= saturatedShare))
    return limit(
      "disk",
      "the disk",
      `a sync of the log takes ${digits(syncMs)} ms, the log was busy for ${percentText(Math.min(1, logShare))} of the time, and ${waited} its batch to become durable`,
      "Use a disk with faster syncs, such as a local SSD. More clients raise the throughput, because they share each sync.",
    );
  return undefined;
}

function distantClient({ members, stages }: Evidence): Limit | undefined {
  const roundTripMs = medianOf(members, ({ clientRoundTripMs }) => clientRoundTripMs);
  const { latencyMs = Infinity } = stages?.median ?? {};
  if (roundTripMs < slowMsMin || roundTripMs < latencyMs / 2) return undefined;
  return limit(
    "round trip",
    "the round trip to the members",
    `it takes ${digits(roundTripMs)} ms of the median request's ${digits(latencyMs)} ms`,
    "Generate the load closer to the cluster. More clients raise the throughput.",
  );
}

function lockContention({ stages }: Evidence): Limit | undefined {
  if (stages === undefined) return undefined;
  const { latencyMs, stagesMs } = stages.median;
  // Without contention, acquiring the lock is one of an operation's three writes.
  const waitMs = stagesMs["lock wait"] ?? 0;
  if (waitMs < 0.6 * latencyMs) return undefined;
  return limit(
    "lock contention",
    "contention for locks",
    `the median operation waited ${digits(waitMs)} of its ${digits(latencyMs)} ms for one`,
    "Use more locks, or hold each for a shorter time.",
  );
}

function spareCapacity(evidence: Evidence): Limit | undefined {
  const { rate, perSec, clients, medianMs, members, stages, generator, machine } = evidence;
  if (rate > 0 && perSec >= rateShareMin * rate)
    return limit(
      "requested rate",
      "the requested rate",
      `${rate} operations per second were reached (${usageText(evidence)})`,
      "Raise or omit --rate to find the cluster's limit, or use `bench capacity`.",
    );
  if (members.every(({ isLeader }) => isLeader === undefined))
    return unclear(
      `no observed thread was saturated, and the members reported no stages (${usageText(evidence)})`,
      "The notes say what could not be measured.",
    );
  if (!members.some(({ isLeader }) => isLeader))
    return unclear(
      `the leader was not observed (${usageText(evidence)})`,
      "List all members in --endpoints.",
    );
  const { latencyMs, stagesMs }: Pick<Band, "latencyMs" | "stagesMs"> = stages?.median ?? {
    latencyMs: medianMs,
    stagesMs: { unexplained: medianMs },
  };
  const busyShares = [
    generator.cpuShare,
    machine === undefined ? 0 : busyShareOf(machine) - (saturatedShare - relaxedShare),
    ...members.map(({ cpuShare, activeShare }) => cpuShare ?? activeShare ?? 0),
  ];
  if (maxOf(busyShares) >= relaxedShare) return undefined;
  // With spare capacity everywhere, nothing accounts for a long wait.
  if (latencyMs > waitsPerWriteMax * slowMsMin) {
    const stage = longestStage(stagesMs);
    return unclear(
      `the median operation took ${digits(latencyMs)} ms, ${digits(stagesMs[stage])} of them in the stage "${stage}", although nothing was saturated (${usageText(evidence)})`,
      "Repeat the run with other --clients, and compare the stages.",
    );
  }
  return limit(
    "number of clients",
    "the number of clients",
    `${counted(clients, "client")} waited ${digits(latencyMs)} ms for each response, and nothing was saturated (${usageText(evidence)})`,
    `Use more clients, such as --clients ${Math.max(4 * clients, 20)}.`,
  );
}

const longestStage = (stagesMs: Readonly<Partial<Record<Stage, number>>>): Stage =>
  most(stageNames, (name) => stagesMs[name]) ?? "unexplained";

const busyShareOf = ({ cores, members, generators, others }: MachineEvidence): number =>
  Math.min(1, (members + generators + others) / cores);

function usageText({ members, generator, machine }: Evidence): string {
  const shares = members.flatMap(({ cpuShare, activeShare }) => cpuShare ?? activeShare ?? []);
  const parts = [
    ...(shares.length > 0 ? [`busiest member ${percentText(maxOf(shares))}`] : []),
    `load generator ${percentText(generator.cpuShare)}`,
    ...(machine ? [`machine ${percentText(busyShareOf(machine))}`] : []),
  ];
  return `CPU: ${parts.join(", ")}`;
}

/** A further sentence, or nothing. */
function hotFunction({ cpu }: Evidence): string {
  const [name, file, us = 0] = cpu?.functions[0] ?? [];
  if (cpu === undefined || us < hotShareMin * cpu.totalUs) return "";
  return ` ${percentText(us / cpu.totalUs)} of the members' CPU time is in ${name}${file && ` (${file})`}.`;
}

function most<Item>(
  items: readonly Item[],
  measure: (item: Item) => number | undefined,
): Item | undefined {
  return items.toSorted((a, b) => (measure(b) ?? 0) - (measure(a) ?? 0))[0];
}

function medianOf(
  members: readonly MemberEvidence[],
  figure: (member: MemberEvidence) => number | undefined,
): number {
  return spreadOf(members.flatMap((member) => figure(member) ?? []))?.median ?? 0;
}

// Reports the memory budgets of the members, an index that is about to outgrow one, a flood of
// leases, and clients that wait for memory.

import { reasonIndexFull } from "../../base/errors.ts";
import { escapeControls } from "../../base/text/controlCharacters.ts";
import { sizeText } from "../../base/text/sizeText.ts";
import { isNearlyFull } from "../../member/space/spaceLimits.ts";
import { majorityOf } from "../../raft/quorum.ts";
import { labelValue, type MetricValues } from "../metrics/metricValues.ts";
import type { CommandText } from "../text/commandText.ts";
import type { Problem } from "./comparison.ts";
import type { MemberState, Members, MemoryState } from "./memberState.ts";
import { see } from "./runbooks.ts";

/** Within this time, the member ends the calls of clients that read nothing. */
const responseWaitSecMax = 15;

/** @returns undefined for etcd. */
export function parseMemoryState(values: MetricValues): MemoryState | undefined {
  const budgetBytes = values.get("quorlet_memory_budget_bytes") ?? Number.NaN;
  const indexBytes = values.get('quorlet_memory_used_bytes{share="index"}') ?? 0;
  const indexBytesMax = values.get('quorlet_memory_limit_bytes{share="index"}') ?? 0;
  if (!Number.isFinite(budgetBytes)) return undefined;

  const [leaseFlood] = [...values].flatMap(([series, count]) => {
    const label = /^quorlet_client_leases\{client="(.*)"\}$/.exec(series)?.[1];
    return label === undefined ? [] : [{ client: labelValue(label), count }];
  });
  const responseWaitSec = values.get("quorlet_memory_response_wait_seconds") ?? 0;
  return {
    budgetBytes,
    indexBytes,
    indexBytesMax,
    ...(leaseFlood && { leaseFlood }),
    ...(responseWaitSec > 0 && { responseWaitSec }),
  };
}

const membersWithBudget = (members: Members): readonly (MemberState & MemoryState)[] =>
  members.flatMap((member) =>
    member.status?.memory ? [{ ...member, ...member.status.memory }] : [],
  );

export function* memoryProblems(members: Members): Generator<Problem> {
  for (const { name, responseWaitSec = 0 } of membersWithBudget(members)) {
    if (responseWaitSec <= responseWaitSecMax) continue;
    yield {
      problem: `A client of ${name} has waited ${Math.round(responseWaitSec)} s for a large response, because slow clients use the memory for responses.`,
      remedy: `Find them with quorlet top, or give the member more memory. ${see("memory")}`,
    };
  }

  const voterCount = members.filter(({ isLearner }) => !isLearner).length;
  const full = membersWithBudget(members).filter((one) =>
    isNearlyFull({ bytes: one.indexBytesMax, usedBytes: one.indexBytes }),
  );
  const fullVoterCount = full.filter(({ isLearner }) => !isLearner).length;
  const stopsWrites = voterCount - fullVoterCount < majorityOf(voterCount);
  const uncheckedVoterCount = members.filter(
    ({ isLearner, status }) => !isLearner && (status === undefined || status.lacksMetrics),
  ).length;
  const mayStopWrites = voterCount - fullVoterCount - uncheckedVoterCount < majorityOf(voterCount);

  for (const { name, isLearner, status, budgetBytes, indexBytes, indexBytesMax } of full) {
    let effect = "The cluster keeps accepting writes, so this member may run out of memory.";
    if (mayStopWrites && !isLearner) {
      effect =
        "It is unknown whether the other voters have enough memory to keep accepting writes.";
    }
    if (stopsWrites && !isLearner) effect = "At 100%, the cluster rejects writes with NOSPACE.";
    if (status?.errors.includes(reasonIndexFull)) effect = "It has raised the alarm NOSPACE.";
    yield {
      problem: `The keys and leases of ${name} use ${Math.floor((100 * indexBytes) / indexBytesMax)}% of the ${sizeText(indexBytesMax)} that its memory budget of ${sizeText(budgetBytes)} allows. ${effect}`,
      remedy: `Give it more memory, or delete keys and leases and compact the history. ${see("memory")}`,
    };
  }
}

export function* leaseProblems(members: Members, commandText: CommandText): Generator<Problem> {
  const floods = membersWithBudget(members).flatMap(({ leaseFlood }) => leaseFlood ?? []);
  const flood = floods.find(({ client }) => client !== "") ?? floods[0];
  if (flood === undefined) return;

  const count = flood.count.toLocaleString("en");
  const revoke = commandText("lease revoke", "--empty-ttl", "3600");
  yield {
    problem: flood.client
      ? `Space for leases is short, and the client ${escapeControls(flood.client)} holds ${count} of them. Its next grants may be rejected.`
      : `Space for leases is short. The members have restarted since ${count} of them were granted, so their client is unknown.`,
    remedy: `Stop that client. ${revoke} revokes all leases that have no keys and a TTL of at least 3600 s; shorter ones expire.`,
  };
}

export function memoryNotes(members: Members): readonly string[] {
  const all = membersWithBudget(members);
  const sizes = all.map(({ budgetBytes }) => sizeText(budgetBytes));
  if (all.length === 0) return [];
  if (all.length === members.length && new Set(sizes).size === 1) {
    return [`Memory budget: ${sizes[0]} per member.`];
  }

  const budgets = all.map(({ name }, i) => `${escapeControls(name)} ${sizes[i]}`);
  return [`Memory budget: ${budgets.join(", ")}.`];
}

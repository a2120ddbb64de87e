// Reports the memory budgets of the members, and an index of keys that is about to outgrow one.

import { escapeControls } from "../../base/controlCharacters.ts";
import { reasonIndexFull } from "../../base/errors.ts";
import { sizeText } from "../../base/sizeText.ts";
import type { MetricValues } from "../metricValues.ts";
import type { Problem } from "./comparison.ts";
import type { MemberState, MemoryState } from "./memberState.ts";

/** As in the member's log. */
const nearlyFullShare = 0.8;

/** @returns undefined for etcd, and for releases before 0.7.0. */
export function memoryOf(values: MetricValues): MemoryState | undefined {
  const budgetBytes = values.get("quorlet_memory_budget_bytes") ?? Number.NaN;
  const indexBytes = values.get('quorlet_memory_used_bytes{share="index"}') ?? 0;
  const indexBytesMax = values.get('quorlet_memory_limit_bytes{share="index"}') ?? 0;
  return Number.isFinite(budgetBytes) ? { budgetBytes, indexBytes, indexBytesMax } : undefined;
}

const budgetsOf = (members: readonly MemberState[]): readonly (MemberState & MemoryState)[] =>
  members.flatMap((member) =>
    member.status?.memory ? [{ ...member, ...member.status.memory }] : [],
  );

export function* memoryProblems(members: readonly MemberState[]): Generator<Problem> {
  const voterCount = members.filter(({ isLearner }) => !isLearner).length;
  const full = budgetsOf(members).filter(
    (one) => one.indexBytes >= nearlyFullShare * one.indexBytesMax,
  );
  const fullVoterCount = full.filter(({ isLearner }) => !isLearner).length;
  const stopsWrites = 2 * (voterCount - fullVoterCount) <= voterCount;
  for (const { name, isLearner, status, budgetBytes, indexBytes, indexBytesMax } of full) {
    let effect = "The cluster keeps accepting writes, so this member may run out of memory.";
    if (stopsWrites && !isLearner) effect = "At 100%, the cluster rejects writes with NOSPACE.";
    if (status?.errors.includes(reasonIndexFull)) effect = "It has raised the alarm NOSPACE.";
    yield {
      problem: `The keys and leases of ${name} use ${Math.floor((100 * indexBytes) / indexBytesMax)}% of the ${sizeText(indexBytesMax)} that its memory budget of ${sizeText(budgetBytes)} allows. ${effect}`,
      remedy: "Restart it with more memory, or delete keys and leases and compact the history.",
    };
  }
}

export function memoryNotes(members: readonly MemberState[]): readonly string[] {
  const all = budgetsOf(members);
  const sizes = all.map(({ budgetBytes }) => sizeText(budgetBytes));
  if (all.length === 0) return [];
  if (all.length === members.length && new Set(sizes).size === 1)
    return [`Memory budget: ${sizes[0]} per member.`];
  return [
    `Memory budget: ${all.map(({ name }, i) => `${escapeControls(name)} ${sizes[i]}`).join(", ")}.`,
  ];
}

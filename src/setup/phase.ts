// Classifies a data directory. Commands act on the phase (actions.ts), and do not interpret the
// progress fields of the record themselves. See docs/internals/enrollment.md.
import { parseMembers } from "../cluster/joining.ts";
import type { SetupRecord } from "./setupRecord.ts";

export interface DirectoryFacts {
  /** The contents of member.json, or undefined if it is missing. */
  readonly record: SetupRecord | undefined;
  /** Whether the files of both CAs exist. */
  readonly hasAuthorities: boolean;
  /** Whether quorlet.json exists. */
  readonly hasData: boolean;
  /** The cluster ID in quorlet.json, if that file can be read. */
  readonly clusterId?: bigint | undefined;
  /** Whether a member has started on the data with its keys. A restore does not set this. */
  readonly isMarkedSecured: boolean;
}

export const phaseDescriptions = {
  empty: "no member has been set up",
  creating: "init has not created the data yet",
  joining: "join has not created the data yet",
  restoring: "--from-backup has not finished",
  unconfigured: "data and keys, but no stored configuration",
  restored: "restored data that has not been started",
  member: "a member of init or join",
  unmanaged: "data that init and join do not manage",
  dataLost: "the member's data is missing",
  keysLost: "the member's keys are missing",
  removed: "the member was removed from its cluster",
} as const;

export type Phase = keyof typeof phaseDescriptions;

export function classifyDirectory(facts: DirectoryFacts): Phase {
  if (facts.record?.removed) return "removed";
  return facts.hasData ? phaseWithData(facts) : phaseWithoutData(facts);
}

function phaseWithData(facts: DirectoryFacts): Phase {
  const { record = {}, hasAuthorities, isMarkedSecured, clusterId } = facts;
  if (record.localUrl === undefined) {
    if (hasAuthorities || record.isRecovering) return "unconfigured";
    return isMarkedSecured ? "keysLost" : "unmanaged";
  }

  // Releases that stored no configuration did not mark the data either.
  if (isMarkedSecured || record.config === undefined) return "member";
  // The first start creates the data, marks it, and only then removes `firstStart`.
  const planned = parseMembers(record.firstStart);
  return planned !== undefined && planned.clusterId === clusterId ? "member" : "restored";
}

function phaseWithoutData({ record, hasAuthorities }: DirectoryFacts): Phase {
  // `init` and `join` write the record before the CAs, so CAs without it were copied here.
  if (record === undefined) return hasAuthorities ? "dataLost" : "empty";

  const { isRecovering, joinId, firstStart, hasServed, localUrl, config } = record;
  if (isRecovering) return "restoring";
  // `hasServed` remains from a lost member that this join replaces.
  if (joinId !== undefined && firstStart !== undefined) return "joining";
  if (hasServed) return "dataLost";
  // A join that has not received the CAs leaves nothing that must be kept.
  if (joinId !== undefined) return hasAuthorities ? "joining" : "empty";

  const hadData = localUrl !== undefined && config !== undefined && firstStart === undefined;
  return hadData ? "dataLost" : "creating";
}

// Defects in membership changes.
import { changesAtFailover, frequentMembershipChanges } from "./focuses.ts";
import type { Mutant } from "./mutant.ts";

const early = "membership change before the leader committed in its term";
const applyTime = "configuration effective at apply time while campaigning";
const promoted = "a promoted learner must vote";
const readded = "learner re-added with an empty directory";
const twoSources = "two sources of truth for membership";

export const membershipMutants: readonly Mutant[] = [
  {
    name: "a new leader changes the membership at once",
    trap: early,
    file: "src/raft/leader.ts",
    find: `    membershipIndex: barrierIndex,`,
    replace: `    membershipIndex: core.configurations.latestIndex,`,
    focus: changesAtFailover,
  },
  {
    name: "a membership change does not wait for the previous one",
    trap: early,
    file: "src/raft/leader.ts",
    find: `  leadership.membershipIndex = entry.index;`,
    replace: `  leadership.membershipIndex = core.log.applied;`,
    focus: changesAtFailover,
  },
  {
    name: "a membership change takes effect only when it is committed",
    trap: applyTime,
    file: "src/raft/core.ts",
    find: `    return this.configurations.latest;`,
    replace: `    return this.configurations.at(this.log.commit) ?? this.configurations.latest;`,
    focus: frequentMembershipChanges,
  },
  {
    name: "a truncated membership change stays in effect",
    trap: applyTime,
    file: "src/raft/configurations.ts",
    find: `this.#history.length > 1 && this.latestIndex > last`,
    replace: `false`,
    focus: changesAtFailover,
  },
  {
    name: "a member votes only if it knows that it is a voter",
    trap: promoted,
    file: "src/raft/election.ts",
    find: `  const hasCompleteLog = core.repair === undefined;`,
    replace: `  const hasCompleteLog = core.repair === undefined && core.membership.voters.includes(core.id);`,
    focus: { ...frequentMembershipChanges, members: 1 },
  },
  {
    name: "a removed member's ID can be added again",
    trap: readded,
    file: "src/member/membership/changeRequest.ts",
    find: `  if (view.isRemoved(request.id)) return errMemberNotFound;\n`,
    replace: ``,
    focus: frequentMembershipChanges,
  },
  {
    name: "the member list keeps removed members",
    trap: twoSources,
    file: "src/state/apply/members.ts",
    find: "if (!ids.has(id)) this.#remove(id, index, stage);",
    replace: "",
    focus: frequentMembershipChanges,
  },
  {
    name: "non-voters count towards the commit quorum",
    trap: "own",
    file: "src/raft/quorum.ts",
    find: `  return LogIndex(jointNumber(acked, membership));`,
    replace: `  const { voters, outgoing } = membership;
  const all = outgoing.length > 0 ? voters : [...acked.keys()];
  return LogIndex(jointNumber(acked, { voters: all, outgoing }));`,
    focus: frequentMembershipChanges,
  },
];

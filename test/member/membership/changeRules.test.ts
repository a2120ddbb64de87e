// The leader's decision on every change of every small membership. The expectations count the
// voters that are left after the change, and do not repeat the formulas of changeRequest.ts.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId } from "../../../src/base/brand.ts";
import {
  type EtcdError,
  errLearnerNotReady,
  errMemberNotLearner,
  errNotEnoughStarted,
  errTooManyLearners,
  errUnhealthy,
} from "../../../src/base/errors.ts";
import { findChangeRejection } from "../../../src/member/membership/changeRequest.ts";
import type { MemberInfo } from "../../../src/member/membership/memberInfo.ts";
import { type ChangePolicy, defaultMemberSettings } from "../../../src/member/settings.ts";

const peersMax = 5;
const newId = MemberId(99n);

/** A member that is "starting" responds, but has not published its name. */
const conditions = ["healthy", "lagging", "down", "starting", "never started"] as const;

interface Member extends MemberInfo {
  readonly condition: (typeof conditions)[number];
}

type Members = readonly Member[];

const kinds = [false, true].flatMap((isLearner) =>
  conditions.map((condition) => ({ isLearner, condition })),
);

function member(id: number, { isLearner, condition }: (typeof kinds)[number]): Member {
  const name = ["starting", "never started"].includes(condition) ? "" : `m${id}`;
  return { id: MemberId(BigInt(id)), name, peerUrls: [], clientUrls: [], isLearner, condition };
}

const leader = member(1, { isLearner: false, condition: "healthy" });

/** The leader with every combination of peers, whose order does not matter. */
function* memberships(members: Members = [leader], firstKind = 0): Generator<Members> {
  yield members;
  if (members.length > peersMax) return;
  for (const [i, kind] of kinds.entries()) {
    if (i >= firstKind) yield* memberships([...members, member(members.length + 1, kind)], i);
  }
}

const isActive = ({ condition }: Member): boolean => !["down", "never started"].includes(condition);
const hasStarted = ({ name }: Member): boolean => name !== "";
const votersOf = (members: Members): Members => members.filter(({ isLearner }) => !isLearner);
const isMajority = (voters: Members, counts: (voter: Member) => boolean): boolean =>
  2 * voters.filter(counts).length > voters.length;

const strict = { ...defaultMemberSettings.changePolicy, strict: true, learnersMax: 2 };
const policies: readonly ChangePolicy[] = [
  { ...strict, addsLearnersWhileDegraded: false },
  { ...strict, addsLearnersWhileDegraded: true },
  { ...strict, strict: false },
];

type Expectation = (
  members: Members,
  policy: ChangePolicy,
  target: Member,
) => EtcdError | undefined;

function checkAll(
  kind: Parameters<typeof findChangeRejection>[0]["kind"],
  expected: Expectation,
): void {
  const added = member(Number(newId), { isLearner: false, condition: "never started" });
  for (const members of memberships()) {
    const active = new Set(members.filter(isActive).map(({ id }) => id));
    for (const policy of policies) {
      const view = {
        policy,
        self: leader.id,
        members,
        isRemoved: () => false,
        isActive: (id: MemberId) => active.has(id),
        isInSync: (id: MemberId) => members[Number(id) - 1]?.condition === "healthy",
      };

      for (const target of kind.startsWith("add") ? [added] : members) {
        const actual = findChangeRejection({ kind, id: target.id, peerUrls: ["http://a:1"] }, view);
        if (actual === expected(members, policy, target)) continue;
        const list = members.map(
          (one) => `${one.condition} ${one.isLearner ? "learner" : "voter"}`,
        );
        assert.fail(`${kind} ${target.id} in [${list}] with ${JSON.stringify(policy)}: ${actual}`);
      }
    }
  }
}

test("a voter is removed only if the remaining voters have a quorum, or if it is down", () => {
  checkAll("remove", (members, policy, target) => {
    const rest = votersOf(members).filter((voter) => voter !== target);
    if (rest.length === 0) return errNotEnoughStarted;
    if (!policy.strict || target.isLearner) return undefined;
    if (!isMajority(rest, hasStarted)) return errNotEnoughStarted;
    return isActive(target) && !isMajority(rest, isActive) ? errUnhealthy : undefined;
  });
});

test("a voter is added only if the cluster has a quorum without it, or has one voter", () => {
  checkAll("addVoter", (members, policy, target) => {
    const voters = [...votersOf(members), target];
    if (!policy.strict || voters.length === 2) return undefined;
    if (!isMajority(voters, hasStarted)) return errNotEnoughStarted;
    return isMajority(voters, isActive) ? undefined : errUnhealthy;
  });
});

test("a learner is added up to the limit, and by default only if a voter could be added", () => {
  checkAll("addLearner", (members, policy, target) => {
    const voters = [...votersOf(members), target];
    const needsQuorum = policy.strict && !policy.addsLearnersWhileDegraded && voters.length > 2;
    if (needsQuorum && !isMajority(voters, isActive)) return errUnhealthy;
    const learners = members.filter(({ isLearner }) => isLearner);
    return learners.length < policy.learnersMax ? undefined : errTooManyLearners;
  });
});

test("a learner is promoted only if it has caught up and a majority has started", () => {
  checkAll("promote", (members, policy, target) => {
    if (target.condition !== "healthy") return errLearnerNotReady;
    if (policy.strict && !isMajority([...votersOf(members), target], hasStarted)) {
      return errNotEnoughStarted;
    }
    return target.isLearner ? undefined : errMemberNotLearner;
  });
});

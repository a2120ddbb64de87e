// Every change of every membership of four members, including joint ones.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId } from "../../src/base/brand.ts";
import { applyChange, type MembershipChange } from "../../src/raft/membership.ts";
import { areQuorum } from "../../src/raft/quorum.ts";
import type { Membership } from "../../src/raft/types.ts";

const ids = [1n, 2n, 3n, 4n].map(MemberId);
const subsets = Array.from({ length: 2 ** ids.length }, (_, bits) =>
  ids.filter((_id, i) => (bits >> i) & 1),
);

const roles = subsets.flatMap((voters) =>
  subsets
    .filter((learners) => voters.length > 0 && !learners.some((id) => voters.includes(id)))
    .map((learners) => ({ voters, learners })),
);

const memberships: readonly Membership[] = roles.flatMap((one) =>
  subsets.map((outgoing) => ({ ...one, outgoing })),
);

const changes: readonly MembershipChange[] = [
  { kind: "leave" },
  ...roles.map((one) => ({ kind: "joint" as const, ...one })),
  ...(["addVoter", "addLearner", "promote", "remove", "update"] as const).flatMap((kind) =>
    ids.map((id) => ({ kind, id })),
  ),
];

test("a quorum is a majority of the voters and of the outgoing voters, whatever the learners do", () => {
  for (const membership of memberships) {
    for (const alive of subsets) {
      const expected = [membership.voters, membership.outgoing].every(
        (set) => set.length === 0 || 2 * set.filter((id) => alive.includes(id)).length > set.length,
      );
      assert.equal(
        areQuorum(alive, membership),
        expected,
        `${alive} of ${Object.values(membership).join(" / ")}`,
      );
    }
  }
});

test("the quorums before and after a change intersect, and a joint membership can only be left", () => {
  for (const before of memberships) {
    const quorums = subsets.filter((alive) => areQuorum(alive, before));
    for (const change of changes) {
      const after = applyChange(before, change);
      if (before.outgoing.length > 0) {
        assert.equal(typeof after !== "string", change.kind === "leave");
      }
      if (typeof after === "string") continue;

      for (const quorum of quorums) {
        const others = ids.filter((id) => !quorum.includes(id));
        assert.ok(
          !areQuorum(others, after),
          `${change.kind} of ${Object.values(before).join(" / ")}`,
        );
      }
    }
  }
});

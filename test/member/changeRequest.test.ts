// The strict check of a request to add a member.
import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId } from "../../src/base/brand.ts";
import { errUnhealthy } from "../../src/base/errors.ts";
import {
  type ClusterView,
  changeRefusalOf,
  defaultChangePolicy,
} from "../../src/member/membership/changeRequest.ts";

test("a member is added if the active voters are a quorum of the enlarged cluster", () => {
  for (const [i, required] of [1, 2, 3, 3, 4, 4, 5].entries()) {
    const members = Array.from({ length: i + 1 }, (_, n) => {
      return {
        id: MemberId(BigInt(n + 1)),
        name: `m${n}`,
        peerUrls: [],
        clientUrls: [],
        isLearner: false,
      };
    });
    for (let active = 1; active <= members.length; active++) {
      const view: ClusterView = {
        policy: defaultChangePolicy,
        self: MemberId(1n),
        members,
        isRemoved: () => false,
        isActive: (id) => id <= active,
        isInSync: () => true,
      };
      for (const kind of ["addVoter", "addLearner"] as const) {
        const error = changeRefusalOf({ kind, id: MemberId(99n), peerUrls: ["http://a:1"] }, view);
        assert.equal(error, active < required ? errUnhealthy : undefined, `${active} of ${i + 1}`);
      }
    }
  }
});

// The checks of a request to add or update a member.

import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberId } from "../../../src/base/brand.ts";
import { errMemberBadUrls, errPeerUrlWithoutTls, errUnhealthy } from "../../../src/base/errors.ts";
import {
  type ClusterView,
  findChangeRejection,
  shapeRejection,
} from "../../../src/member/membership/changeRequest.ts";
import { defaultMemberSettings } from "../../../src/member/settings.ts";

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
        policy: defaultMemberSettings.changePolicy,
        self: MemberId(1n),
        members,
        isRemoved: () => false,
        isActive: (id) => id <= active,
        isInSync: () => true,
      };

      for (const kind of ["addVoter", "addLearner"] as const) {
        const error = findChangeRejection(
          { kind, id: MemberId(99n), peerUrls: ["http://a:1"] },
          view,
        );
        assert.equal(error, active < required ? errUnhealthy : undefined, `${active} of ${i + 1}`);
      }
    }
  }
});

test("with mutual TLS, both the receiving member and the leader reject other peer URLs", () => {
  const id = MemberId(1n);
  const policy = { ...defaultMemberSettings.changePolicy, requiresTls: true };
  const view: ClusterView = {
    policy,
    self: id,
    members: [{ id, name: "a", peerUrls: [], clientUrls: [], isLearner: false }],
    isRemoved: () => false,
    isActive: () => true,
    isInSync: () => true,
  };

  for (const kind of ["addVoter", "addLearner", "update"] as const) {
    const request = (peerUrls: readonly string[]) => ({
      kind,
      id: kind === "update" ? id : MemberId(2n),
      peerUrls,
    });

    for (const urls of [[], ["http://a:1"], ["ws://a:1"], ["unix://a:1"], ["https://a:1", "a:2"]]) {
      assert.equal(shapeRejection(request(urls), policy), errPeerUrlWithoutTls);
      assert.equal(findChangeRejection(request(urls), view), errMemberBadUrls);
      assert.equal(shapeRejection(request(urls), defaultMemberSettings.changePolicy), undefined);
    }

    const secure = request(["https://a:1", "wss://a:2/path", "unixs://a:3"]);
    assert.equal(shapeRejection(secure, policy) ?? findChangeRejection(secure, view), undefined);
  }
});

// The URLs of a member list at which the gateway looks for members.
import assert from "node:assert/strict";
import { test } from "node:test";
import { selectAdvertisedUrls } from "../../../src/gateway/follow/advertisedUrls.ts";
import { parseUpstream } from "../../../src/gateway/upstreams.ts";
import { listed } from "./fakeMembers.ts";

test("a learned member is not preferred to any member that SRV records list", () => {
  const given = [
    { ...parseUpstream("a:1"), priority: 10 },
    { ...parseUpstream("b:1"), priority: 20 },
  ];

  const [learned] = selectAdvertisedUrls([listed("a"), listed("b"), listed("c")], given);

  assert.equal(learned?.memberId, "c");
  assert.equal(learned.upstream.priority, 20);
});

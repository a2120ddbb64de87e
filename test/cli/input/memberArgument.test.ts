// A member can be selected by its name or its ID.
import assert from "node:assert/strict";
import { test } from "node:test";
import { resolveMember, selectMember } from "../../../src/cli/input/memberArgument.ts";

test("a name selects a member only if it is unambiguous", () => {
  const members = ["db1", "twin", "twin", "1", ""].map((name, at) => ({
    name,
    id: BigInt(at + 1),
  }));

  assert.equal(selectMember(members, "db1"), 1n);
  assert.equal(selectMember(members, "02"), 2n);
  assert.equal(selectMember(members, "FF"), 255n);

  assert.throws(() => selectMember(members, "twin"), /several members.* 2, 3$/);
  assert.throws(() => selectMember(members, "1"), /several members.* 1, 4$/);
  for (const text of ["", "other"]) {
    assert.throws(() => selectMember(members, text), /unknown member/);
  }
});

test("a complete ID needs no request", async () => {
  const call = { tool: "quorlet", cluster: () => assert.fail("connected") } as const;
  assert.equal(await resolveMember(call, "8e9e05c52164694d", assert.fail), 0x8e9e05c52164694dn);
});

// Last resort: a member whose peers are lost for good continues alone. No quorum agrees to this, so
// the operator vouches that the others never return in their present state.
import type { MemberId } from "../base/brand.ts";
import { applyChange, everyMember, type MembershipChange } from "./membership.ts";
import type { Membership } from "./types.ts";

/**
 * The changes that leave `self` as the only member.
 *
 * @returns a reason, as a sentence without a full stop, if `self` is not a member.
 */
export function changesToStandAlone(
  membership: Membership,
  self: MemberId,
): readonly MembershipChange[] | string {
  if (!everyMember(membership).includes(self)) return "this member is not in the cluster";

  const changes: MembershipChange[] = [];
  let current = membership;
  const addChange = (change: MembershipChange): void => {
    const after = applyChange(current, change);
    if (typeof after === "string") throw new RangeError(after);
    current = after;
    changes.push(change);
  };

  if (current.outgoing.length > 0) addChange({ kind: "leave" });
  if (current.learners.includes(self)) addChange({ kind: "promote", id: self });
  for (const id of everyMember(current)) {
    if (id !== self) addChange({ kind: "remove", id });
  }
  return changes;
}

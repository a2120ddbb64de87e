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
  let now = membership;
  const make = (change: MembershipChange): void => {
    const after = applyChange(now, change);
    if (typeof after === "string") throw new RangeError(after);
    now = after;
    changes.push(change);
  };

  if (now.outgoing.length > 0) make({ kind: "leave" });
  if (now.learners.includes(self)) make({ kind: "promote", id: self });
  for (const id of everyMember(now)) {
    if (id !== self) make({ kind: "remove", id });
  }
  return changes;
}

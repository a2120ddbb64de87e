// Finds a member by its name or index.
import { describe } from "../client/numbers.ts";

/** A name such as "m1", or a zero-based index. */
export type MemberSelector = string | number;

/** @throws {RangeError} if there is no such member. */
export function findMember<T extends { readonly name: string }>(
  members: readonly T[],
  wanted: MemberSelector,
): T {
  const found = members.find(({ name }, i) => name === wanted || `${i}` === `${wanted}`);
  if (found !== undefined) return found;

  const names = members.map(({ name }) => name).join(", ");
  throw new RangeError(
    typeof wanted === "number"
      ? `member index must be between 0 and ${members.length - 1}; received ${wanted}`
      : `unknown member ${describe(wanted)}; expected one of ${names}`,
  );
}

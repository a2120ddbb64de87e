// What one call of the page reads from: this member's applied state, as one user may see it.
import type { Access } from "../auth/access.ts";
import type { MemberInsides } from "../member/insides.ts";
import type { Budget } from "./budget.ts";

export interface Look extends MemberInsides {
  readonly access: Access;
  readonly budget: Budget;
}

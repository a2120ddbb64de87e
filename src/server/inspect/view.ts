// What one call of the dashboard reads: this member's applied state, as one user may see it.

import type { MemberInternals } from "../../member/internals.ts";
import type { Access } from "../../state/auth/access.ts";
import type { Budget } from "./budget.ts";

export interface QueryContext extends Pick<MemberInternals, "applier" | "hub"> {
  readonly access: Access;
  readonly budget: Budget;
}

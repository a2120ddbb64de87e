// The leader's side of membership changes: one at a time, each in force at once (thesis 4).

import { noMember } from "../base/brand.ts";
import { emptyBytes } from "../base/bytes.ts";
import type { Core, LeaderState } from "./core.ts";
import { appendChange, resign } from "./leader.ts";
import { applyChange, encodeChange, isVoter, type MembershipChange } from "./membership.ts";
import type { MembershipResult } from "./ready.ts";

/** @param context the caller's own bytes, stored with the change. */
export function proposeChange(
  core: Core,
  change: MembershipChange,
  context: Uint8Array,
): MembershipResult {
  const { leadership } = core;
  if (leadership === undefined) return "notLeader";
  if (leadership.transferee !== noMember) return "transferring";
  if (!mayChange(core, leadership)) return "busy";
  if (typeof applyChange(core.membership, change) === "string") return "invalid";

  appendChange(core, leadership, encodeChange(change, context));
  return "accepted";
}

/**
 * A change needs both the previous change and an entry of this term to be committed. Otherwise two
 * leaders could each hold an uncommitted change, with majorities that do not overlap (Ongaro's
 * note, 2015).
 */
function mayChange({ log }: Core, { membershipIndex }: LeaderState): boolean {
  return log.commit >= membershipIndex;
}

/** Ends a committed joint configuration, even one that an earlier leader began (thesis 4.3). */
export function leaveJoint(core: Core, leadership: LeaderState): void {
  if (core.membership.outgoing.length === 0 || !mayChange(core, leadership)) return;
  appendChange(core, leadership, encodeChange({ kind: "leave" }, emptyBytes));
}

/**
 * A leader that removed itself leads until the removal is committed (thesis 4.2.2). It then names a
 * successor, so that the others need not wait for an election timeout.
 */
export function resignIfRemoved(core: Core, leadership: LeaderState): void {
  if (isVoter(core.membership, core.id) || !mayChange(core, leadership)) return;
  resign(core, leadership);
}

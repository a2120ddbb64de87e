// Types and times shared by the parts that handle a leader's leases.
import type { CommandKind } from "../../state/apply/command.ts";
import type { LeaseCommandHeader } from "../../state/apply/leaseCommands.ts";
import type { MemberTiming } from "../events.ts";

/** Ticks before a rejected proposal is repeated. */
export const retryTicks = 5;

/**
 * @param onDone `applied` is true if the command was applied in this term. If false, it may still
 * be applied later.
 */
export type ProposeLeaseCommand = (
  kind: CommandKind,
  encodeBody: (head: LeaseCommandHeader) => Uint8Array,
  onDone: (applied: boolean) => void,
) => void;

/**
 * Half an election timeout. This is the maximum age of a proof of leadership and of a response in
 * transit, and the delay between the end of a lease and its expiry (src/docs/internals/leases.md).
 */
export function computeGraceMs({ electionTicks, tickMs }: MemberTiming): number {
  return (electionTicks * tickMs) / 2;
}

/**
 * Minimum TTL, to which shorter ones are raised: one and a half election timeouts in whole seconds,
 * as in etcd.
 */
export function computeLeaseTtlSecMin({ electionTicks, tickMs }: MemberTiming): number {
  return Math.ceil((Math.floor((3 * electionTicks) / 2) * tickMs) / 1_000);
}

// Time limits of a graceful shutdown, which the member's thread and the main thread both need.
import { type MemberTiming, requestTicksMax } from "../../member/events.ts";

/** Longest wait for a leadership transfer. */
export const handOverMsMax = 1_000;

/** Longest wait for the keys of waiting lock and campaign calls to be removed. */
export const endWaitersMsMax = 2_000;

/**
 * A member relays for its peers until at most this long after it was asked to stop. It then exits
 * within 30 s, which is the shortest grace period in .deploy and the default of Kubernetes.
 */
export const relayMsMax = 27_000;

/** Longest wait for open requests: by then each has a result or has timed out. */
export const drainMsMax = (timing: MemberTiming): number =>
  (requestTicksMax(timing) + 1) * timing.tickMs;

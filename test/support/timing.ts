// Raft timing for tests that assume that the leader does not change unless they kill it.
import { defaultTiming, type MemberTiming } from "../../src/member/events.ts";

/**
 * An election timeout of 5 s outlasts the stalls of a loaded machine. Startup and the failover
 * after a crash do not wait for it. It raises the minimum lease TTL to 8 s.
 */
export const stableTiming: MemberTiming = { ...defaultTiming, electionTicks: 50 };

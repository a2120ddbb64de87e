// What the test process and the process of the cluster say to each other, over the channel of a
// fork.
import type { PartitionDirection } from "../../../src/cluster/faults/faults.ts";

/** Fast enough for an election within a round, slow enough for a starved machine. */
export const chaosTiming = { tickMs: 25, electionTicks: 10, heartbeatTicks: 1 };

export const memberNames = ["m1", "m2", "m3"] as const;

/** An initial member, or the current leader when the command arrives. */
export type Target = (typeof memberNames)[number] | "leader";

export type ControlCommand =
  /** Crashes the thread; it stays down. */
  | { readonly kind: "kill"; readonly target: Target }
  /** A member that is down starts again. */
  | { readonly kind: "restart"; readonly target: Target }
  | { readonly kind: "pause"; readonly target: Target; readonly ms: number }
  /**
   * `peers` undefined: all others. "oneWay" drops what the target sends, and "deaf" what it
   * receives.
   */
  | {
      readonly kind: "cut";
      readonly target: Target;
      readonly peer: Target | undefined;
      readonly direction: PartitionDirection | "deaf";
    }
  | { readonly kind: "healLinks" }
  /**
   * One more member, a thread with an empty log. Done at once: it comes when the cluster lets it.
   */
  | { readonly kind: "join"; readonly learner: boolean }
  /** The member that came last is to go. Done at once. */
  | { readonly kind: "part" }
  /**
   * Heals all faults, restarts stopped members and promotes learners. Completes when all members
   * serve.
   */
  | { readonly kind: "heal" }
  /** Removes all but those that were there from the beginning. */
  | { readonly kind: "shrink" };

export interface Request {
  readonly id: number;
  readonly order: ControlCommand;
}

/** Members with their client doors; the first three never go. */
export interface MemberAddress {
  readonly name: string;
  /** host:port. */
  readonly endpoint: string;
}

export type Report =
  /** Sent when the cluster first serves, and whenever a member is added or removed. */
  | { readonly kind: "members"; readonly addresses: readonly MemberAddress[] }
  | { readonly kind: "done"; readonly id: number; readonly target: string }
  | { readonly kind: "failed"; readonly id: number; readonly reason: string }
  /** A member stopped without being killed. */
  | { readonly kind: "crash"; readonly name: string; readonly reason: string };

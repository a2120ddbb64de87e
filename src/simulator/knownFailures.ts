// Defects that the checks of availability find and that are not repaired yet. A seed that meets one does
// not pass. It removes the cause and continues, so the overdue work must still finish, and other
// violations are still found.
import type { SimCluster } from "./cluster.ts";
import type { SimMember } from "./simMember.ts";

/** Work that has a bound; see checkers/service.ts. */
export type Work = "request" | "watcher" | "expiry" | "handover" | "compaction";

export interface Cause {
  /** The only member at which it delays work, if it does not affect all. */
  readonly at?: SimMember;
  readonly remove: () => void;
}

export interface KnownFailure {
  readonly name: string;
  readonly delays: readonly Work[];
  /** @returns its cause, if that is present now. */
  readonly findCause: (cluster: SimCluster) => Cause | undefined;
}

export const knownFailures: readonly KnownFailure[] = [
  {
    name: "a paused reader blocks compaction",
    delays: ["compaction"],
    findCause: ({ disturbing }) =>
      disturbing.pausedAt && { at: disturbing.pausedAt, remove: () => disturbing.closeReader() },
  },
];

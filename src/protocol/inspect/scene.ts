// One moment of a live or simulated cluster, as the dashboard draws it.

import type { WriteObstacle } from "../../base/writeObstacle.ts";
import type { PeerRoute } from "./peerRoute.ts";

/** A member's id in hexadecimal. */
export type Id = string;

export interface Scene {
  readonly atMs: number;
  readonly members: readonly SceneMember[];
  /** The messages that were sent since the previous scene. */
  readonly flights: readonly Flight[];
  readonly cuts: readonly Link[];
  /** The names of the active alarms. The simulator's scenes have none. */
  readonly alarms?: readonly string[];
}

export interface SceneMember {
  readonly id: Id;
  readonly name: string;
  /** Whether the member list says so. This is known even without a report of the member. */
  readonly isLearner?: boolean | undefined;
  /** Whether it was added, but has never started. Its ID then stands for its name. */
  readonly isUnstarted?: boolean;
  /** A member is "silent" if neither the dashboard nor a peer reaches it, for an unknown reason. */
  readonly health: "up" | "paused" | "down" | "silent";
  /** The last known Raft state, or undefined if the member has never reported one. */
  readonly raft: RaftView | undefined;
  readonly routes?: Routes | undefined;
  readonly storage?: StorageView | undefined;
  /** Whether it reports that it knows no leader. */
  readonly lacksLeader?: boolean;
  /** Whether it serves no data, because its history differs. */
  readonly isIsolated?: boolean | undefined;
  /** This is set if the dashboard does not reach the member, but a peer does. */
  readonly indirect?: { readonly leaderInTerm: number | undefined };
  /** When the dashboard last received a sample of a member that is not up. */
  readonly lastSeenAtMs?: number | undefined;
  /** When a leader was elected, by the browser's clock. */
  readonly electedAtMs?: number | undefined;
}

export interface StorageView {
  readonly obstacle?: WriteObstacle | undefined;
  /** The bytes that count against the quota. */
  readonly usedBytes: number;
  readonly quotaBytes?: number | undefined;
  /** The size that the store may reach before its disk is at the reserve. */
  readonly diskLimitBytes?: number | undefined;
  readonly isAtDiskReserve?: boolean | undefined;
  /** Whether the cluster rejects writes that need space, for lack of disk space. */
  readonly isDiskShort?: boolean | undefined;
  /** Whether the member has raised NOSPACE because its index of keys has no memory left. */
  readonly isOutOfMemory?: boolean | undefined;
}

/** How a member reaches each peer. */
export type Routes = Readonly<Record<Id, PeerRoute | undefined>>;

export interface RaftView {
  readonly role: "follower" | "preCandidate" | "candidate" | "leader" | "learner";
  readonly term: number;
  readonly last: number;
  readonly commit: number;
  readonly applied: number;
  /** Terms of up to `tailEntriesMax` entries that end at `last`. */
  readonly tail: readonly number[];
}

export const tailEntriesMax = 16;

/** One direction between two members. */
export interface Link {
  readonly from: Id;
  readonly to: Id;
}

export interface Flight extends Link {
  readonly kind:
    | "append"
    | "appendReply"
    | "heartbeat"
    | "heartbeatReply"
    | "vote"
    | "voteReply"
    | "forward"
    | "readIndex"
    | "readIndexReply"
    | "timeoutNow"
    | "snapshot";
  readonly count: number;
}

/** A scene of the simulator, after one event. */
export interface Step extends Scene {
  /** What `npm run sim -- --trace` prints for the event. */
  readonly lines: readonly string[];
}

/** The steps [first, last] of the tour, and what they teach. */
export interface Chapter {
  readonly title: string;
  readonly text: string;
  readonly first: number;
  readonly last: number;
}

/** A whole run of the simulator. */
export interface Recording {
  readonly steps: readonly Step[];
  /** Steps before the first one that were dropped, since the run was too long. */
  readonly droppedSteps: number;
  /** The chapters of the tour. The run of a seed has none. */
  readonly chapters: readonly Chapter[];
  /** The invariant that the last step violated. */
  readonly failure: string | undefined;
}

/** A seed, or the guided tour. */
export type RunName = number | "tour";

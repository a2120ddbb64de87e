// What the dashboard sees of a member. Nothing here checks permissions, and nothing may be changed.

import type { Message } from "../raft/message.ts";
import type { Applier } from "../state/apply/applier.ts";
import type { WatchHub } from "../state/watch/hub.ts";
import type { RaftLog } from "../storage/wal/log.ts";

/** Valid within one turn, since a snapshot replaces the applier. */
export interface MemberInternals {
  readonly applier: Applier;
  readonly hub: WatchHub;
  readonly raftLog: RaftLog;
  /** See raft/deferral.ts. */
  readonly isDeferring: boolean;
}

/** Called within the member's turn, a few times for each batch and never for each command. */
export interface MemberObserver {
  onMessages(messages: readonly Message[]): void;
  /** A batch of this member's callers is closed. */
  onBatch(sequence: number, commands: number): void;
  /** Its callers are answered. */
  onOutcome(sequence: number): void;
}

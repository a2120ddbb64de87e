// What the dashboard learns of a member while it is open.
import type { Message } from "../raft/message.ts";

/** Called within the member's turn, a few times for each batch and never for each command. */
export interface MemberObserver {
  onMessages(messages: readonly Message[]): void;
  /** A batch of this member's callers is closed. */
  onBatch(sequence: number, commands: number): void;
  /** Its callers are answered. */
  onOutcome(sequence: number): void;
}

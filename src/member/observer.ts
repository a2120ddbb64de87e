// What the dashboard and tracing learn of a member while they are active.
import type { Message } from "../raft/message.ts";
import type { Outcome } from "../state/apply/outcome.ts";

/** Called within the member's turn, a few times for each batch and never for each command. */
export interface MemberObserver {
  onMessages(messages: readonly Message[]): void;
  /** A batch of this member's callers is closed, or has received a new sequence number. */
  onBatch(sequence: number, commands: number): void;
  /** A batch of this member's callers is about to be applied. */
  onApply?(): void;
  /** The callers of a batch receive their responses. */
  onOutcome(sequence: number): void;
  /** A batch of this member's callers was applied, with these results. */
  onApplied?(outcomes: readonly Outcome[]): void;
}

export function combinedObserver(observers: readonly MemberObserver[]): MemberObserver | undefined {
  if (observers.length <= 1) return observers[0];
  return {
    onMessages: (messages) => {
      for (const observer of observers) observer.onMessages(messages);
    },
    onBatch: (sequence, commands) => {
      for (const observer of observers) observer.onBatch(sequence, commands);
    },
    onApply: () => {
      for (const observer of observers) observer.onApply?.();
    },
    onApplied: (outcomes) => {
      for (const observer of observers) observer.onApplied?.(outcomes);
    },
    onOutcome: (sequence) => {
      for (const observer of observers) observer.onOutcome(sequence);
    },
  };
}

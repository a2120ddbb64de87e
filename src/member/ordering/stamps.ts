// The stamps that let one member void the batches of another (src/docs/internals/write-order.md).
// They are ordinary stamps to the state machine, so members of every release apply them alike.
import { BatchBuilder, type BatchOrigin, type BatchStamp } from "../../state/apply/command.ts";

/**
 * Each start numbers its batches after this value. Releases before 0.14.0 count from 0, so the last
 * batch of a member shows whether it takes part in voids and fences.
 */
export const firstSequence = 2 ** 40;

/** A void skips this many batches. A member would need days to make them while none is applied. */
const voidedBatchCount = 2 ** 28;
/** Sequence numbers have 48 bits. From this one on, a void raises the incarnation instead. */
const voidSequenceMax = 2 ** 47;

const emptyBatchBytes = 32;

export const isVoidable = (last: BatchStamp | undefined): last is BatchStamp =>
  last !== undefined && last.sequence >= firstSequence;

/** Returns a stamp that is newer than all batches that a member can have made after `last`. */
export function voidAfter({ incarnation, sequence }: BatchStamp): BatchStamp {
  if (sequence >= voidSequenceMax) return { incarnation: incarnation + 1, sequence };
  return { incarnation, sequence: sequence + voidedBatchCount };
}

export const createEmptyBatch = (origin: BatchOrigin): Uint8Array =>
  new BatchBuilder(emptyBatchBytes).finish(origin);

// How much of a read is done at once. The rest of a longer one is done in later turns, so that
// other requests need not wait for all of it.

import { partBytesMin } from "../../protocol/proto/rangeParts.ts";
import { ReadAttempt, ResponseBytes } from "../mvcc/queries/responseBytes.ts";
import type { StepBounds } from "../mvcc/rows/rowCursor.ts";

export interface ReadBounds {
  /**
   * Reads that visit fewer keys than this, including deleted ones, are done at once, unless they
   * return many bytes.
   */
  readonly singleStepKeysMax: number;
  /** A read that exceeds this starts again in steps. */
  readonly singleStepBytesMax: number;
  /** It may change between the steps of a read. */
  readonly step: StepBounds;
  /** Whether writes would wait behind a range of some hundred keys, so that it should take steps. */
  readonly shouldYield?: () => boolean;
  /**
   * The rows of a longer response are measured and dropped; see responseRows.ts. Default: no limit.
   */
  readonly keptBytesMax?: number;
  /** The memory for sorting the results of one response. Default: no limit. */
  readonly sortBytesMax?: number;
}

/** A step takes about a millisecond. A concurrent put waits for one step in each of its turns. */
export const defaultReadBounds: ReadBounds = {
  singleStepKeysMax: 2_048,
  singleStepBytesMax: 2 * partBytesMin,
  step: { keys: 1_024, rows: 256, bytes: partBytesMin },
};

/** How many short steps do the work of an ordinary one. */
export const shortStepsPerStep = 4;

/** The bounds of a step while other requests need the member. */
export function shortenStep({ keys, rows, bytes }: StepBounds): StepBounds {
  return {
    keys: Math.ceil(keys / shortStepsPerStep),
    rows: Math.ceil(rows / shortStepsPerStep),
    bytes: Math.ceil(bytes / shortStepsPerStep),
  };
}

/** Measures a read that is tried at once, for a response of at most `bytesMax`. */
export const beginReadAttempt = (
  bytesMax: number,
  { singleStepBytesMax }: ReadBounds,
): ResponseBytes =>
  bytesMax <= singleStepBytesMax
    ? new ResponseBytes(bytesMax)
    : new ReadAttempt(singleStepBytesMax);

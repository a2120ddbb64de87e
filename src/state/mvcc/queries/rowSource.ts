// Rows of the history that can be read from their beginning any number of times, while they are held.
import type { HoldingResponse } from "../revisionHolds.ts";
import type { StepBounds } from "../rows/rowCursor.ts";

export interface RowSource {
  /** Whether a snapshot has replaced the store, so that the rows can no longer be read. */
  isLost(): boolean;
  /** See `RevisionHolds.hold`. */
  hold(response?: HoldingResponse): () => void;
  open(): RowSteps;
}

export interface RowSteps {
  /**
   * @param rows receives the rows of this step.
   * @returns false if everything was read.
   */
  step(bounds: StepBounds, rows: Uint8Array[]): boolean;
}

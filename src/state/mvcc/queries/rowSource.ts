// Rows of the history that can be read any number of times while they are held.
import type { HoldingResponse } from "../revisionHolds.ts";
import type { RowSink, StepBounds } from "../rows/rowCursor.ts";

export interface RowSource<Steps extends RowSteps = RowSteps> {
  /** Whether a snapshot has replaced the store, so that the rows can no longer be read. */
  isLost(): boolean;
  /** See `RevisionHolds.hold`. */
  hold(response?: HoldingResponse): () => void;
  open(): Steps;
}

export interface RowSteps {
  /** The memory of the rows that wait to be sorted. */
  readonly sortBytes?: number;
  /** See `RowCursor.wantRows`. Call it before the first step. */
  wantRows(): boolean;
  /**
   * @param rows receives the rows of this step.
   * @returns false if everything was read.
   */
  step(bounds: StepBounds, rows: RowSink): boolean;
}

/** Rows for a write's response, which are read after it. Compaction waits for their release. */
export interface HeldRows {
  readonly source: RowSource;
  /** The first pass over the rows. */
  readonly steps: RowSteps;
  readonly keysToVisit: number;
  /** This is set if not every key has a row to read. */
  readonly keysPerStep?: number;
  readonly release: () => void;
}

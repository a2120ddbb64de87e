// The progress of a long operation on the store, as the metrics report it.
import type { MemberId } from "../../base/brand.ts";
import type { Progress } from "../../base/time/remainingTime.ts";
import { type Engine, Table } from "../../storage/engine.ts";

export interface Operation extends Progress {
  readonly kind: "compaction" | "defragment" | "snapshot_save" | "snapshot_send";
  /** The receiver of a snapshot. It does not know the size, so the sender reports the progress. */
  readonly peer?: MemberId;
  /** The start on the member's clock. */
  readonly startMs: number;
}

/** Counts the rows of all tables. */
export const countEngineRows = (engine: Engine): number =>
  Object.values(Table).reduce<number>((sum, table) => sum + engine.rowCount(table), 0);

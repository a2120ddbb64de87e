// Converts a cluster's options to the limits of its members' logs.
import type { CompactionBounds } from "../member/settings.ts";

export function compactionOf(options: {
  readonly snapshotEntries?: number;
  readonly catchUpEntries?: number;
}): Partial<CompactionBounds> {
  const { snapshotEntries, catchUpEntries } = options;
  return {
    ...(snapshotEntries !== undefined && { snapshotEntries }),
    ...(catchUpEntries !== undefined && { catchUpEntries }),
  };
}

// The rules by which background tasks share the store. A task waits for one of these conditions, or
// declares what it excludes; no task knows another.
//
// What each background task waits for and holds:
// - Large reads and hashes wait for their turn. They hold a revision, as do usage scans and
//   watchers that catch up.
// - A large deletion waits 1 ms between steps, or for any earlier turn.
// - A compaction waits for `canSweep`, and for the release of older revisions.
// - A download or an outgoing snapshot waits for `canPin`, and holds a pin.
// - A defragmentation waits for earlier compactions, and excludes sweeps. At its end, it waits for
//   an idle writer and for all pins, and excludes writes and pins too.

/** Removing compacted rows, starting a batch, and pinning the store's present state. */
type StoreUse = "sweep" | "write" | "pin";

interface StoreLocksParts {
  /** Whether no batch is postponed or being written, and the store contains no partial change. */
  readonly isWriterIdle: () => boolean;
  /** Whether replacing the store would interrupt a download or an outgoing snapshot. */
  readonly isPinned: () => boolean;
  /** Whether a snapshot is arriving that will replace the store. */
  readonly isReceiving: () => boolean;
}

export class StoreLocks implements StoreLocksParts {
  readonly isWriterIdle: () => boolean;
  readonly isPinned: () => boolean;
  readonly isReceiving: () => boolean;
  #excluded: readonly StoreUse[] = [];

  constructor(parts: StoreLocksParts) {
    this.isWriterIdle = parts.isWriterIdle;
    this.isPinned = parts.isPinned;
    this.isReceiving = parts.isReceiving;
  }

  /** Replaces the excluded uses. Only the task that builds the next store may call it. */
  exclude(...uses: readonly StoreUse[]): void {
    this.#excluded = uses;
  }

  readonly canSweep = (): boolean => !this.#excluded.includes("sweep");

  /** A postponed or partly written change may continue, or the writer would never become idle. */
  readonly canWrite = (): boolean => !this.#excluded.includes("write") || !this.isWriterIdle();

  readonly canPin = (): boolean => this.isWriterIdle() && !this.#excluded.includes("pin");
}

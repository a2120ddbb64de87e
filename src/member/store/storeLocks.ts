// The rules by which background tasks share the store. A task waits for one of these conditions, or
// declares what it excludes; no task knows another.

/** Removing compacted rows, starting a batch, and pinning the store's present state. */
type StoreUse = "sweep" | "write" | "pin";

interface StoreLocksParts {
  /** Whether no batch is being written and the store contains no partial change. */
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

  /** A partly written change always continues, since the writer is not idle before its end. */
  readonly canWrite = (): boolean => !this.#excluded.includes("write") || !this.isWriterIdle();

  readonly canPin = (): boolean => this.isWriterIdle() && !this.#excluded.includes("pin");
}

// The LogDisk port: the few file operations that the log needs. diskFs.ts runs them on real files.

import type { Log } from "../../base/ports.ts";

export interface LogDisk {
  /**
   * If true, `create`, `remove`, `write` and `syncNow` return immediately and take effect in order,
   * except that later operations do not wait for a removal.
   * Only `sync` then reports durability and errors, and it waits for every outstanding `syncNow`.
   */
  readonly isBackground?: boolean;
  /**
   * Whether the disk is full, and needs free blocks even to overwrite a segment. It then has space
   * only for votes, until `prepare` succeeds.
   */
  readonly isOutOfAppendSpace?: boolean;
  /** Called before each write. A slow disk works in the background. */
  setSlow?(isSlow: boolean, log: Log): void;
  /** Names of the files that `create` made and `remove` has not removed, in any order. */
  list(): readonly string[];
  /** @throws {Error} if the file cannot be read. */
  open(name: string): SegmentFile;
  /**
   * Creates a file with `head`, which reads as zeros up to `bytes`. Contents and name are durable
   * on return. Uses the spare file if its length fits, which avoids long writes.
   * @throws {Error} that satisfies `isDiskFullError` if the disk is full; then nothing was created.
   */
  create(name: string, head: Uint8Array, bytes: number): SegmentFile;
  /**
   * Creates the spare file in the background if there is none of this length. `done` is called in a
   * later turn.
   * @param needsZeros if false, the disk may reserve the space without writing to it.
   */
  prepare(bytes: number, needsZeros: boolean, done: (error: Error | undefined) => void): void;
  /** Renames a file and replaces one with the new name; durable on return. */
  rename(from: string, to: string): void;
  /**
   * A crash may bring the file back.
   * @throws {Error} if it cannot be removed.
   */
  remove(name: string): void;
  /** Removes the spare file. */
  close(): void;
}

export interface SegmentFile {
  readonly name: string;
  readonly bytes: number;
  /** `create` has reserved its space without writing zeros. This affects only the cost of syncs. */
  readonly isUnfilled?: boolean;
  /**
   * Fills `into` with the bytes at `offset`.
   * @returns the number of bytes read; fewer only at the end of the file.
   */
  read(into: Uint8Array, offset: number): number;
  /**
   * Writes the first `count` bytes of `from`, without syncing them.
   * @throws {Error} unless all were written.
   */
  write(from: Uint8Array, count: number, offset: number): void;
  /** Writes consecutive parts. They never change, so the file may keep them instead of a copy. */
  writeParts(parts: readonly Uint8Array[], offset: number): void;
  /**
   * Makes all writes so far durable; blocks.
   * @throws {Error} on failure.
   */
  syncNow(): void;
  /** Makes all writes so far durable; `done` is called in a later turn. */
  sync(done: (error: Error | undefined) => void): void;
  /** Finishes a sync in progress first, in the background. */
  close(): void;
}

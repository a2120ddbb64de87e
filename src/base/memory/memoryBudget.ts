// The memory that one member may use, and where that figure comes from.

export interface MemoryBudget {
  /** The budget covers everything that the member needs, including its part of the page cache. */
  readonly bytes: number;
  /** What determined `bytes`. */
  readonly source: MemorySource;
  /** The members of the process, among which the memory was divided. */
  readonly members: number;
  /** V8's limit for the heap of the member's thread. Buffers and the key index are outside it. */
  readonly heapBytes: number;
}

export type MemorySource = "setting" | "control group" | "machine";

export const unlimitedMemory: MemoryBudget = {
  bytes: Number.POSITIVE_INFINITY,
  source: "machine",
  members: 1,
  heapBytes: Number.POSITIVE_INFINITY,
};

/** A lower setting is probably meant in another unit. */
export const configuredBytesMin = 128 << 20;

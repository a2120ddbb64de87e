// Divides a member's memory budget among everything that clients can make it keep. The reference lists
// the results (src/docs/reference/limits.md#memory-budget).
import type { MemoryBudget } from "./memoryBudget.ts";

const kib = 1024;
const mib = 1024 * kib;
const none = Number.POSITIVE_INFINITY;

/** From this budget on, every limit has its full value. A machine of 4 GiB reports somewhat less. */
const ampleMemoryBytes = 3584 * mib;
/** The least budget in which all limits fit beside the runtime. */
export const supportedMemoryBytes = 256 * mib;
/** For Node, the compiled code, the young generation, and the free memory that a load leaves in malloc. */
const runtimeBytes = 112 * mib;

interface Limit {
  /** The limit is the budget without the runtime, divided by this number. */
  readonly divisor: number;
  /** The value with ample memory. No smaller budget gives more. */
  readonly full: number;
  /** Whether it limits objects, which V8's heap must also hold. */
  readonly isInHeap?: true;
}

const table = {
  /** Watchers and their keys. */
  watcherBytes: { divisor: 8, full: none, isInHeap: true },
  /** Open calls and their complete requests. */
  callBytes: { divisor: 8, full: none, isInHeap: true },
  unfinishedRequestBytes: { divisor: 8, full: 512 * mib },
  /** Responses that their clients have not read. */
  responseBytes: { divisor: 6, full: 1024 * mib },
  /** One response that is built in memory: of a write, a list about leases, or the events of one revision. */
  bufferedResponseBytes: { divisor: 12, full: none },
  /** The rows of a longer response to a read are not kept, but read again as the client receives them. */
  keptResponseBytes: { divisor: 96, full: none },
  /** What one read holds to sort its results. */
  sortBytes: { divisor: 12, full: none, isInHeap: true },
  /** The rows whose sizes one usage scan reads together. Each takes 40 bytes, and 16 scans run at once. */
  scanRows: { divisor: 13 * kib, full: 500_000 },
  /** Users, roles and their permissions. A change of a role copies all of it several times. */
  authBytes: { divisor: 48, full: none, isInHeap: true },
  /** Unsent bytes from which a stream's method pauses. */
  streamBacklogBytes: { divisor: 1536, full: mib },
  /** Writes that wait for the write window. */
  queuedWriteBytes: { divisor: 16, full: 128 * mib },
  writeWindowBytes: { divisor: 64, full: 64 * mib },
  /** What a leader has appended and not committed. */
  uncommittedBytes: { divisor: 12, full: 64 * mib },
  /** Unacknowledged entries for one follower. */
  inflightBytes: { divisor: 48, full: 32 * mib },
  /** Applied writes that are not in the store yet. */
  storeBacklogBytes: { divisor: 8, full: 128 * mib },
  /** Written rows that stay in memory for reads. */
  recentRowBytes: { divisor: 48, full: 12 * mib },
  /** Small rows that were read from the store; also, separately, large ones. */
  rowCacheBytes: { divisor: 32, full: 16 * mib },
  /** Unreachable objects and buffers from which a collection is forced. */
  garbageBytes: { divisor: 8, full: none },
  /** Reads that wait for a quorum round; also, separately, lease requests. */
  waitingRequests: { divisor: 8 * kib, full: 200_000, isInHeap: true },
  /** Keys that change during a defragmentation, from which its final pass begins. */
  changedKeys: { divisor: 4 * kib, full: 200_000, isInHeap: true },
  /** The headers of one HTTP/1.1 request, which Node buffers. */
  headerBytes: { divisor: 6 * kib, full: mib },
  /** Logins that wait for a thread, and the threads. */
  waitingLogins: { divisor: 128 * kib, full: 10_000, isInHeap: true },
  passwordThreads: { divisor: 192 * mib, full: 4 },
  connections: { divisor: 128 * kib, full: 10_000, isInHeap: true },
  /** Replaces `connections` if clients use TLS, whose state and buffers take over 100 KiB under load. */
  tlsConnections: { divisor: 256 * kib, full: 10_000, isInHeap: true },
} as const satisfies Readonly<Record<string, Limit>>;

export type MemoryLimits = { readonly [Name in keyof typeof table]: number } & {
  /** The index of keys and the leases. */
  readonly indexBytes: number;
  /** Whether all limits have their full value. */
  readonly isAmple: boolean;
};

export function memoryLimitsOf({
  bytes,
  heapBytes,
}: Pick<MemoryBudget, "bytes" | "heapBytes">): MemoryLimits {
  // By default, V8 gives its heap half of the memory.
  const bytesForObjects = Math.min(bytes, 2 * heapBytes);
  const limits = Object.entries<Limit>(table).map(([name, { divisor, full, isInHeap }]) => {
    const budget = isInHeap ? bytesForObjects : bytes;
    const share = Math.max(1, Math.floor(withoutRuntime(budget) / divisor));
    return [name, budget >= ampleMemoryBytes ? full : Math.min(full, share)];
  });
  return {
    ...Object.fromEntries(limits),
    // The other limits stop growing, which leaves most of a large budget to the index.
    indexBytes: Math.floor(bytes >= ampleMemoryBytes ? (bytes * 3) / 4 : withoutRuntime(bytes) / 3),
    isAmple: bytesForObjects >= ampleMemoryBytes,
  };
}

/** Below the supported budget, the limits shrink in proportion. */
const withoutRuntime = (bytes: number): number =>
  bytes - runtimeBytes * Math.min(1, bytes / supportedMemoryBytes);

export const fullMemoryLimits = memoryLimitsOf({ bytes: none, heapBytes: none });

// Derives a member's limits from its memory budget. The rules are the same for every budget; see
// the overview in src/docs/internals/overload.md.
import type { MemoryBudget } from "./memoryBudget.ts";

const kib = 1024;
const mib = 1024 * kib;
const none = Number.POSITIVE_INFINITY;

/** The smallest budget that is tested under load. */
export const supportedMemoryBytes = 256 * mib;
/** The memory for Node, the compiled code, garbage, and what a load leaves free in malloc. */
const runtimeBytes = 112 * mib;
/** A large member's index leaves a quarter of the budget for other uses, and at least this. */
const besideIndexBytesMin = 896 * mib;
/** More memory would only let one account hide a problem for longer. */
const accountBytesMax = 2048 * mib;
/** Each account is guaranteed this part of the memory that a full index leaves. */
const guaranteedShare = 1 / 16;
/** An unwritten row is also in its log entry and in the store's batch. */
const copiesPerUnwrittenRow = 3;
/** An unread response also costs frames, encrypted copies, and gaps in malloc's memory. */
const costPerResponseByte = 1.5;
const moderateResponseBytesMax = 2 * mib;
const storeBacklogBytesMax = 128 * mib;

interface FixedLimit {
  /** The limit is the budget without the runtime, divided by this number. */
  readonly divisor: number;
  readonly max: number;
  /** Whether it limits objects, which V8's heap must also hold. */
  readonly isInHeap?: true;
}

/** Sizes of caches, windows and queues. They depend only on the budget. */
const fixedLimits = {
  /**
   * The rows whose sizes a usage scan reads together. Each takes 40 bytes, and 16 scans can run at
   * the same time.
   */
  scanRows: { divisor: 13 * kib, max: 500_000 },
  /** Users, roles and their permissions. A change of a role copies all of it several times. */
  authBytes: { divisor: 48, max: none, isInHeap: true },
  /** Unsent bytes from which a stream's method pauses. */
  streamBacklogBytes: { divisor: 1536, max: mib },
  /** Writes that wait for the write window. Their memory belongs to their open calls. */
  queuedWriteBytes: { divisor: 16, max: 128 * mib },
  writeWindowBytes: { divisor: 64, max: 64 * mib },
  /** What a leader has appended and not committed. */
  uncommittedBytes: { divisor: 12, max: 64 * mib },
  /** Unacknowledged entries for one follower. */
  inflightBytes: { divisor: 48, max: 32 * mib },
  /** Written rows that stay in memory for reads. */
  recentRowBytes: { divisor: 48, max: 4 * mib },
  /** Small rows that were read from the store; also, separately, large ones. */
  rowCacheBytes: { divisor: 32, max: 16 * mib },
  /** Unreachable objects and buffers from which a collection is forced. */
  garbageBytes: { divisor: 8, max: none },
  /** Reads that wait for a quorum round; also, separately, lease requests. */
  waitingRequests: { divisor: 8 * kib, max: 200_000, isInHeap: true },
  /** Keys that change during a defragmentation, from which its final pass begins. */
  changedKeys: { divisor: 4 * kib, max: 200_000, isInHeap: true },
  /** The headers of one HTTP/1.1 request, which Node buffers. */
  headerBytes: { divisor: 3_400, max: mib },
  /** Logins that wait for a thread, and the threads. */
  waitingLogins: { divisor: 128 * kib, max: 10_000, isInHeap: true },
  passwordThreads: { divisor: 192 * mib, max: 4 },
  connections: { divisor: 128 * kib, max: 10_000, isInHeap: true },
  /** Replaces `connections` with TLS, whose state and buffers take over 100 KiB under load. */
  tlsConnections: { divisor: 256 * kib, max: 10_000, isInHeap: true },
} as const satisfies Readonly<Record<string, FixedLimit>>;

/** The accounts that borrow from the spare memory. As a limit, each may change with every turn. */
export interface BorrowingAccounts {
  /** Watchers and their keys. */
  watcherBytes: number;
  /** Open calls and their complete requests. */
  callBytes: number;
  unfinishedRequestBytes: number;
  /** Responses that their clients have not read. */
  responseBytes: number;
  /** Applied writes that are not in the store yet. */
  storeBacklogBytes: number;
}

/** The memory in use, by account. */
export interface MemoryUse extends BorrowingAccounts {
  /** The index of keys and the leases. They cannot be reclaimed. */
  indexBytes: number;
  connectionBytes: number;
  /** The events of large revisions, which are kept for their watchers. */
  eventBytes: number;
}

export interface LentLimits extends BorrowingAccounts {
  /**
   * What one request may build in memory: a sorted range, a list about leases, or the events of a
   * revision.
   */
  bufferedResponseBytes: number;
  /** The rows of a longer response are not kept, but read again as the client receives them. */
  keptResponseBytes: number;
}

type FixedLimits = Record<keyof typeof fixedLimits, number> & {
  /** From this size, the index raises the alarm NOSPACE. */
  indexBytes: number;
  /** What each borrowing account may use, whatever the others use. */
  guaranteedBytes: number;
  /** The budget without the runtime, the log, the caches and the guarantees. */
  spareBytes: number;
  /** The most that an account of objects may have in V8's heap. */
  objectBytes: number;
};

export type MemoryLimits = Readonly<FixedLimits & LentLimits>;

export const noMemoryUse: Readonly<MemoryUse> = {
  watcherBytes: 0,
  callBytes: 0,
  unfinishedRequestBytes: 0,
  responseBytes: 0,
  storeBacklogBytes: 0,
  indexBytes: 0,
  connectionBytes: 0,
  eventBytes: 0,
};

const borrowingAccountCount = 5;

export function computeMemoryLimits(
  { bytes, heapBytes }: Pick<MemoryBudget, "bytes" | "heapBytes">,
  use = noMemoryUse,
): MemoryLimits {
  const usableBytes = withoutRuntime(bytes);
  // By default, V8 gives its heap half of the memory.
  const usableForObjects = withoutRuntime(Math.min(bytes, 2 * heapBytes));
  const sizes = Object.fromEntries(
    Object.entries<FixedLimit>(fixedLimits).map(([name, { divisor, max, isInHeap }]) => {
      const share = Math.floor((isInHeap ? usableForObjects : usableBytes) / divisor);
      return [name, Math.min(max, Math.max(1, share))];
    }),
  ) as Record<keyof typeof fixedLimits, number>;

  const indexBytes = Math.floor(
    Math.max(usableBytes / 3, Math.min((bytes * 3) / 4, bytes - besideIndexBytesMin)),
  );
  const guaranteedBytes = Number.isFinite(bytes)
    ? Math.floor(guaranteedShare * (usableBytes - indexBytes))
    : accountBytesMax;
  const logAndCacheBytes = sizes.uncommittedBytes + sizes.recentRowBytes + 2 * sizes.rowCacheBytes;
  const spareBytes = usableBytes - logAndCacheBytes - borrowingAccountCount * guaranteedBytes;
  const objectBytes = Math.min(accountBytesMax, heapBytes / 3);

  const limits = { ...sizes, indexBytes, guaranteedBytes, spareBytes, objectBytes };
  return { ...limits, ...computeLentLimits(limits, use) };
}

/**
 * Each account may borrow up to half of the spare memory that the index and the connections leave,
 * as far as it is free. So no single account can take all of it, and the sum stays within the
 * budget, apart from the minimums below.
 */
export function computeLentLimits(limits: FixedLimits, use: Readonly<MemoryUse>): LentLimits {
  const { guaranteedBytes, objectBytes } = limits;
  const backlogBytes = copiesPerUnwrittenRow * use.storeBacklogBytes;
  const responsesBytes = costPerResponseByte * use.responseBytes;
  const lendableBytes = limits.spareBytes - use.indexBytes - use.connectionBytes;
  const borrowed = (usedBytes: number): number => Math.max(0, usedBytes - guaranteedBytes);
  const freeBytes =
    lendableBytes -
    use.eventBytes -
    borrowed(use.watcherBytes) -
    borrowed(use.callBytes) -
    borrowed(use.unfinishedRequestBytes) -
    borrowed(responsesBytes) -
    borrowed(backlogBytes);

  const computeLimit = (usedBytes: number, bytesMax: number): number => {
    const loanBytes = Math.max(0, Math.min(lendableBytes / 2, borrowed(usedBytes) + freeBytes));
    return Math.floor(Math.min(bytesMax, guaranteedBytes + loanBytes));
  };

  const responseCostBytes = computeLimit(responsesBytes, costPerResponseByte * accountBytesMax);
  const responseBytes = Math.floor(responseCostBytes / costPerResponseByte);
  // Clients do not recreate a cancelled watcher, so only the index or a lower budget can reclaim
  // the memory of watchers.
  const keptWatcherBytes = Math.min(
    use.watcherBytes,
    Math.floor(Math.min(objectBytes, guaranteedBytes + (limits.spareBytes - use.indexBytes) / 2)),
  );

  return {
    watcherBytes: Math.max(keptWatcherBytes, computeLimit(use.watcherBytes, objectBytes)),
    // Queued writes are open calls, and a call that is reset has an unknown outcome. So the queue
    // should fill first, even if nothing is free. Other accounts then lose what they have borrowed.
    callBytes: Math.max(
      Math.min(objectBytes, 2 * limits.queuedWriteBytes),
      computeLimit(use.callBytes, objectBytes),
    ),
    unfinishedRequestBytes: computeLimit(use.unfinishedRequestBytes, accountBytesMax),
    responseBytes,
    storeBacklogBytes: Math.floor(
      computeLimit(backlogBytes, copiesPerUnwrittenRow * storeBacklogBytesMax) /
        copiesPerUnwrittenRow,
    ),
    // A request above it fails instead of waiting, so other accounts can lower it only so far.
    bufferedResponseBytes: Math.floor(
      Math.min(objectBytes, Math.max(2 * guaranteedBytes, 0.4 * responseCostBytes)),
    ),
    // Long responses that are kept whole fill at most a quarter of the account.
    keptResponseBytes: Math.floor(
      Math.max(
        Math.min(moderateResponseBytesMax, Math.max(0, responseBytes - use.responseBytes) / 8),
        responseBytes / 8 - use.responseBytes / 2,
      ),
    ),
  };
}

/** Below the supported budget, the limits shrink in proportion. */
const withoutRuntime = (bytes: number): number =>
  bytes - runtimeBytes * Math.min(1, bytes / supportedMemoryBytes);

export const fullMemoryLimits = computeMemoryLimits({ bytes: none, heapBytes: none });

// Controls how much freed memory glibc's malloc keeps. This affects the whole process, so only
// commands may use it, and not the library.
import { promisify } from "node:util";
import { MessageChannel } from "node:worker_threads";
import type * as Koffi from "koffi";
import { loadPackage } from "../loadPackage.ts";

const reusedBufferBytesMax = 8 << 20;
/** Near the memory limit, the gaps that larger buffers leave could get the process killed. */
const reusedBufferBytesMaxNearLimit = 512 << 10;

/**
 * Makes glibc keep freed memory and reuse it for buffers below 8 MiB, and keep up to twice as
 * much. glibc adjusts itself when a buffer of this size is freed. By default it returns the chunks
 * of a snapshot to the kernel each time, and clearing new pages then costs more than all copies
 * (bench catch-up). Call it after startup, whose temporary buffers should return to the system.
 */
export function keepFreedMemory(): void {
  const { port1, port2 } = new MessageChannel();
  const bytes = new ArrayBuffer(reusedBufferBytesMax);
  // A buffer sent to a closing port is freed at once, without waiting for the garbage collector.
  port1.postMessage(bytes, [bytes]);
  port1.close();
  port2.close();
}

/** M_TRIM_THRESHOLD: the free bytes at the end of an arena from which `free` shortens it. */
const trimThreshold = -1;
/** M_MMAP_THRESHOLD: the size from which a block is mapped separately, and unmapped by `free`. */
const mapThreshold = -3;
/** `free` checks the trim threshold only for blocks of at least this size. */
const trimmingBlockBytes = 64 << 10;
/** libuv's four threads take turns, but other tasks can come in between. */
const poolVisits = 12;

/** `isNearLimit` reduces the freed memory that is kept until the next call. */
export type AllocatorTrim = (isNearLimit?: boolean) => Promise<void>;

/**
 * Node has no API for `malloc_trim`, so this loads a package that calls C functions.
 *
 * @returns a function that returns all free pages to the system.
 * @throws if the optional package `koffi` is missing, or the C library is not glibc.
 */
export function loadAllocatorTrim(): AllocatorTrim {
  const libc = loadPackage<typeof Koffi>("koffi").load("libc.so.6");
  const trim = libc.func("int malloc_trim(size_t)");
  const setOption = libc.func("int mallopt(int, int)");
  const allocateInPool = promisify(libc.func("void *malloc(size_t)").async);
  const free = libc.func("void free(void *)");

  return async (isNearLimit) => {
    const reusedBytesMax = isNearLimit ? reusedBufferBytesMaxNearLimit : reusedBufferBytesMax;
    setOption(mapThreshold, reusedBytesMax);
    // On a busy machine, the visits below take long enough for a flood to reach the limit.
    if (isNearLimit) trim(0);

    // Each thread has an arena, and malloc_trim shortens only that of the main thread. Those of the
    // pool have held whole LMDB transactions, so a block is freed in each of them.
    const blocks: unknown[] = [];
    while (blocks.length < poolVisits) blocks.push(await allocateInPool(trimmingBlockBytes));

    setOption(trimThreshold, 0);
    for (const block of blocks) free(block);
    setOption(trimThreshold, 2 * reusedBytesMax);
    trim(0);
  };
}

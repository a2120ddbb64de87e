// Reserves the blocks of a file without writing them. They read as zeros, also after a power cut.
import { promisify } from "node:util";
import type * as Koffi from "koffi";
import { loadPackage } from "../../base/loadPackage.ts";
import { ThreadGate } from "../../base/threadGate.ts";

type Fallocate = (fd: number, mode: number, offset: number, bytes: number) => Promise<unknown>;

let fallocate: Fallocate | false | undefined;

/**
 * Extends an empty file to `bytes`, on libuv's pool. The file is not synced.
 * @returns false after any failure. Writing zeros then either succeeds or reports the reason.
 */
export async function allocate(fd: number, bytes: number): Promise<boolean> {
  // The width of an offset differs between the C libraries of 32-bit systems.
  if (process.platform !== "linux" || !process.arch.endsWith("64")) return false;

  // Terminating the thread before the call has returned could abort the process.
  ThreadGate.current?.enter();
  try {
    fallocate ??= loadFallocate();
    if (fallocate === false) return false;
    const status = await fallocate(fd, 0, 0, bytes).catch(() => -1);
    return status === 0;
  } finally {
    ThreadGate.current?.leave();
  }
}

/** Node has no API for it, so this needs the optional package `koffi`. */
function loadFallocate(): Fallocate | false {
  try {
    const libc = loadPackage<typeof Koffi>("koffi").load(null);
    return promisify<number, number, number, number, unknown>(
      libc.func("int fallocate(int, int, int64_t, int64_t)").async,
    );
  } catch {
    return false;
  }
}

// Converts the result of statfs to bytes. It counts in fragments (`frsize`). `bsize` is the
// preferred size of a transfer, which is 256 times as large on the mounts of Docker Desktop.
import { spawnSync } from "node:child_process";
import type { StatsFs } from "node:fs";

type Counts = Pick<StatsFs, "type" | "bsize" | "blocks" | "bavail"> & { readonly frsize?: number };

const usualBlockBytes = 4_096;
const statMsMax = 1_000;

/** Caches fragment sizes by a file system's type and transfer size, so that `stat` runs once. */
const fragmentSizes = new Map<string, number>();

export function computeFileSystemSpace(
  directory: string,
  counts: Counts,
): { readonly sizeBytes: number; readonly availableBytes: number } {
  const unitBytes = counts.frsize || queryFragmentBytes(directory, counts);
  return { sizeBytes: counts.blocks * unitBytes, availableBytes: counts.bavail * unitBytes };
}

/** Node 20 omits `frsize`. A large `bsize` can also be the real unit, as with NFS and ZFS. */
function queryFragmentBytes(directory: string, { type, bsize }: Counts): number {
  if (process.platform !== "linux" || bsize <= usualBlockBytes) return bsize;

  const id = `${type} ${bsize}`;
  let bytes = fragmentSizes.get(id);
  if (bytes === undefined) {
    const args = ["-f", "-c", "%S", "--", directory];
    const { stdout } = spawnSync("stat", args, { encoding: "utf8", timeout: statMsMax });
    bytes = Number(stdout) || bsize;
    fragmentSizes.set(id, bytes);
  }
  return bytes;
}

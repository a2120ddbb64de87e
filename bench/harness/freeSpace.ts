// The free space on the disks that hold temporary directories. A server reports a full disk in many
// ways, or only crashes, and its data is gone by the time that the command reports the failure.
import { statfsSync } from "node:fs";
import { resolve } from "node:path";
import { attempt } from "../../src/base/attempt.ts";
import { sizeText } from "../../src/base/text/sizeText.ts";

interface Space {
  readonly freeBytes: number;
  readonly totalBytes: number;
}

/** Writes stop before the disk is full: at a reserve of 48 MiB per member, or a new log segment. */
const shortageBytes = 512 * 2 ** 20;

const leastSpace = new Map<string, Space>();

/** Keeps the lowest free space that was seen on the disk of a directory. */
export function recordFreeSpace(directory: string): void {
  const stats = attempt(() => statfsSync(directory));
  // Some file systems report no size.
  if (stats === undefined || stats.blocks === 0) return;

  const freeBytes = stats.bavail * stats.bsize;
  if (freeBytes >= (leastSpace.get(resolve(directory))?.freeBytes ?? Infinity)) return;
  leastSpace.set(resolve(directory), { freeBytes, totalBytes: stats.blocks * stats.bsize });
}

/**
 * @param setting the flag or variable that selects the directory.
 * @returns undefined unless the directory held temporary data, and its disk was nearly full.
 */
export function describeShortage(directory: string, setting: string): string | undefined {
  if (!leastSpace.has(resolve(directory))) return undefined;

  // A cluster that did not start still has its files.
  recordFreeSpace(directory);
  const space = leastSpace.get(resolve(directory));
  if (space === undefined || space.freeBytes >= shortageBytes) return undefined;

  const free = `${sizeText(space.freeBytes)} of ${sizeText(space.totalBytes)}`;
  return `The disk of ${directory}, which held the benchmark's data, had only ${free} free. Use ${setting} to select a disk with more space.`;
}

// Derives a member's memory budget from the limits of its process.

import { readFileSync } from "node:fs";
import { totalmem } from "node:os";
import { getHeapStatistics } from "node:v8";
import { attempt } from "../../../base/attempt.ts";
import type { MemoryBudget } from "../../../base/memory/memoryBudget.ts";
import { computeMemoryLimits, supportedMemoryBytes } from "../../../base/memory/memoryLimits.ts";
import type { Log } from "../../../base/ports.ts";

export interface MemorySystem {
  /** @returns "" if the file has never been readable. */
  read(path: string): string;
  machineBytes(): number;
  heapBytes(): number;
}

/**
 * A limit still applies while its file cannot be read, for example for lack of file descriptors.
 */
export function lastReadContents(): MemorySystem["read"] {
  const contents = new Map<string, string>();
  return (path) => {
    try {
      const text = readFileSync(path, "latin1");
      if (text !== "") contents.set(path, text);
    } catch {
      // Most of these files do not exist.
    }
    return contents.get(path) ?? "";
  };
}

const thisSystem: MemorySystem = {
  read: lastReadContents(),
  // Deno needs a permission for it.
  machineBytes: () => attempt(totalmem) ?? 0,
  heapBytes: () => getHeapStatistics().heap_size_limit,
};

/**
 * @param members the number of members in the process.
 * @param configuredBytes replaces the limit of the process; 0 if it is not set.
 */
export function computeMemoryBudget(
  members: number,
  configuredBytes = 0,
  system = thisSystem,
): MemoryBudget {
  const { bytes, source } =
    configuredBytes > 0
      ? { bytes: configuredBytes, source: "setting" as const }
      : processLimit(system);
  return { bytes: Math.floor(bytes / members), source, members, heapBytes: system.heapBytes() };
}

export function logMemoryBudget(log: Log, budget: MemoryBudget, connections: number): void {
  const { bytes, source, members, heapBytes } = budget;
  const { indexBytes } = computeMemoryLimits(budget);
  const fields = { bytes, source, members, heapBytes, indexBytes, connections };

  if (!Number.isFinite(bytes)) {
    log.warn("the size of the memory is unknown: set --memory-budget-bytes", { heapBytes });
  } else if (bytes >= 0.95 * supportedMemoryBytes) {
    log.info("memory budget", fields);
  } else {
    log.warn("memory budget is below 256 MiB, so heavy load can end this member", fields);
  }
}

function processLimit(system: MemorySystem): Pick<MemoryBudget, "bytes" | "source"> {
  // Some sandboxes report no memory at all.
  const machineBytes = system.machineBytes() || Number.POSITIVE_INFINITY;
  const groupBytes = controlGroupBytes(system);
  return groupBytes < machineBytes
    ? { bytes: groupBytes, source: "control group" }
    : { bytes: machineBytes, source: "machine" };
}

/**
 * The lowest limit of the process's control group and its parents; Infinity if there is none.
 * `process.constrainedMemory` ignores the parents, and takes a reservation for a limit.
 */
function controlGroupBytes({ read }: MemorySystem): number {
  const groups = read("/proc/self/cgroup");
  const [, version1] = /^\d+:(?:\w+,)*memory(?:,\w+)*:(.*)$/m.exec(groups) ?? [];
  const [, version2] = /^0::(.*)$/m.exec(groups) ?? [];

  let limits: readonly (string | undefined)[];
  if (version1 === undefined) {
    // Above memory.high, the kernel nearly stops a process that has no swap.
    limits = withParents("/sys/fs/cgroup", version2 ?? "").flatMap((group) => [
      read(`${group}/memory.max`),
      read(`${group}/memory.high`),
    ]);
  } else {
    // The statistics include the limits of parents that a container cannot see.
    limits = withParents("/sys/fs/cgroup/memory", version1).flatMap((group) => [
      read(`${group}/memory.limit_in_bytes`),
      /^hierarchical_memory_limit (\d+)$/m.exec(read(`${group}/memory.stat`))?.[1],
    ]);
  }
  return Math.min(...limits.map(Number).filter((bytes) => bytes > 0));
}

/** In a container, the group itself is often the root of the mount, and the others do not exist. */
function withParents(mount: string, path: string): readonly string[] {
  const names = path.split("/").filter(Boolean);
  return [mount, ...names.map((_, depth) => [mount, ...names.slice(0, depth + 1)].join("/"))];
}

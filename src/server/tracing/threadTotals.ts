// How the calling thread has spent its time, from Node and from Linux's /proc.

import type { ThreadTimes } from "../../base/ports.ts";
import { readSystemFile } from "../../base/system.ts";
import type { ThreadTotals } from "../../protocol/stages.ts";

/** @returns undefined if the system does not report them. */
export function readThreadTimes(
  read: (path: string) => string = readSystemFile,
): ThreadTimes | undefined {
  const [runningNs, waitingNs] = parseNumbers(read("/proc/thread-self/schedstat"));
  if (runningNs === undefined || waitingNs === undefined) return undefined;
  return { runningMs: runningNs / 1e6, waitingMs: waitingNs / 1e6 };
}

export function threadTotals(read: (path: string) => string = readSystemFile): ThreadTotals {
  const times = readThreadTimes(read);
  // The name in parentheses may contain spaces. Major faults are field 12.
  const stat = read("/proc/thread-self/stat");
  const majorFaults = parseNumbers(stat.slice(stat.lastIndexOf(")") + 1))[9];
  const [, diskReadBytes] = /^read_bytes: (\d+)/m.exec(read("/proc/self/io")) ?? [];

  return {
    activeMs: performance.eventLoopUtilization().active,
    ...(times && { cpuMs: times.runningMs, runQueueMs: times.waitingMs }),
    ...(majorFaults !== undefined && { majorFaults }),
    ...(diskReadBytes !== undefined && { diskReadBytes: Number(diskReadBytes) }),
    ...readThrottling(read),
  };
}

/**
 * Reads the throttling of the nearest control group that has a CPU limit. In a container, that is
 * the root of the mount.
 */
function readThrottling(
  read: (path: string) => string,
): Pick<ThreadTotals, "periods" | "throttledPeriods"> {
  const groups = read("/proc/self/cgroup");
  const [, version1] = /^\d+:(?:\w+,)*cpu(?:,\w+)*:(.*)$/m.exec(groups) ?? [];
  const [, version2] = /^0::(.*)$/m.exec(groups) ?? [];
  const root = version1 === undefined ? "/sys/fs/cgroup" : "/sys/fs/cgroup/cpu";
  const names = (version1 ?? version2 ?? "").split("/").filter(Boolean);

  for (let depth = names.length; depth >= 0; depth--) {
    const stat = read([root, ...names.slice(0, depth), "cpu.stat"].join("/"));
    const [, periods, throttled] = /^nr_periods ([1-9]\d*)\nnr_throttled (\d+)/m.exec(stat) ?? [];
    if (periods !== undefined) {
      return { periods: Number(periods), throttledPeriods: Number(throttled) };
    }
  }
  return {};
}

const parseNumbers = (text: string): readonly number[] => text.match(/\S+/g)?.map(Number) ?? [];

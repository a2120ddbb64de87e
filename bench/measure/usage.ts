// CPU time, memory and disk writes from /proc and /sys. On systems without them, all figures are 0.

import { readFileSync } from "node:fs";
import { anonymousBytes } from "../../src/base/anonymousBytes.ts";
import { bytesWrittenTo } from "./disk.ts";

export interface ServerUsage {
  readonly userMs: number;
  readonly systemMs: number;
  readonly rssMiB: number;
  /** The part of it that is not mapped from files, such as the store. Undefined if unknown. */
  readonly anonMiB?: number | undefined;
}

export interface MachineUsage {
  /** The CPU time of all processes together. */
  readonly busyMs: number;
  /** The time that the hypervisor gave to other machines. */
  readonly stealMs: number;
}

/** Linux counts the CPU time of other processes in hundredths of a second. */
const msPerTick = 10;
const pageBytes = 4096;
const mebibyte = 1024 * 1024;

export interface UsageSample {
  readonly atMs: number;
  readonly server: ServerUsage;
  readonly own: ServerUsage;
  readonly machine: MachineUsage;
  /** CPU time of the processes of `RelatedPids`. */
  readonly supportMs: number;
  readonly waitingMs: number;
  /** The bytes written to the members' block device; 0 if the device is unknown. */
  readonly writtenBytes: number;
}

/** Processes that are neither measured nor other people's work. */
export interface RelatedPids {
  /** They work for the run: the kernel's threads, and the program that evicts the stores. */
  readonly support: readonly number[];
  /** The other clusters of a comparison. */
  readonly waiting: readonly number[];
}

/** The children of kthreadd, which do the disk I/O. A container sees none. */
export const kernelThreads = (): readonly number[] =>
  readText("/proc/2/comm") === "kthreadd\n"
    ? (readText("/proc/2/task/2/children").match(/\d+/g) ?? []).map(Number)
    : [];

export interface UsageWindow {
  readonly before: UsageSample;
  readonly after: UsageSample;
}

export function sampleUsage(
  pids: readonly number[],
  related?: RelatedPids,
  device?: string,
): UsageSample {
  const atMs = performance.timeOrigin + performance.now();
  return {
    atMs,
    server: readUsage(pids),
    own: ownUsage(),
    machine: machineUsage(),
    writtenBytes: device === undefined ? 0 : bytesWrittenTo(device),
    supportMs: cpuMsOf(readStat(related?.support ?? [])),
    waitingMs: cpuMsOf(readStat(related?.waiting ?? [])),
  };
}

export const cpuMsOf = ({ userMs, systemMs }: ServerUsage): number => userMs + systemMs;

/** Sums the usage of all threads of these processes. */
export function readUsage(pids: readonly number[]): ServerUsage {
  const anonymous = pids.reduce((sum, pid) => sum + anonMiB(pid), 0);
  return { ...readStat(pids), anonMiB: anonymous || undefined };
}

/** The CPU time between two readings, and the memory at the second. */
export const usageBetween = (before: ServerUsage, after: ServerUsage): ServerUsage => ({
  ...after,
  userMs: after.userMs - before.userMs,
  systemMs: after.systemMs - before.systemMs,
});

function readStat(pids: readonly number[]): ServerUsage {
  let userMs = 0;
  let systemMs = 0;
  let rssMiB = 0;
  for (const pid of pids) {
    const stat = readText(`/proc/${pid}/stat`);
    // The name in parentheses may hold spaces. User and system time are fields 14 and 15,
    // and RSS is field 24.
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    userMs += Number(fields[11] ?? 0) * msPerTick;
    systemMs += Number(fields[12] ?? 0) * msPerTick;
    rssMiB += (Number(fields[21] ?? 0) * pageBytes) / mebibyte;
  }
  return { userMs, systemMs, rssMiB };
}

/** Reads the usage of all threads of this process. */
function ownUsage(): ServerUsage {
  const { user, system } = process.cpuUsage();
  const rssMiB = process.memoryUsage.rss() / mebibyte;
  return { ...readUsage([process.pid]), userMs: user / 1000, systemMs: system / 1000, rssMiB };
}

/** The memory of a process, excluding mapped files; 0 if there is no such process. */
export const anonMiB = (pid: number): number => anonymousBytes(pid) / 2 ** 20;

function machineUsage(): MachineUsage {
  const [first = ""] = readText("/proc/stat").split("\n");
  const ticks = first.trim().split(/\s+/).slice(1).map(Number);
  // The columns are user, nice, system, idle, iowait, irq, softirq and steal.
  const busy = [0, 1, 2, 5, 6].reduce((sum, i) => sum + (ticks[i] ?? 0), 0);
  return { busyMs: busy * msPerTick, stealMs: (ticks[7] ?? 0) * msPerTick };
}

function readText(path: string): string {
  try {
    return readFileSync(path, "latin1");
  } catch {
    return "";
  }
}

/** Waiting clusters always need this much. More, as in a garbage collection, is a disturbance. */
const heartbeatCoresMax = 0.1;

/** The cores that the hypervisor took, and those that served neither this process nor the run. */
export function lostCores({ before, after }: UsageWindow, serverMs = 0) {
  // The sums fall when a process exits.
  const change = (of: (sample: UsageSample) => number) => Math.max(0, of(after) - of(before));
  const wallMs = change(({ atMs }) => atMs);
  const waitingMs = change((sample) => sample.waitingMs);
  const knownMs =
    serverMs +
    change(({ own }) => cpuMsOf(own)) +
    change(({ supportMs }) => supportMs) +
    Math.min(waitingMs, heartbeatCoresMax * wallMs);

  return {
    foreignCores: Math.max(0, change(({ machine }) => machine.busyMs) - knownMs) / wallMs,
    stealCores: change(({ machine }) => machine.stealMs) / wallMs,
  };
}

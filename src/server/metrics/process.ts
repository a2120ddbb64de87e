// The process as the system sees it, read from /proc for each scrape. Systems without /proc report
// only the resident memory, which `check datascale` needs.
import { readdirSync, readFileSync } from "node:fs";
import { attempt } from "../../base/attempt.ts";
import type { MetricsText } from "../../telemetry/metricsText.ts";

/** Linux uses this value on all platforms that Node supports. */
const ticksPerSec = 100;

export interface ProcessNumbers {
  readonly cpuSec: number;
  readonly virtualBytes: number;
  readonly startSec: number;
  readonly openFds: number;
  readonly maxFds: number;
  /** The limit of virtual memory, or -1 if there is none. */
  readonly virtualBytesMax: number;
  /** Bytes on all interfaces of the host or container. */
  readonly networkIn: number;
  readonly networkOut: number;
}

export function readProcess(): ProcessNumbers | undefined {
  try {
    const stat = readFileSync("/proc/self/stat", "latin1");
    // The process's name, in parentheses, may contain any character.
    const fields = stat
      .slice(stat.lastIndexOf(")") + 2)
      .split(" ")
      .map(Number);
    // The array starts at field 3 of proc(5). These are the fields 14, 15, 22 and 23.
    const [userTicks = 0, systemTicks = 0] = fields.slice(11);
    const [startTicks = 0, virtualBytes = 0] = fields.slice(19);

    return {
      cpuSec: (userTicks + systemTicks) / ticksPerSec,
      virtualBytes,
      startSec: bootSec() + startTicks / ticksPerSec,
      openFds: readdirSync("/proc/self/fd").length,
      maxFds: readLimit("Max open files") ?? 0,
      virtualBytesMax: readLimit("Max address space") ?? -1,
      ...network(),
    };
  } catch {
    return undefined;
  }
}

export function writeProcess(text: MetricsText, numbers: ProcessNumbers | undefined): void {
  // On Linux, Node opens a file in /proc for this, which can fail.
  const residentBytes = attempt(() => process.memoryUsage.rss());
  if (residentBytes !== undefined) {
    text.gauge("process_resident_memory_bytes", "Resident memory in bytes.", residentBytes);
  }
  if (numbers === undefined) return;

  const { cpuSec, virtualBytes, startSec, openFds, maxFds: fdsMax } = numbers;
  text.counter(
    "process_cpu_seconds_total",
    "Seconds of CPU that all threads of the process have used.",
    cpuSec,
  );
  text.gauge("process_virtual_memory_bytes", "Virtual memory in bytes.", virtualBytes);
  const addressMax = "process_virtual_memory_max_bytes";
  text.gauge(
    addressMax,
    "Limit of virtual memory in bytes; -1 if there is none.",
    numbers.virtualBytesMax,
  );

  const network = "process_network";
  text.counter(
    `${network}_receive_bytes_total`,
    "Bytes received on all network interfaces.",
    numbers.networkIn,
  );
  text.counter(
    `${network}_transmit_bytes_total`,
    "Bytes sent on all network interfaces.",
    numbers.networkOut,
  );

  text.gauge("process_start_time_seconds", "Unix time at which the process started.", startSec);
  text.gauge("process_open_fds", "Open file descriptors.", openFds);
  text.gauge("process_max_fds", "Limit of open file descriptors.", fdsMax);
  text.gauge("os_fd_used", "Open file descriptors.", openFds);
  text.gauge("os_fd_limit", "Limit of open file descriptors.", fdsMax);
}

function bootSec(): number {
  const line = /^btime (\d+)$/m.exec(readFileSync("/proc/stat", "latin1"));
  return Number(line?.[1] ?? 0);
}

/** @returns undefined without a limit. */
function readLimit(name: string): number | undefined {
  const limits = readFileSync("/proc/self/limits", "latin1").split("\n");
  const line = limits.find((each) => each.startsWith(name)) ?? "";
  const limit = Number(line.slice(name.length).trim().split(/\s+/)[0]);
  return Number.isNaN(limit) ? undefined : limit;
}

function network(): { readonly networkIn: number; readonly networkOut: number } {
  let networkIn = 0;
  let networkOut = 0;
  // After two heading lines, each interface has eight counters for receiving and eight for sending.
  // Both groups start with the bytes.
  for (const line of readFileSync("/proc/self/net/dev", "latin1").split("\n").slice(2)) {
    const [, counts = ""] = line.split(":");
    const fields = counts.trim().split(/\s+/).map(Number);
    networkIn += fields[0] ?? 0;
    networkOut += fields[8] ?? 0;
  }
  return { networkIn, networkOut };
}

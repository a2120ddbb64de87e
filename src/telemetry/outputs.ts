// The targets of log lines, in the form that threads exchange.
import type { MessagePort } from "node:worker_threads";
import type { LogFormat } from "../base/system.ts";

/** When to rotate a file. Names and units are those of etcd's --log-rotation-config-json. */
export interface LogRotation {
  /** The size at which a file is rotated, in megabytes. */
  readonly maxsize: number;
  /** The number of days to keep rotated files, or 0 for no limit. */
  readonly maxage: number;
  /** The number of rotated files to keep, or 0 for all. */
  readonly maxbackups: number;
  /** Whether file names use the machine's local time instead of UTC. */
  readonly localtime: boolean;
  readonly compress: boolean;
}

export type LogTarget =
  | { readonly stream: "stdout" | "stderr" }
  | { readonly path: string; readonly rotation?: LogRotation };

export interface LogOutputs {
  readonly targets: readonly LogTarget[];
  readonly format: LogFormat;
}

/** Connects one thread with the main thread's LogWriter. The port is transferred. */
export interface LogFeed {
  readonly port: MessagePort;
  /** Shared by all feeds: bytes that wait to be written, and the number of dropped lines. */
  readonly gauge: Int32Array<SharedArrayBuffer>;
}

/** Indexes in the gauge. */
export const waitingBytesAt = 0;
export const droppedLinesAt = 1;

/**
 * Limit of bytes that wait to be written: some ten thousand lines. Beyond it, lines are
 * dropped, so that no thread waits.
 */
export const waitingBytesMax = 4 << 20;

/** Returns a function that sends a line to the feed, and never blocks. */
export function feedWriter({ port, gauge }: LogFeed): (line: string) => void {
  return (line) => {
    if (Atomics.load(gauge, waitingBytesAt) > waitingBytesMax) {
      Atomics.add(gauge, droppedLinesAt, 1);
      return;
    }

    Atomics.add(gauge, waitingBytesAt, line.length);
    port.postMessage(line);
  };
}

// The targets of log lines, in the form that threads exchange.
import type { MessagePort } from "node:worker_threads";
import type { LogFormat } from "../../base/system.ts";

/** When to rotate a file. Names and units are those of etcd's --log-rotation-config-json. */
export interface LogRotation {
  /** In megabytes. */
  readonly maxsize: number;
  /** Days to keep rotated files; 0: for ever. */
  readonly maxage: number;
  /** Number of rotated files to keep; 0: all. */
  readonly maxbackups: number;
  /** Use the machine's local time in file names instead of UTC. */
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

/** Never blocks. */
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

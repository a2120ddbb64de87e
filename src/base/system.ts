// The real clock, random numbers and log. Imported by main, workers, cluster and bench, never by a
// pure module.
import { randomInt } from "node:crypto";
import { readFileSync, writeSync } from "node:fs";
import { performance } from "node:perf_hooks";
import { setFlagsFromString } from "node:v8";
import { MessageChannel } from "node:worker_threads";
import { type Logger, pino } from "pino";
import { escapeLine } from "./controlCharacters.ts";
import { lineWriter } from "./lineWriter.ts";
import type { Clock, Log, LogFields, Random } from "./ports.ts";

const { uptime, versions } = process;

/** In Node, `uptime` is monotonic and native, while `performance.now` makes four JavaScript calls. */
export const systemClock: Clock =
  versions.bun === undefined && versions.deno === undefined
    ? { nowMs: () => uptime() * 1_000 }
    : { nowMs: () => performance.now() };

export const systemRandom: Random = { integer: (below) => randomInt(below) };

/** Limit of open files of this process; Infinity if the system does not report it. */
export function openFilesMax(): number {
  try {
    const limits = readFileSync("/proc/self/limits", "utf8");
    const [, soft] = /^Max open files +(\d+)/m.exec(limits) ?? [];
    return soft === undefined ? Number.POSITIVE_INFINITY : Number(soft);
  } catch {
    return Number.POSITIVE_INFINITY;
  }
}

/** Whether this version of Node allows several processes to listen on one port. */
export const canReusePort = ((): boolean => {
  const [major = 0, minor = 0] = process.versions.node.split(".").map(Number);
  return major > 23 || (major === 23 && minor >= 1) || (major === 22 && minor >= 12);
})();

export type LogLevel = "debug" | "info" | "warn" | "error" | "silent";

export type LogFormat = "json" | "text";

/**
 * Writes lines to stderr immediately, also in workers: JSON with etcd's keys (level, ts, caller,
 * msg), or text for people. `write` replaces stderr.
 */
export function systemLog(options: LogOptions & { readonly format?: LogFormat | undefined }): Log {
  return options.format === "text" ? textLog(options) : jsonLog(options);
}

interface LogOptions {
  readonly level: LogLevel;
  readonly caller: string;
  readonly write?: ((line: string) => void) | undefined;
}

/** pino is loaded for the first line, which a cluster in a test may never write. */
function jsonLog(options: LogOptions): Log {
  let logger: Logger | undefined;
  const print = (level: Level) => (message: string, fields?: LogFields) => {
    if (levels.indexOf(level) < levels.indexOf(options.level)) return;
    logger ??= loggerOf(options);
    write(logger, level, message, fields);
  };
  return { debug: print("debug"), info: print("info"), warn: print("warn"), error: print("error") };
}

function loggerOf(options: LogOptions): Logger {
  const { write = stderrLines() } = options;
  return pino(
    {
      level: options.level,
      base: { caller: options.caller },
      messageKey: "msg",
      timestamp: () => `,"ts":"${new Date().toISOString()}"`,
      formatters: { level: (label) => ({ level: label }) },
    },
    { write: (line) => write(escapeLine(line)) },
  );
}

const stderrLines = (): ((line: string) => void) => lineWriter((bytes) => writeSync(2, bytes));

const levels = ["debug", "info", "warn", "error", "silent"] as const;

/** `12:34:56.789 WARN  m1  slow fdatasync  took=1200ms` */
export function textLine(parts: {
  readonly time: Date;
  readonly level: Level;
  readonly caller: string;
  readonly message: string;
  readonly fields?: LogFields | undefined;
}): string {
  const { time, level, caller, message, fields = {} } = parts;
  const facts = Object.entries(fields).map(([name, value]) => {
    const text = typeof value === "bigint" ? value.toString(16) : `${value}`;
    return `  ${name}=${/[\s"=\p{Cc}]/u.test(text) ? JSON.stringify(text) : text}`;
  });
  const clock = time.toISOString().slice(11, 23);
  return escapeLine(
    `${clock} ${level.toUpperCase().padEnd(5)} ${caller}  ${message}${facts.join("")}\n`,
  );
}

function textLog({ level: least, caller, write = stderrLines() }: LogOptions): Log {
  const print = (level: Level) => (message: string, fields?: LogFields) => {
    if (levels.indexOf(level) < levels.indexOf(least)) return;
    write(textLine({ time: new Date(), level, caller, message, fields }));
  };
  return { debug: print("debug"), info: print("info"), warn: print("warn"), error: print("error") };
}

type Level = "debug" | "info" | "warn" | "error";

function write(logger: Logger, level: Level, message: string, fields: LogFields = {}): void {
  const plain: Record<string, string | number | boolean> = {};
  for (const [name, value] of Object.entries(fields)) {
    // Print 64-bit ids as etcd does: in lower-case hexadecimal.
    plain[name] = typeof value === "bigint" ? value.toString(16) : value;
  }
  logger[level](plain, message);
}

/**
 * Gives threads that start from now on more heap before their first full garbage collections. Only
 * for processes that are nothing but a server; programs that embed a cluster keep their own
 * settings. Four times these sizes cost up to 30 MiB more a member, and saved no CPU.
 */
export function tuneThreads(): void {
  setFlagsFromString("--initial-old-space-size=64");
  setFlagsFromString("--min-semi-space-size=4");
  // For IdleMemory. Set once, before any thread starts, because flags apply to the whole process.
  setFlagsFromString("--expose-gc");
  keepFreedMemory();
  if (process.versions.v8.startsWith("11."))
    for (const flag of tieringFlags) setFlagsFromString(flag);
}

/**
 * Node 20 optimises each tiny function almost at once, and again within its callers; large ones wait
 * very long. With these flags, size hardly counts. Later versions of V8 decide by other rules.
 */
const tieringFlags = [
  "--max-bytecode-size-for-early-opt=0",
  "--ticks-before-optimization=5",
  "--bytecode-size-allowance-per-tick=1100",
];

/**
 * Makes glibc keep freed memory and reuse it for buffers below this size, and keep up to twice as
 * much. glibc adjusts itself when a buffer of this size is freed. By default it returns the chunks
 * of a snapshot to the kernel each time, and clearing new pages then costs more than all copies
 * (bench catch-up).
 */
const keptBytes = 8 << 20;

function keepFreedMemory(): void {
  const { port1, port2 } = new MessageChannel();
  const bytes = new ArrayBuffer(keptBytes);
  // A buffer sent to a closing port is freed at once, without waiting for the garbage collector.
  port1.postMessage(bytes, [bytes]);
  port1.close();
  port2.close();
}

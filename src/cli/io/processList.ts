// Lists the processes of this host, from /proc or else with ps.

import { execFileSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { attempt } from "../../base/attempt.ts";

const psTimeoutMs = 2_000;

export interface ListedProcess {
  readonly pid: number;
  readonly parentPid: number;
  readonly groupId: number;
  /** Only /proc provides it. */
  readonly sessionId: number | undefined;
  /** The time of its start, in a unit that is only suitable for comparisons. */
  readonly start: number;
  readonly isRunning: boolean;
  readonly isZombie: boolean;
  /** Bit N - 1 is set if it ignores signal N. Only /proc provides it. */
  readonly ignoredSignals: number;
}

const hasProc = (): boolean => process.platform === "linux" && existsSync("/proc/self/stat");

/** Returns an empty list without /proc and ps. */
export function listProcesses(): readonly ListedProcess[] {
  if (!hasProc()) return listFromPs();

  const names = attempt(() => readdirSync("/proc")) ?? [];
  return names.filter((name) => /^\d+$/.test(name)).flatMap((name) => readStat(Number(name)) ?? []);
}

export const findProcess = (pid: number): ListedProcess | undefined =>
  hasProc() ? readStat(pid) : listFromPs().find((listed) => listed.pid === pid);

/** Returns the session of this process, which only /proc provides. */
export const findSessionId = (): number | undefined => readStat(process.pid)?.sessionId;

/** @returns the NAME=VALUE entries of its start, in Latin-1; none if they cannot be read. */
export const readVariables = (pid: number): readonly string[] =>
  attempt(() => readFileSync(`/proc/${pid}/environ`, "latin1").split("\0")) ?? [];

/** @see proc_pid_stat(5) */
function readStat(pid: number): ListedProcess | undefined {
  const text = attempt(() => readFileSync(`/proc/${pid}/stat`, "latin1"));
  if (!text) return undefined;

  // The second field is the name, which may contain spaces and parentheses.
  const fields = text.slice(text.lastIndexOf(")") + 2).split(" ");
  const field = (number: number): number => Number(fields[number - 3]);
  const [state] = fields;
  return {
    pid,
    parentPid: field(4),
    groupId: field(5),
    sessionId: field(6),
    start: field(22),
    isRunning: state === "R",
    // The state is that of the main thread, which can end before the others.
    isZombie: state === "Z" && field(20) <= 1,
    ignoredSignals: field(33),
  };
}

/** The ps of Linux, macOS and the BSDs all have these options. */
export function listFromPs(): readonly ListedProcess[] {
  const columns = ["pid=", "ppid=", "pgid=", "state=", "lstart="];
  const args = ["-A", ...columns.flatMap((column) => ["-o", column])];
  const env = { ...process.env, LC_ALL: "C" };
  const options = { env, encoding: "latin1", stdio: "pipe", timeout: psTimeoutMs } as const;
  const text = attempt(() => execFileSync("ps", args, options)) ?? "";

  const rows = text.matchAll(/(\d+) +(\d+) +(\d+) +(\S)\S* +(.*)/g);
  return Array.from(rows, ([, pid, parentPid, groupId, state, start = ""]) => ({
    pid: Number(pid),
    parentPid: Number(parentPid),
    groupId: Number(groupId),
    sessionId: undefined,
    start: Date.parse(start),
    isRunning: state === "R",
    isZombie: state === "Z",
    ignoredSignals: 0,
  }));
}

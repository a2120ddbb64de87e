// Stops the job of `lock` when `lock` cannot, because it was killed or stays suspended. An idle
// shell in a session of its own notices that, and only then starts Quorlet to find the processes.
// It is also the witness of signals outside the process group (signalWitnesses.ts).

import { type ChildProcess, spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { isExecutable } from "../../base/executable.ts";
import { type FirstProcess, type JobMarks, JobProcesses } from "./jobProcesses.ts";

/**
 * A lease has two thirds of its TTL left when it is renewed. The guard acts after 60% of it at the
 * latest. It counts checks, since a step of the clock can shorten one.
 */
const checksPerTtl = 20;
const suspendedChecksMax = 12;

/**
 * The input has a line with the job's first process, and then a line that dismisses the guard. It
 * ends when `lock` does. A shell whose `read` has no timeout, such as dash, notices only that.
 * The parameters are variables, so that `pkill -f quorlet` does not match the guard.
 */
const script = `read -r pid start
checks=0
while [ $checks -lt ${suspendedChecksMax} ]; do
  read -r -t "$PERIOD" line && exit 1
  if [ $? -le 128 ]; then read -r line && exit 1; break; fi
  read -r stat </proc/$PPID/stat
  case \${stat##*) } in [Tt]*) checks=$((checks + 1)) ;; *) checks=0 ;; esac
done
"$PROGRAM" \${MAIN:+"$MAIN"} __stop-job "$MARKS" $pid $start || kill $pid`;

/**
 * The guard exits with 0 if it has stopped the job.
 * @param ttl that of the lock, in seconds.
 */
export function spawnGuard(marks: JobMarks, ttl: number): ChildProcess {
  const env = {
    PATH: process.env.PATH,
    LD_LIBRARY_PATH: process.env.LD_LIBRARY_PATH,
    PROGRAM: process.execPath,
    MAIN: isExecutable() ? "" : process.argv[1],
    MARKS: JSON.stringify(marks),
    PERIOD: (ttl / checksPerTtl).toFixed(2),
  };
  const shell = existsSync("/bin/bash") ? "/bin/bash" : "/bin/sh";
  // Under the name sh, bash reads no startup files.
  const options = { argv0: "sh", cwd: "/", env, detached: true };
  return spawn(shell, ["-c", script], { ...options, stdio: ["pipe", "ignore", "ignore"] });
}

export function announceJob(guard: ChildProcess | undefined, { pid, start }: FirstProcess): void {
  guard?.stdin?.write(`${pid} ${start ?? ""}\n`);
}

/** Runs in the process that the guard starts. */
export function stopJob([marks = "", pid, start]: readonly string[]): void {
  const first = pid ? { pid: Number(pid), start: start ? Number(start) : undefined } : undefined;
  new JobProcesses(JSON.parse(marks), first).terminate();
}

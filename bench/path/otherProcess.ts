// Runs a benchmark command in a new process, which may be of another build. No run then inherits
// the memory of an earlier one.

import { execFile, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import type { Program } from "../harness/programs.ts";
import { onInterruptedExit } from "../interrupt.ts";
import { toFlagName } from "../options.ts";
import { showProgress } from "../report/progress.ts";
import type { BenchResult } from "../result.ts";

const outputBytesMax = 256 << 20;

/** The values of flags, keyed by option name. A duration must include its unit. */
export type Flags = Readonly<Record<string, string | number | boolean | undefined>>;

/** The processor on which this process runs; undefined if no program can be bound to it. */
export function ownCore(): string | undefined {
  if (spawnSync("taskset", ["--version"]).status !== 0) return undefined;

  const stat = readFileSync("/proc/self/stat", "latin1");
  const fieldsAfterName = stat.split(") ").at(-1)?.split(" ");
  return fieldsAfterName?.[36];
}

export async function runInOtherProcess(
  program: Program,
  command: string,
  flags: Flags,
  core?: string,
): Promise<readonly BenchResult[]> {
  const args = Object.entries(flags).flatMap(([name, value]) => {
    if (value === undefined || value === false) return [];
    return value === true ? toFlagName(name) : `${toFlagName(name)}=${value}`;
  });
  const prefix = core ? ["-c", core, process.execPath] : [];

  using _ = showProgress(`measuring ${command} on ${program.name}`);
  // The other side can fail while this one is running.
  const exit = new AbortController();
  using _exit = onInterruptedExit(() => exit.abort());

  return await new Promise((resolve, reject) => {
    execFile(
      core ? "taskset" : process.execPath,
      [...prefix, program.path, "bench", command, ...args, "--json"],
      { maxBuffer: outputBytesMax, signal: exit.signal },
      (error, stdout, stderr) => {
        // The exit code is also 1 if operations failed, which the results report.
        const lines = stdout.split("\n").slice(0, -1);
        if (lines.length > 0) resolve(lines.map((line): BenchResult => JSON.parse(line)));
        else reject(new Error(`${program.name}: bench ${command}: ${stderr.trim() || error}`));
      },
    );
  });
}

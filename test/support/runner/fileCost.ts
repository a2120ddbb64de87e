// Measures the time that a test file takes, and reports it to the test command.
import { appendFileSync, readFileSync } from "node:fs";

interface Cost {
  readonly wallSec: number;
  /** User and system time, including child processes that have exited. */
  readonly cpuSec: number;
}

export interface FileCost extends Cost {
  readonly path: string;
  readonly exitCode: number;
}

/** Names the file that gets a line of JSON for each test file, a `FileCost`. */
export const costsVariable = "QUORLET_TEST_COSTS";

/** Unit of the times in /proc/self/stat. */
const clockTicksPerSec = 100;

export function costSoFar(): Cost {
  const { user, system } = process.cpuUsage();
  return { wallSec: process.uptime(), cpuSec: (user + system) / 1e6 + childrenCpuSec() };
}

/** @param start the cost of the process before the file began. */
export function noteCost(
  file: Omit<FileCost, keyof Cost>,
  start: Cost = { wallSec: 0, cpuSec: 0 },
): void {
  const costsFile = process.env[costsVariable];
  if (costsFile === undefined) return;
  const { wallSec, cpuSec } = costSoFar();
  const cost: FileCost = {
    ...file,
    wallSec: wallSec - start.wallSec,
    cpuSec: cpuSec - start.cpuSec,
  };
  appendFileSync(costsFile, `${JSON.stringify(cost)}\n`);
}

/** 0 on systems without /proc. */
function childrenCpuSec(): number {
  try {
    // After the name, which may contain spaces: state is the third, the children's times are 16th
    // and 17th.
    const fields = readFileSync("/proc/self/stat", "latin1").split(") ").at(-1)?.split(" ") ?? [];
    return (Number(fields[13]) + Number(fields[14])) / clockTicksPerSec;
  } catch {
    return 0;
  }
}

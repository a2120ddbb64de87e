// Remembers what each test file cost when it last passed, and selects the files of `--quick` by it.
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import type { FileCost } from "./fileCost.ts";

const recordFile = ".build/test-costs.json";
const quickCpuSecMax = 2;
const quickWallSecMax = 5;
/**
 * Modules whose tests start no cluster of processes. They decide for files that have no record yet.
 */
const usuallyQuick =
  /^test\/(base|protocol|raft|state|storage|member|api|server\/grpc|launch\/serve)\//;

function readRecord(): Readonly<Record<string, FileCost>> {
  return existsSync(recordFile) ? JSON.parse(readFileSync(recordFile, "utf8")) : {};
}

export function recordCosts(costs: readonly FileCost[]): void {
  const passed = costs.filter(({ exitCode }) => exitCode === 0);
  const record = {
    ...readRecord(),
    ...Object.fromEntries(passed.map((cost) => [cost.path, cost])),
  };
  // Another run may read the file at the same time.
  const temporary = `${recordFile}.${process.pid}`;
  writeFileSync(temporary, JSON.stringify(record));
  renameSync(temporary, recordFile);
}

export function quickFiles(paths: readonly string[]): readonly string[] {
  const record = readRecord();
  return paths.filter((path) => {
    const cost = record[path];
    if (cost === undefined) return usuallyQuick.test(path);
    return cost.cpuSec <= quickCpuSecMax && cost.wallSec <= quickWallSecMax;
  });
}

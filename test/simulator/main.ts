// The simulator's command line: runs many seeds, or traces one.

import { execFileSync } from "node:child_process";
import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import { disableFastApiCalls } from "../../src/base/fastApiCalls.ts";
import type { SeedResult } from "../../src/simulator/runSeed.ts";
import { projectRoot } from "../support/paths.ts";
import { mutantSeedsMax } from "./mutants/search.ts";
import { printTable } from "./mutants/table.ts";
import { runPool } from "./pool.ts";
import { runFullSeed } from "./runFullSeed.ts";
import { Summary, standardSeeds } from "./summary.ts";

const usage = `Usage: npm run sim -- [OPTIONS]

  --seeds N      number of seeds to run (default: ${standardSeeds})
  --from N       first seed (default: 1)
  --jobs N       number of threads (default: one per core)
  --budget SEC   stop after this time, but not before ${standardSeeds} seeds
  --seed N       run only this seed
  --trace        with --seed: print every step
  --mutants      check that deliberate defects are detected
  --only TEXT    with --mutants: only those whose name contains TEXT`;

disableFastApiCalls();
process.exitCode = await main();

interface Range {
  readonly from: number;
  readonly count: number;
  readonly jobs: number;
  /** Seeds that have not begun after this time do not run; 0: all of them do. */
  readonly budgetSec: number;
}

/** @returns the exit code: 1 when a seed failed, 2 for invalid flags. */
async function main(): Promise<number> {
  let values: ReturnType<typeof parseOptions>;
  try {
    values = parseOptions();
  } catch (error) {
    console.error(`${error instanceof Error ? error.message : error}\n\n${usage}`);
    return 2;
  }
  if (values.help) {
    console.log(usage);
    return 0;
  }
  const seeds = values.seeds ?? (values.mutants ? mutantSeedsMax : standardSeeds);
  const count = Number(seeds);
  const from = Number(values.from);
  const jobs = Number(values.jobs);
  const budgetSec = Number(values.budget);
  const one = values.seed === undefined ? from : Number(values.seed);
  const numbers = [count, from, jobs, one, budgetSec];
  if (!numbers.every((n) => Number.isSafeInteger(n) && n >= 0) || jobs === 0) {
    console.error(
      "--seeds, --from, --seed and --budget must be non-negative integers, and --jobs a positive one",
    );
    return 2;
  }
  if (values.mutants) {
    const missed = await printTable({ jobs, only: values.only, seedsMax: count });
    return missed === 0 ? 0 : 1;
  }
  if (values.seed !== undefined) return runOne(one, values.trace);
  return await runMany({ from, count, jobs, budgetSec });
}

function parseOptions() {
  return parseArgs({
    options: {
      seeds: { type: "string" },
      from: { type: "string", default: "1" },
      jobs: { type: "string", default: String(availableParallelism()) },
      budget: { type: "string", default: "0" },
      seed: { type: "string" },
      trace: { type: "boolean", default: false },
      mutants: { type: "boolean", default: false },
      only: { type: "string", default: "" },
      help: { type: "boolean", short: "h" },
    },
  }).values;
}

function runOne(seed: number, trace: boolean): number {
  const traceSink = trace ? (line: string) => void process.stdout.write(`${line}\n`) : undefined;
  const summary = new Summary();
  const result = runFullSeed(seed, { traceSink });
  summary.add(result);
  if (result.violation !== undefined) report(result);
  for (const line of summary.lines()) console.log(line);
  return result.violation === undefined ? 0 : 1;
}

async function runMany({ from, count, jobs, budgetSec }: Range): Promise<number> {
  const summary = new Summary();
  const startedMs = performance.now();
  // A slow machine must not skip the check of the coverage marks.
  const isOver = (): boolean =>
    budgetSec > 0 &&
    summary.seeds >= standardSeeds &&
    performance.now() - startedMs >= budgetSec * 1000;
  await runPool({ from, count, jobs, isOver }, (result) => {
    summary.add(result);
    if (result.violation !== undefined) report(result);
    showProgress(summary, count);
  });
  if (process.stderr.isTTY) process.stderr.write("\n");
  for (const line of summary.lines()) console.log(line);
  if (summary.seeds < count) {
    console.log(`${summary.seeds} of ${count} seeds ran within ${budgetSec} s`);
  }
  return summary.failures === 0 && summary.missed.length === 0 ? 0 : 1;
}

/** Prints what is needed to reproduce a failure. */
function report({ seed, violation, config }: SeedResult): void {
  if (violation === undefined) return;
  const at = (violation.atUs / 1e6).toFixed(6);
  console.log(`seed ${seed} fails at ${at} s: ${violation.checker}: ${violation.message}`);
  console.log(`  commit ${commit()}; npm run sim -- --seed ${seed} --trace`);
  console.log(`  to watch it: npm start, then http://127.0.0.1:2379/ui/#/simulator/${seed}`);
  for (const line of config) console.log(`  ${line}`);
  console.log(violation.stack.replace(/^/gm, "    "));
}

function commit(): string {
  const git = (...args: readonly string[]): string =>
    execFileSync("git", args, { cwd: projectRoot, encoding: "utf8" }).trim();
  try {
    return `${git("rev-parse", "--short", "HEAD")}${git("status", "--porcelain") && " and changes"}`;
  } catch {
    return "unknown";
  }
}

/** On a terminal one line that changes, elsewhere a line for each tenth. */
function showProgress(summary: Summary, count: number): void {
  const line = `${summary.seeds}/${count} seeds, ${summary.failures} failures, ${summary.speed()}`;
  if (process.stderr.isTTY) process.stderr.write(`\r${line}`);
  else if (summary.seeds % Math.ceil(count / 10) === 0) process.stderr.write(`${line}\n`);
}

// The command line of the simulator for clients and the gateway.
import { parseArgs } from "node:util";
import { errorMessage } from "../../../src/base/builtins.ts";
import { Comparison, formatDifference, isLoss } from "./comparison.ts";
import { findMutant, mutants } from "./mutants.ts";
import { loadCommit } from "./otherVersions.ts";
import { type RunSeed, runSeed, type SeedResult } from "./runSeed.ts";

const usage = `Usage: npm run sim:clients -- [OPTIONS]

  --seeds N         number of seeds to run (default: 300, or 3000 with --against or --mutants)
  --from N          first seed (default: 1)
  --seed N          run only this seed, and print its events
  --trace           print the events of every seed
  --against COMMIT  report the situations in which that commit's client and gateway do better
  --commit COMMIT   run that commit's client and gateway instead of the current ones
  --variant N       give the current client and gateway other random numbers (default: 0)
  --mutants         check that deliberate defects are detected
  --only TEXT       with --mutants: only those whose name contains TEXT`;

function parseCount(flag: string, text: string): number {
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw new Error(`--${flag} must be a non-negative integer; received "${text}"`);
}

function parseOptions() {
  const { values } = parseArgs({
    options: {
      seeds: { type: "string" },
      from: { type: "string", default: "1" },
      seed: { type: "string" },
      mutants: { type: "boolean", default: false },
      only: { type: "string", default: "" },
      against: { type: "string" },
      trace: { type: "boolean", default: false },
      variant: { type: "string", default: "0" },
      commit: { type: "string" },
      help: { type: "boolean", short: "h" },
    },
  });

  const modes = [values.mutants, values.against, values.commit ?? values.seed ?? values.trace];
  if (modes.filter(Boolean).length > 1) {
    throw new Error("--mutants and --against exclude each other, --commit, --seed and --trace");
  }

  const isThorough = values.mutants || values.against !== undefined;
  return {
    ...values,
    count: parseCount("seeds", values.seeds ?? (isThorough ? "3000" : "300")),
    variant: parseCount("variant", values.variant),
    from: parseCount("from", values.from),
    seed: values.seed === undefined ? undefined : parseCount("seed", values.seed),
  };
}

function reportViolation(seed: number, { violation, scenario }: SeedResult): void {
  if (violation === undefined) return;

  const { atMs, property, message } = violation;
  const faults = scenario.episodes.map(({ fault }) => fault).join(", ");
  const proxy = scenario.proxy === undefined ? "" : `, proxy ${scenario.proxy.filter}`;
  const summary = `${scenario.route}${proxy}; ${scenario.release}; ${faults}`;
  const at = (atMs / 1_000).toFixed(1);
  console.log(`seed ${seed} (${summary}) fails at ${at} s: ${property}: ${message}`);
}

/** @returns the number of seeds that fail. */
async function runSeeds(
  run: RunSeed,
  from: number,
  count: number,
  isTraced: boolean,
): Promise<number> {
  let failureCount = 0;

  for (let seed = from; seed < from + count; seed++) {
    const result = await run(seed, { trace: isTraced ? console.log : undefined });
    if (isTraced) console.log(JSON.stringify(result.scenario));
    if (result.violation !== undefined) failureCount++;
    reportViolation(seed, result);
  }

  console.log(`seeds ${from} to ${from + count - 1}: ${failureCount} failed`);
  return failureCount;
}

/** @returns the number of losses, and of seeds that only the current code fails. */
async function compare(
  runOurs: RunSeed,
  commit: string,
  from: number,
  count: number,
): Promise<number> {
  const runTheirs = await loadCommit(commit);
  const comparison = new Comparison();
  let brokenCount = 0;
  let repairedCount = 0;

  for (let seed = from; seed < from + count; seed++) {
    const ours = await runOurs(seed);
    const theirs = await runTheirs(seed);
    comparison.add(seed, ours, theirs);

    if (ours.violation === undefined && theirs.violation !== undefined) repairedCount++;
    if (ours.violation !== undefined && theirs.violation === undefined) {
      brokenCount++;
      reportViolation(seed, ours);
    }
  }

  const differences = comparison.listDifferences();
  const losses = differences.filter(isLoss);
  const gains = differences.filter((difference) => !isLoss(difference));
  for (const gain of gains) console.log(`gain: ${formatDifference(gain)}`);
  for (const loss of losses) {
    console.log(`LOSS: ${formatDifference(loss)}; see seed ${loss.worstSeed}`);
  }

  const seeds = `seeds ${from} to ${from + count - 1}`;
  console.log(`${seeds} against ${commit}: ${losses.length} losses and ${gains.length} gains`);
  console.log(`${brokenCount} seeds fail only with this code, and ${repairedCount} only with that`);
  return losses.length + brokenCount;
}

/** @returns the number of mutants that survive. */
async function runMutants(only: string, from: number, count: number): Promise<number> {
  const selected = mutants.filter(({ name }) => name.includes(only));
  if (selected.length === 0) throw new Error(`no mutant's name contains "${only}"`);
  let survivorCount = 0;

  for (const mutant of selected) {
    const found = await findMutant(mutant, from, count);
    if (found === undefined) survivorCount++;
    console.log(`${mutant.name}\n  ${found ?? "SURVIVES"}`);
  }

  console.log(`${selected.length - survivorCount} of ${selected.length} mutants were detected`);
  return survivorCount;
}

async function main(): Promise<number> {
  let options: ReturnType<typeof parseOptions>;
  try {
    options = parseOptions();
  } catch (error) {
    console.error(`${errorMessage(error)}\n\n${usage}`);
    return 2;
  }

  const { help, seed, from, count, only, against, commit, variant } = options;
  if (help) {
    console.log(usage);
    return 0;
  }

  if (options.mutants) return Math.sign(await runMutants(only, from, count));

  const runOurs: RunSeed = (seed, others) => runSeed(seed, { ...others, variant });
  if (against !== undefined) return Math.sign(await compare(runOurs, against, from, count));

  const run = commit === undefined ? runOurs : await loadCommit(commit);
  if (seed !== undefined) return await runSeeds(run, seed, 1, true);
  return Math.sign(await runSeeds(run, from, count, options.trace));
}

process.exitCode = await main().catch((error: unknown) => {
  // The error of a failed command has its output in the message, and again as bytes.
  console.error(error instanceof Error ? error.stack : error);
  return 2;
});

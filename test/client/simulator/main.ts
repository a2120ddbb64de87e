// The command line of the simulator for clients and the gateway.
import { parseArgs } from "node:util";
import { errorMessage } from "../../../src/base/builtins.ts";
import { Comparison, formatDifference, isLoss } from "./comparison.ts";
import { findMutant, mutants } from "./mutants.ts";
import { loadCommit, loadMutant } from "./otherVersions.ts";
import { plants } from "./plants.ts";
import { type RunSeed, runSeed, type SeedResult } from "./runSeed.ts";
import { findSeedLosses, formatSeedLoss, formatSeedLosses, type SeedLoss } from "./seedLosses.ts";

const usage = `Usage: npm run sim:clients -- [OPTIONS]

  --seeds N         number of seeds to run (default: 300; 3000 with --against or --mutants;
                    400 with --plants)
  --from N          first seed (default: 1)
  --seed N          run only this seed, and print its events
  --trace           print the events of every seed
  --against COMMIT  report the situations in which that commit's client and gateway do better
  --worst N         with --against: list this many seeds of each kind of loss (default: 3)
  --plants          with --against: check that deliberate losses are reported, and nothing else
  --commit COMMIT   run that commit's client and gateway instead of the current ones
  --variant N       give the current client, the gateway and the balancer other random numbers
                    (default: 0)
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
      worst: { type: "string", default: "3" },
      plants: { type: "boolean", default: false },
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

  if (values.plants && values.against === undefined) throw new Error("--plants requires --against");

  let defaultCount = values.mutants || values.against !== undefined ? "3000" : "300";
  if (values.plants) defaultCount = "400";
  return {
    ...values,
    count: parseCount("seeds", values.seeds ?? defaultCount),
    worst: parseCount("worst", values.worst),
    variant: parseCount("variant", values.variant),
    from: parseCount("from", values.from),
    seed: values.seed === undefined ? undefined : parseCount("seed", values.seed),
  };
}

type Options = ReturnType<typeof parseOptions>;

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

/** A client that moves to a stray member has no outage, but that is no advantage. */
const isReference = ({ violation }: SeedResult): boolean => violation?.property !== "Identity";

async function compareSeed(seed: number, runOurs: RunSeed, runTheirs: RunSeed) {
  const runPair = async (variant: number) =>
    [await runOurs(seed, { variant }), await runTheirs(seed, { variant })] as const;

  const first = await runPair(0);
  const runVariant = async (variant: number) => (variant === 0 ? first : await runPair(variant));
  const losses = isReference(first[1]) ? await findSeedLosses(seed, runVariant) : [];
  return { ours: first[0], theirs: first[1], losses };
}

/** A busy program runs only if the first part of its seed has passed. */
function countPassedParts({ violation }: SeedResult): number {
  if (violation === undefined) return 2;
  return violation.property === "Busy" ? 1 : 0;
}

/** @returns the number of losses, and of seeds that only the current code fails. */
async function compare(runOurs: RunSeed, runTheirs: RunSeed, options: Options): Promise<number> {
  const { against, from, count, worst } = options;
  const comparison = new Comparison();
  const seedLosses: SeedLoss[] = [];
  let brokenCount = 0;
  let repairedCount = 0;

  for (let seed = from; seed < from + count; seed++) {
    const { ours, theirs, losses } = await compareSeed(seed, runOurs, runTheirs);
    if (isReference(theirs)) comparison.add(seed, ours, theirs);
    seedLosses.push(...losses);

    if (ours.violation === undefined && theirs.violation !== undefined) repairedCount++;
    if (countPassedParts(ours) < countPassedParts(theirs)) {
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
  for (const line of formatSeedLosses(seedLosses, worst)) console.log(line);

  const seeds = `seeds ${from} to ${from + count - 1}`;
  const worseCount = new Set(seedLosses.map(({ seed }) => seed)).size;
  console.log(`${seeds} against ${against}: ${losses.length} losses and ${gains.length} gains`);
  console.log(`${worseCount} single seeds have a loss`);
  console.log(`${brokenCount} seeds fail only with this code, and ${repairedCount} only with that`);
  return losses.length + worseCount + brokenCount;
}

/** @returns the number of plants for which no single seed has a loss. */
async function runPlants(runTheirs: RunSeed, { from, count }: Options): Promise<number> {
  let missedCount = 0;

  for (const plant of plants) {
    const runPlanted = await loadMutant(plant);
    let loss: SeedLoss | undefined;
    for (let seed = from; seed < from + count && loss === undefined; seed++) {
      [loss] = (await compareSeed(seed, runPlanted, runTheirs)).losses;
    }

    if (loss === undefined) missedCount++;
    console.log(`${plant.name}\n  ${loss === undefined ? "NOT REPORTED" : formatSeedLoss(loss)}`);
  }

  console.log(`${plants.length - missedCount} of ${plants.length} plants were reported`);
  return missedCount;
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
  let options: Options;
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

  const runOurs: RunSeed = (seed, others) =>
    runSeed(seed, { ...others, variant: variant + (others?.variant ?? 0) });
  if (against !== undefined) {
    const runTheirs = await loadCommit(against);
    const lossCount = await compare(runOurs, runTheirs, options);
    return Math.sign(lossCount + (options.plants ? await runPlants(runTheirs, options) : 0));
  }

  const run = commit === undefined ? runOurs : await loadCommit(commit);
  if (seed !== undefined) return await runSeeds(run, seed, 1, true);
  return Math.sign(await runSeeds(run, from, count, options.trace));
}

// The simulated clients would print their warnings.
process.removeAllListeners("warning");

process.exitCode = await main().catch((error: unknown) => {
  // The error of a failed command has its output in the message, and again as bytes.
  console.error(error instanceof Error ? error.stack : error);
  return 2;
});

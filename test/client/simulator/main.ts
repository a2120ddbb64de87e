// The command line of the simulator for clients and the gateway.
import { parseArgs } from "node:util";
import { errorMessage } from "../../../src/base/builtins.ts";
import { findMutant, mutants } from "./mutants.ts";
import { runSeed } from "./runSeed.ts";

const usage = `Usage: npm run sim:clients -- [OPTIONS]

  --seeds N      number of seeds to run (default: 300, or at most 3000 for each mutant)
  --from N       first seed (default: 1)
  --seed N       run only this seed, and print its events
  --mutants      check that deliberate defects are detected
  --only TEXT    with --mutants: only those whose name contains TEXT`;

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
      help: { type: "boolean", short: "h" },
    },
  });

  return {
    ...values,
    count: parseCount("seeds", values.seeds ?? (values.mutants ? "3000" : "300")),
    from: parseCount("from", values.from),
    seed: values.seed === undefined ? undefined : parseCount("seed", values.seed),
  };
}

/** @returns the number of seeds that fail. */
async function runSeeds(from: number, count: number, isTraced: boolean): Promise<number> {
  let failureCount = 0;

  for (let seed = from; seed < from + count; seed++) {
    const { violation, scenario } = await runSeed(seed, isTraced ? console.log : undefined);
    if (isTraced) console.log(JSON.stringify(scenario));
    if (violation === undefined) continue;

    failureCount++;
    const { atMs, property, message } = violation;
    const faults = scenario.episodes.map(({ fault }) => fault).join(", ");
    const summary = `${scenario.route}; ${scenario.release}; ${faults}`;
    const at = (atMs / 1_000).toFixed(1);
    console.log(`seed ${seed} (${summary}) fails at ${at} s: ${property}: ${message}`);
  }

  console.log(`seeds ${from} to ${from + count - 1}: ${failureCount} failed`);
  return failureCount;
}

/** @returns the number of mutants that survive. */
async function runMutants(only: string, from: number, count: number): Promise<number> {
  const selected = mutants.filter(({ name }) => name.includes(only));
  if (selected.length === 0) throw new Error(`no mutant's name contains "${only}"`);
  let survivorCount = 0;

  for (const mutant of selected) {
    const found = await findMutant(mutant, from, count);
    if (found === undefined) survivorCount++;
    const result = found ? `seed ${found.seed}: ${found.property}: ${found.message}` : "SURVIVES";
    console.log(`${mutant.name}\n  ${result}`);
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

  const { help, seed, from, count, only } = options;
  if (help) {
    console.log(usage);
    return 0;
  }

  if (options.mutants) return Math.sign(await runMutants(only, from, count));
  if (seed !== undefined) return await runSeeds(seed, 1, true);
  return Math.sign(await runSeeds(from, count, false));
}

process.exitCode = await main();

// The soak tests real processes: in a long run under a mixed workload, in a table that checks
// ordinary clients beside each disturbance, or with a moved clock.
import { randomInt } from "node:crypto";
import { parseArgs } from "node:util";
import { handleInterrupts } from "../../../bench/interrupt.ts";
import { errorMessage } from "../../../src/base/builtins.ts";
import { twoColumns } from "../../../src/commandLine/flags/helpLayout.ts";
import { runAged } from "./aged.ts";
import { disturbances } from "./disturbances/all.ts";
import { runEndurance } from "./endurance.ts";
import { type BudgetName, budgets } from "./memoryLimit.ts";
import { runTable } from "./table.ts";
import { runUntended } from "./untended.ts";

const usage = `Usage: npm run soak -- [--minutes 30] [--seed N]
       npm run soak -- --table [--rows NAME,...] [--memory 256MiB,4GiB]
       npm run soak -- --untended [--gigabytes 20]
       npm run soak -- --aged [--days 365]

${twoColumns([
  ["--minutes N", "duration of the long run"],
  ["--seed N", "seed of the long run"],
  ["--table", "check the ordinary clients beside each disturbance instead"],
  ["--rows LIST", "the disturbances to run (default: all)"],
  ["--memory LIST", "the memory of each member (default: both)"],
  ["--deadline N", "seconds for each operation of an ordinary client (default: 15)"],
  ["--verbose", "print the log of each process after a row that fails"],
  ["--untended", "rewrite keys in a cluster of init with 256 MiB and 1 GiB disks; requires root"],
  ["--gigabytes N", "the amount to write (default: 20)"],
  ["--aged", "compare the costs of a production cluster after a week and after a year"],
  ["--days N", "the age to reach (default: 365)"],
])}
--untended and --aged move the clocks of all processes, which requires Linux and a C compiler.

Rows:
${twoColumns(disturbances.map(({ name, summary }) => [name, summary]))}`;

/** The flags of each mode other than the long run. */
const modeFlags = {
  table: ["rows", "memory", "deadline", "verbose"],
  untended: ["gigabytes"],
  aged: ["days"],
} as const;
const longRunFlags = ["minutes", "seed"] as const;

function positive(flag: string, text: string): number {
  if (Number(text) > 0) return Number(text);
  throw new Error(`--${flag} must be a positive number; received "${text}"`);
}

function selected<T extends string>(
  flag: string,
  list: string | undefined,
  all: readonly T[],
): readonly T[] {
  const names = list?.split(",") ?? all;
  const unknown = names.find((name) => !all.includes(name as T));
  if (unknown === undefined) return all.filter((name) => names.includes(name));
  throw new Error(`--${flag} must list some of ${all.join(", ")}; received "${unknown}"`);
}

/** @returns the run that the arguments select, which resolves with whether it passed. */
function parse(): () => Promise<boolean> {
  const { values } = parseArgs({
    options: {
      minutes: { type: "string" },
      seed: { type: "string" },
      table: { type: "boolean" },
      rows: { type: "string" },
      memory: { type: "string" },
      deadline: { type: "string" },
      verbose: { type: "boolean" },
      untended: { type: "boolean" },
      gigabytes: { type: "string" },
      aged: { type: "boolean" },
      days: { type: "string" },
      help: { type: "boolean" },
    },
  });
  if (values.help) {
    console.log(usage);
    process.exit();
  }

  const mode = (Object.keys(modeFlags) as (keyof typeof modeFlags)[]).find((name) => values[name]);
  const allowed: readonly string[] = mode ? [mode, ...modeFlags[mode]] : longRunFlags;
  const stray = Object.keys(values).find((flag) => !allowed.includes(flag));
  if (stray !== undefined) {
    throw new Error(`--${stray} cannot be used with ${mode ? `--${mode}` : "the long run"}`);
  }

  if (mode === undefined) {
    const durationMs = positive("minutes", values.minutes ?? "30") * 60_000;
    const seed = Number(values.seed ?? randomInt(2 ** 31));
    if (!Number.isSafeInteger(seed)) {
      throw new Error(`--seed must be an integer; received "${values.seed}"`);
    }
    return () => runEndurance(durationMs, seed).then(() => true);
  }
  if (mode === "untended") {
    const bytes = 1e9 * positive("gigabytes", values.gigabytes ?? "20");
    return () => runUntended(bytes);
  }
  if (mode === "aged") {
    const days = positive("days", values.days ?? "365");
    return () => runAged(days);
  }

  const names = selected(
    "rows",
    values.rows,
    disturbances.map(({ name }) => name),
  );
  const memory = selected("memory", values.memory, Object.keys(budgets) as BudgetName[]);
  const options = {
    rows: disturbances.filter(({ name }) => names.includes(name)),
    deadlineMs: 1000 * positive("deadline", values.deadline ?? "15"),
    isVerbose: values.verbose === true,
  };
  return async () => {
    let hasPassed = true;
    for (const budget of memory) {
      if (!(await runTable(budget, options))) hasPassed = false;
    }
    return hasPassed;
  };
}

let run: () => Promise<boolean>;
try {
  run = parse();
} catch (error) {
  console.error(errorMessage(error));
  process.exit(2);
}
// An exit kills the processes, and removes the control groups, mounts and directories.
handleInterrupts();
process.exit((await run()) ? 0 : 1);

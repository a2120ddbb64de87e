// `bench conditions`: ordinary loads on slow disks, distant members, and little CPU or memory,
// against peers.

import { type Command, InvalidArgumentError, Option } from "commander";
import { type Program, quorlet } from "../harness/programs.ts";
import { removeDir, tempDir } from "../harness/tempDir.ts";
import { onInterruptedExit } from "../interrupt.ts";
import {
  type BenchOptions,
  clusterFlags,
  collectDefaults,
  count,
  dataDirFlag,
  duration,
  loadFlags,
  only,
  outputFlags,
  peerFirstFlag,
} from "../options.ts";
import { htmlPage } from "../report/html.ts";
import { Output } from "../report/output.ts";
import { runSteps } from "../report/progress.ts";
import { htmlTable, wrap } from "../report/table.ts";
import type { BenchResult } from "../result.ts";
import { resolveProgram } from "../targets/openTarget.ts";
import { startTarget } from "../targets/started.ts";
import { warnIfBusy } from "../warnings.ts";
import { type Cell, findCellViolations, hasTolerance, type Tolerances } from "./cells.ts";
import { concludeFromCells } from "./conclusion.ts";
import { heatMaps, heatMapsHtml } from "./heatMap.ts";
import { measureCondition, type Server } from "./measure.ts";
import { type Condition, conditions, type Load, loads } from "./plan.ts";
import { Schedule } from "./rounds.ts";
import { briefTables, cellText, conditionTables } from "./table.ts";

interface Options extends Omit<BenchOptions, "peer"> {
  readonly peer: readonly string[];
  readonly duration: number;
  readonly loads: readonly Load[];
  readonly conditions: readonly Condition[];
  readonly memoryGrowthMax?: number;
  readonly timeLimit?: number;
}

const defaultMemoryGrowthMax = 15;
/** The default time limit of each server, in multiples of --duration. */
const defaultLimit = { perRun: 1.75, perCondition: 12 };

export function addConditions(program: Command, commandLine: string): void {
  const command = program
    .command("conditions")
    .description("compare with peers on slow or small hardware")
    .addHelpText("after", listsText())
    .action((options: Options) => run(options, commandLine));

  const flags = [
    new Option(
      "--peer <kind...>",
      "etcd[=PATH], commit[=REVISION] or build=DIR; may be repeated",
    ).makeOptionMandatory(),
    selection("--loads <list>", "loads to run", loads),
    selection("--conditions <list>", "conditions to create", conditions),
    duration("--duration <time>", "length of each run").default(1_500, "1.5s"),
    count("--rounds <n>", "runs per cell and server", 2),
    duration(
      "--time-limit <time>",
      "repeat disturbed rounds, and add rounds if in doubt, only within this total time; by default 8m per server for the whole table, plus the time to confirm differences on new clusters",
      0,
    ),
    count(
      "--loss-max <percent>",
      "exit with code 1 if every round of a cell, on three clusters, is slower than a commit or build by more than this",
      undefined,
      0,
      99,
    ),
    count(
      "--memory-growth-max <percent>",
      `the same for a higher peak memory; ${defaultMemoryGrowthMax} with --loss-max`,
      undefined,
      0,
    ),
    ...only(loadFlags("put"), "seed generators"),
    ...only(clusterFlags(), "members tls auth"),
    dataDirFlag(),
    peerFirstFlag(),
    ...only(outputFlags(), "json verbose report out"),
  ];
  for (const flag of flags) command.addOption(flag.helpGroup("Options:"));
}

async function run(given: Options, commandLine: string): Promise<void> {
  const { peer: peers, loads, conditions, memoryGrowthMax, timeLimit, ...flags } = given;
  const { lossMax } = flags;
  const tolerances: Tolerances = {
    lossMax,
    memoryGrowthMax:
      memoryGrowthMax ?? (lossMax === undefined ? undefined : defaultMemoryGrowthMax),
  };

  const options = { ...collectDefaults(), ...flags, transport: "ws" as const };
  const servers = resolveServers(peers, options);
  if (hasTolerance(tolerances) && !servers.some(({ isBaseline }) => isBaseline)) {
    const flag = lossMax === undefined ? "--memory-growth-max" : "--loss-max";
    throw new Error(`${flag} requires --peer commit=REVISION or --peer build=DIR`);
  }

  // An unusable directory would otherwise be reported as a failure of every cell.
  removeDir(tempDir(flags.dataDir));
  const output = new Output({ name: "conditions", commandLine }, flags);
  await warnIfBusy();

  const records: BenchResult[] = [];
  const cells: Cell[] = [];
  let isFinished = false;
  const finish = (isPartial: boolean): void => {
    if (isFinished || cells.length === 0) return;
    isFinished = true;

    const tables = conditionTables(cells, isPartial);
    const maps = heatMaps(cells, isPartial);
    const conclusions = concludeFromCells(cells, isPartial);
    const html = htmlPage({
      title: servers.map(({ name }) => name).join(" compared with "),
      machine: output.machine,
      commands: [commandLine],
      conclusions,
      failures: [],
      body: [heatMapsHtml(maps), ...tables.map(htmlTable)],
    });

    output.finish(
      {
        records: isPartial ? records.map((record) => ({ ...record, isPartial })) : records,
        tables: [...maps, ...tables],
        conclusions,
        html,
      },
      output.isAnswerOnly ? briefTables(cells, isPartial) : tables,
    );
  };

  const onResult = (measured: BenchResult): void => {
    const result = { ...measured, command: commandLine, machine: output.machine };
    records.push(result);
    if (flags.json) output.print(result, []);
  };
  const onCell = (cell: Cell): void => {
    cells.push(cell);
    const position = `${cells.length}/${loads.length * conditions.length}`;
    if (output.isAnswerOnly && !flags.json) return;
    console.error(wrap(`${position} ${cellText(cell)}`).join("\n"));
  };

  const runs = defaultLimit.perRun * loads.length * flags.rounds + defaultLimit.perCondition;
  const plannedMs = servers.length * runs * flags.duration;
  const limitMs = timeLimit ?? conditions.length * plannedMs;
  const schedule = new Schedule(performance.now(), limitMs, loads, conditions);

  using _ = onInterruptedExit(() => finish(true));
  try {
    const measurement = {
      options,
      servers,
      loads,
      tolerances,
      schedule,
      hasTimeLimit: timeLimit !== undefined,
      onResult,
      onCell,
    };
    await runSteps(
      conditions.map((condition) => ({
        title: condition.name,
        plannedMs,
        run: () => measureCondition(condition, measurement),
      })),
    );
    finish(false);
  } finally {
    finish(true);
  }

  for (const violation of findCellViolations(cells, tolerances)) {
    console.error(wrap(`FAIL: ${violation}`).join("\n"));
    process.exitCode = 1;
  }
}

function resolveServers(peers: readonly string[], options: BenchOptions): readonly Server[] {
  const programs = [quorlet, ...peers.map(peerProgram)];
  return programs.map((program, at) => {
    const isRepeated = programs.findIndex(({ name }) => name === program.name) < at;
    const name = isRepeated ? `${program.name} (${at})` : program.name;
    return {
      name,
      isBaseline: at > 0 && program.kind === "quorlet",
      open: (condition) => startTarget({ ...program, name }, { ...options, ...condition.options }),
    };
  });
}

function peerProgram(peer: string): Program {
  const program = resolveProgram(peer);
  if (program !== undefined) return program;
  throw new Error(`--peer must be etcd, commit or build; received "${peer}"`);
}

/** A flag whose value is a list of names. The order remains that of `all`. */
function selection(flags: string, text: string, all: readonly { name: string }[]): Option {
  const known = all.map(({ name }) => name);
  return new Option(flags, `${text}, separated by commas`).default(all, "all").argParser((list) => {
    const names = list.split(",");
    if (names.every((name) => known.includes(name))) {
      return all.filter(({ name }) => names.includes(name));
    }
    throw new InvalidArgumentError(`The names are ${known.join(", ")}.`);
  });
}

function listsText(): string {
  const line = (name: string, text: string): string => `  ${name.padEnd(15)}${text}`;
  return [
    "\nLoads:",
    ...loads.map(({ name, text }) => line(name, text)),
    "\nConditions, with the flags that create them in other commands:",
    ...conditions.map(({ name, flags }) => line(name, flags)),
    "\nAll loads under all conditions take about sixteen minutes with one peer.",
    "Confirming differences on new clusters can take as long again, or longer.",
  ].join("\n");
}

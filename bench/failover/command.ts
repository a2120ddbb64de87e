// bench failover: how long a client is without service after a fault.

import { Argument, type Command } from "commander";
import { maxOf } from "../../src/base/collections/extremes.ts";
import { type Program, programsOf } from "../harness/programs.ts";
import { interrupted, onInterruptedExit } from "../interrupt.ts";
import { ownVersion } from "../measure/machine.ts";
import { count, duration, type OutputOptions, only, outputFlags } from "../options.ts";
import { spreadOf, unpairedRatio } from "../ratio.ts";
import { type CaseRatio, conclusionOf } from "../report/conclusion.ts";
import { htmlPage } from "../report/html.ts";
import { Output } from "../report/output.ts";
import { runSteps, showProgress } from "../report/progress.ts";
import { clustersTable } from "../report/summaryTables.ts";
import { digits, htmlTable, integerText, type Table, wrap } from "../report/table.ts";
import { type Setup, startedSetup } from "../targets/setup.ts";
import { warnIfBusy } from "../warnings.ts";
import { type Availability, normalLatencyMsMax } from "./availability.ts";
import { Experiment, probeEveryMs } from "./experiment.ts";
import { type Fault, faults } from "./faults.ts";
import { buildSlowDisk } from "./slowDisk.ts";

interface Options extends OutputOptions {
  readonly peer?: string;
  readonly repetitions?: number;
  readonly window?: number;
}

interface Trial extends Availability {
  readonly name: string;
  readonly fault: string;
  readonly observedMs: number;
  readonly lostWrites: number;
}

/** The probes cannot distinguish shorter times. */
const resolutionMs = 3 * probeEveryMs;

export function addFailover(program: Command, commandLine: string): void {
  const list = [...faults].map(([name, { description }]) => `  ${name.padEnd(20)}${description}`);
  const command = program
    .command("failover")
    .description("measure outages after process, network and disk faults")
    .addArgument(
      new Argument("[faults...]", "faults to inject; all by default").choices([...faults.keys()]),
    )
    .option("--peer <etcd[=path]>", "also measure etcd")
    .addOption(
      count("--repetitions <n>", "trials per fault (default: 1 to 10, by fault)", undefined),
    )
    .addOption(duration("--window <time>", "longest observation per trial (default: 8s to 22s)"))
    .addHelpText("after", `\nFaults:\n${list.join("\n")}`)
    .action((names: string[], options: Options) => run(names, options, commandLine));
  for (const flag of only(outputFlags(), "json verbose report out")) command.addOption(flag);
}

async function run(names: readonly string[], options: Options, commandLine: string): Promise<void> {
  const programs = programsOf(options.peer);
  const selected = [...faults].filter(([name]) => names.length === 0 || names.includes(name));
  const library = selected.some(([, { needs }]) => needs === "disks") ? buildSlowDisk() : undefined;
  const output = new Output({ name: "failover", commandLine }, options);
  const wasBusy = await warnIfBusy();
  const trials: Trial[] = [];
  const failures: (readonly string[])[] = [];
  const servers = programs.map(({ name }) => name);
  const finish = (): void => {
    const lost = trials.filter(({ lostWrites }) => lostWrites > 0);
    const rows = [
      ...lost.map((one) => [`${one.name}: ${one.fault}`, `FAILED: ${one.lostWrites} writes lost`]),
      ...failures,
    ];
    const failed = { title: "Failed or incomplete", head: ["run", "failure"], isText: true, rows };
    const first = rows.length > 0 ? [failed] : [];
    const clusters = clustersTable(programs.map((program) => [program.name, setupOf(program)]));
    const [outage, recovery] = tablesOf(trials, servers, selected);
    const tables = [...first, clusters, outage, recovery];
    const conclusions = conclusionOfTrials(trials, servers, [
      failures.length > 0 && "some trials did not complete",
      wasBusy && "the machine was busy",
    ]);
    const html = htmlPage({
      title: `${servers.join(" compared with ")}: failover`,
      machine: output.machine,
      commands: [commandLine],
      conclusions,
      failures: first,
      lead: [outage, recovery].map(htmlTable),
      body: [htmlTable(clusters)],
    });
    const printed = output.isAnswerOnly ? [...first, outage] : tables;
    output.finish({ records: trials, tables, conclusions, html }, printed);
  };
  const partialReport = onInterruptedExit(() => {
    failures.push(["all", "PARTIAL: the command ended before it had completed every trial"]);
    if (trials.length > 0) finish();
  });
  const measure = async (fault: string, preset: Fault): Promise<void> => {
    const settings = { ...preset, windowMs: options.window ?? preset.windowMs };
    const all = programs.map((program) => new Experiment(program, settings));
    try {
      // The load is light, so the servers run together. Neither starts while the other is observed.
      const started = await Promise.all(all.map((one) => one.start(library)));
      const running = all.filter((_, i) => started[i]);
      if (running.length < all.length)
        console.error(`${fault} requires Linux 5.19, a C compiler and a dynamically linked server`);
      for (let i = 0; i < (options.repetitions ?? preset.repetitions); i++) {
        const observed = await runTrial(fault, running);
        // Ctrl-C also ends the servers, which is not the fault that the trial measures.
        if (interrupted.aborted) return;
        for (const trial of observed) {
          const record = { ...trial, command: commandLine, machine: output.machine };
          trials.push(record);
          output.print(
            record,
            wrap(
              `${trial.name}: ${fault}: outage ${seconds([trial], "outageMs")}, recovery ${seconds([trial], "recoveryMs")}, ${trial.lostWrites} writes lost`,
            ),
          );
        }
      }
    } catch (error) {
      if (interrupted.aborted) return;
      console.error(`FAIL: ${fault}: ${error}`);
      failures.push([fault, `FAILED: ${error}`]);
      process.exitCode = 1;
    } finally {
      await Promise.all(all.map((one) => one[Symbol.asyncDispose]()));
    }
  };
  await runSteps(
    selected.map(([fault, preset]) => ({
      title: fault,
      plannedMs: (options.repetitions ?? preset.repetitions) * (options.window ?? preset.windowMs),
      run: () => measure(fault, preset),
    })),
  );
  if (interrupted.aborted) return;
  partialReport[Symbol.dispose]();
  finish();
  if (trials.length === 0) throw new Error("FAIL: no fault was measured");
  if (trials.some(({ lostWrites }) => lostWrites > 0))
    throw new Error("FAIL: acknowledged writes were lost");
}

async function runTrial(
  fault: string,
  experiments: readonly Experiment[],
): Promise<readonly Trial[]> {
  using _ = showProgress(`observing ${fault}`);
  const observed = await Promise.all(
    experiments.map(async (one) => ({ one, found: await one.observe() })),
  );
  return await Promise.all(
    observed.map(async ({ one, found }) => ({
      name: one.program.name,
      fault,
      ...found,
      lostWrites: await one.repair(),
    })),
  );
}

function setupOf({ kind, name }: Program): Setup {
  const version = kind === "etcd" ? name : `Quorlet ${ownVersion()}`;
  return startedSetup(version, { members: 3 }, "processes");
}

export function conclusionOfTrials(
  trials: readonly Trial[],
  [first = "", second]: readonly string[],
  doubts: readonly (string | false)[],
): readonly string[] {
  if (second === undefined) return [];
  const ratios = (figure: "outageMs" | "recoveryMs"): readonly CaseRatio[] =>
    [...new Set(trials.map(({ fault }) => fault))].flatMap((name) => {
      const sides = [first, second].map((side) =>
        trials.filter((one) => one.fault === name && one.name === side),
      );
      const [own = [], other = []] = sides.map((side) =>
        side.map((one) => Math.max(resolutionMs, one[figure] ?? one.observedMs)),
      );
      const ratio = unpairedRatio(own, other);
      if (ratio === undefined) return [];
      const text = sides.map((side) => seconds(side, figure).split(" / ")[0]).join(" against ");
      // Single trials have no interval, and can be off by one probe. An unfinished one cannot win.
      const isNoise = ratio.interval
        ? ratio.isNoise
        : Math.abs(maxOf(own) - maxOf(other)) <= 2 * probeEveryMs;
      const isUnfinished = sides[ratio.estimate < 1 ? 0 : 1]?.some((one) => one[figure] === null);
      return { ...ratio, name, ratio: ratio.estimate, isNoise: isUnfinished || isNoise, text };
    });
  const measures = [
    { name: "outage", better: "lower", ratios: ratios("outageMs") },
    { name: "recovery time", better: "lower", ratios: ratios("recoveryMs") },
  ] as const;
  const failures = trials.flatMap(({ name, fault, lostWrites }) =>
    lostWrites > 0 ? { side: name, name: `${fault} by losing writes` } : [],
  );
  return [conclusionOf({ first, second, measures, failures, doubts })];
}

function tablesOf(
  trials: readonly Trial[],
  servers: readonly string[],
  selected: readonly (readonly [name: string, Fault])[],
): readonly [outage: Table, recovery: Table] {
  const table = (
    title: string,
    note: string,
    cell: (trials: readonly Trial[]) => string,
  ): Table => ({
    title,
    note,
    head: ["fault", "trials", ...servers],
    rows: selected.map(([fault, { description }]) => {
      const sides = servers.map((name) =>
        trials.filter((one) => one.fault === fault && one.name === name),
      );
      const cells = sides.map((side) => (side.length === 0 ? "not measured" : cell(side)));
      return [description, `${sides[0]?.length}`, ...cells];
    }),
  });
  const recovery = (side: readonly Trial[]): string => {
    const { recoveryMs, finalLatencyMs = null } = side.at(-1) ?? {};
    const text = seconds(side, "recoveryMs");
    if (finalLatencyMs === null) return recoveryMs === null ? text : `${text} (fails fast)`;
    return recoveryMs === null ? `${text} (${integerText(finalLatencyMs)} ms)` : text;
  };
  return [
    table(
      "Outage, median / worst",
      `The longest time without an acknowledged put. A client sends one to a follower every ${probeEveryMs} ms.`,
      (side) => seconds(side, "outageMs"),
    ),
    table(
      "Recovery, median / worst",
      `The time until every put completes within ${normalLatencyMsMax} ms again. In parentheses: the final mean latency.`,
      recovery,
    ),
  ];
}

function seconds(trials: readonly Trial[], figure: "outageMs" | "recoveryMs"): string {
  const windowSec = Math.round(maxOf(trials.map(({ observedMs }) => observedMs)) / 1000);
  const unfinished = figure === "outageMs" ? `ongoing at ${windowSec} s` : `none in ${windowSec} s`;
  const { median = 0, max = 0 } = spreadOf(trials.map((trial) => trial[figure] ?? Infinity)) ?? {};
  return (trials.length > 1 ? [median, max] : [max])
    .map((ms) => (ms < Infinity ? `${digits(ms / 1000)} s` : unfinished))
    .join(" / ");
}

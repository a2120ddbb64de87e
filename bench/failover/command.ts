// bench failover: how long a client is without service after a fault.

import { Argument, type Command } from "commander";
import { type Program, resolvePrograms } from "../harness/programs.ts";
import { interrupted, onInterruptedExit } from "../interrupt.ts";
import { ownVersion } from "../measure/machine.ts";
import { count, duration, type OutputOptions, only, outputFlags } from "../options.ts";
import { Output } from "../report/output.ts";
import { runSteps, showProgress } from "../report/progress.ts";
import { clustersTable } from "../report/summaryTables.ts";
import { wrap } from "../report/table.ts";
import { type Setup, startedSetup } from "../targets/setup.ts";
import { warnIfBusy } from "../warnings.ts";
import { Experiment } from "./experiment.ts";
import { type Fault, faults } from "./faults.ts";
import { buildFailoverReport, formatTrialTimes, type Trial } from "./report.ts";
import { buildSlowDisk } from "./slowDisk.ts";

interface Options extends OutputOptions {
  readonly peer?: string;
  readonly repetitions?: number;
  readonly window?: number;
}

export function addFailover(program: Command, commandLine: string): void {
  const list = [...faults].map(([name, { description }]) => `  ${name.padEnd(26)}${description}`);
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
  const programs = resolvePrograms(options.peer);
  const selected = [...faults].filter(([name]) => names.length === 0 || names.includes(name));
  const library = selected.some(([, { needs }]) => needs === "disks") ? buildSlowDisk() : undefined;
  const output = new Output({ name: "failover", commandLine }, options);
  const wasBusy = await warnIfBusy();

  const trials: Trial[] = [];
  const failures: (readonly string[])[] = [];
  const servers = programs.map(({ name }) => name);
  const finish = (): void => {
    const report = buildFailoverReport(trials, {
      servers,
      faultNames: selected.map(([name]) => name),
      clusters: [clustersTable(programs.map((program) => [program.name, describeSetup(program)]))],
      failures,
      wasBusy,
      machine: output.machine,
      commands: [commandLine],
    });
    output.finish(
      { ...report, records: trials },
      output.isAnswerOnly ? report.briefTables : report.tables,
    );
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
      if (running.length < all.length) {
        console.error(`${fault} requires Linux 5.19, a C compiler and a dynamically linked server`);
      }

      for (let i = 0; i < (options.repetitions ?? preset.repetitions); i++) {
        const observed = await runTrial(fault, running);
        // Ctrl-C also ends the servers, which is not the fault that the trial measures.
        if (interrupted.aborted) return;

        for (const trial of observed) {
          const record = { ...trial, command: commandLine, machine: output.machine };
          trials.push(record);

          const outage = formatTrialTimes([trial], "outageMs");
          const recovery = formatTrialTimes([trial], "recoveryMs");
          const text = `${trial.name}: ${fault}: outage ${outage}, recovery ${recovery}, ${trial.lostWrites} writes lost`;
          output.print(record, wrap(text));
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
  if (trials.some(({ lostWrites }) => lostWrites > 0)) {
    throw new Error("FAIL: acknowledged writes were lost");
  }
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

function describeSetup({ kind, name }: Program): Setup {
  const version = kind === "etcd" ? name : `Quorlet ${ownVersion()}`;
  return startedSetup(version, { members: 3 }, "processes");
}

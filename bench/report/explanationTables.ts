// The tables of --explain. The terminal, Markdown and HTML show the same ones.
import { dirname } from "node:path";
import { type CpuChange, functionChanges, moduleChanges } from "../explain/cpuChanges.ts";
import {
  type Band,
  type Explanation,
  type MemberEvidence,
  type Stage,
  stageNames,
} from "../explain/explanation.ts";
import type { BenchResult } from "../result.ts";
import {
  findPairs,
  findPeerPairs,
  groupByRow,
  groupBySide,
  type Pair,
  serverOf,
  unique,
} from "../sides.ts";
import { digits, percentText, type Table, wrap } from "./table.ts";

export type ExplainedResult = BenchResult & { readonly explanation: Explanation };

const rowsMax = 10;
const waitRowsMax = 5;
/** More columns would not fit a terminal. */
const pointColumnsMax = 6;

const isExplained = (result: BenchResult): result is ExplainedResult =>
  result.explanation !== undefined;

/**
 * Selects the run with the median throughput for each row and side. In a capacity search, it
 * selects the lowest rate that failed.
 */
export function typicalRuns(results: readonly BenchResult[]): readonly ExplainedResult[] {
  return groupByRow(results)
    .flatMap(groupBySide)
    .flatMap((side) => {
      const rateOf = ({ step, perSec }: BenchResult): number => step?.rate ?? perSec;
      const runs = side.filter(isExplained).sort((a, b) => rateOf(a) - rateOf(b));
      if (runs[0]?.step === undefined) return runs[Math.floor(runs.length / 2)] ?? [];

      const lastMet = runs.findLastIndex(({ step }) => step?.outcome === "met");
      return runs[lastMet + 1] ?? runs[lastMet] ?? [];
    });
}

export const runTitle = ({ name, row, step }: BenchResult): string =>
  step ? `${name}: ${row} at ${step.rate}/s` : `${name}: ${row}`;

/**
 * One table has the stages of all points. In a comparison, the changes in CPU time replace each
 * side's own tables of it.
 */
export function explanationTables(results: readonly BenchResult[]): readonly Table[] {
  const runs = typicalRuns(results);
  const details = groupByRow(results).flatMap((rowRuns) => {
    const changes = changeTables(rowRuns);
    const tables = runs
      .filter((run) => rowRuns.includes(run))
      .flatMap((run) => {
        const runTables = [...memberTables(run)];
        if (changes.length === 0) {
          for (const table of cpuTables(run)) runTables.push(table);
        }
        return addRunToTitles(runTables, run, results);
      });
    return [...tables, ...changes];
  });
  return [...stageTables(results), ...details];
}

/** What is printed without --verbose. Benchmarks without stages can only explain their CPU time. */
export function briefExplanationTables(results: readonly BenchResult[]): readonly Table[] {
  const stages = stageTables(results);
  if (stages.length === 0) return explanationTables(results);

  const [run, ...others] = typicalRuns(results);
  if (run !== undefined && others.length === 0) return [...stages, ...memberTables(run)];

  const loads = results.filter(({ step }) => step === undefined);
  const changes = groupByRow(loads).flatMap(findPeerPairs).flatMap(changesOfPair);
  return [...stages, ...changes];
}

function addRunToTitles(
  tables: readonly Table[],
  run: BenchResult,
  results: readonly BenchResult[],
): readonly Table[] {
  if (results.length === 1) return tables;
  return tables.map((table) => ({ ...table, title: `${table.title} (${runTitle(run)})` }));
}

/** The limit of each point, for the answer. */
export const describeLimits = (results: readonly BenchResult[]): readonly string[] =>
  describePoints(results, listLimit);

/** The notes of each point, for output that omits the single runs. */
export const noteLines = (results: readonly BenchResult[]): readonly string[] =>
  describePoints(results, listNotes).flatMap((text) => wrap(text));

/** A text that all points share is given once, without their names. */
function describePoints(
  results: readonly BenchResult[],
  listTexts: (run: BenchResult) => readonly string[],
): readonly string[] {
  const runs = typicalRuns(results);
  const points = groupByRow(results).flatMap(groupBySide);
  const isCommon = (text: string): boolean =>
    runs.length === points.length &&
    runs.every((run) => run.step === undefined && listTexts(run).includes(text));

  const own = runs.flatMap((run) => {
    const texts = listTexts(run).filter((text) => !isCommon(text));
    return texts.length > 0 ? `${runTitle(run)}: ${texts.join(" ")}` : [];
  });
  const common = unique(runs.flatMap(listTexts)).filter(isCommon);
  return [...own, ...common];
}

/** The limit and the notes, for the end of each run. */
export const explanationLines = (run: BenchResult): readonly string[] => [
  ...listLimit(run),
  ...listNotes(run),
];

function listLimit({ explanation }: BenchResult): readonly string[] {
  const limit = explanation?.limit;
  return limit ? [`${limit.sentence} ${limit.advice}`] : [];
}

function listNotes({ explanation }: BenchResult): readonly string[] {
  const { notes = [], cpu } = explanation ?? {};
  const [file] = cpu?.files ?? [];
  return file === undefined ? notes : [...notes, `The .cpuprofile files are in ${dirname(file)}`];
}

const hasNoSyncs = ({ setup, explanation }: BenchResult): boolean =>
  setup?.isInMemory === true && !explanation?.members.some(({ syncMs }) => syncMs !== undefined);

export const stageLabel = (stage: Stage, run: BenchResult): string =>
  stage === "log sync" && hasNoSyncs(run) ? "log write" : stage;

/** Several points are the columns of one table, which continues in another if it is too wide. */
export function stageTables(results: readonly BenchResult[]): readonly Table[] {
  const all = typicalRuns(results);
  const [only] = all;
  if (only !== undefined && all.length === 1) {
    return addRunToTitles(latencyTables(only), only, results);
  }

  const runs = all.filter(({ explanation }) => explanation.stages !== undefined);
  const tables: Table[] = [];
  for (let at = 0; at < runs.length; at += pointColumnsMax) {
    const shown = runs.slice(at, at + pointColumnsMax);
    tables.push({
      title: `Latency by stage, in ms${at > 0 ? " (continued)" : ""}`,
      head: ["", ...shown.map((run) => nameColumn(run, all))],
      rows: [...bandRows(shown, "median"), ...bandRows(shown, "slowest")],
      note: "Each total is followed by its stages. A column shows one run of its point.",
    });
  }
  return tables;
}

/** Names a run by what tells it from the others. */
function nameColumn(run: BenchResult, all: readonly BenchResult[]): string {
  const describe = (one: BenchResult) => [serverOf([one]), one.varied?.text, one.row];
  const parts = describe(run).filter(
    (part, at) => part !== undefined && all.some((other) => describe(other)[at] !== part),
  );
  if (run.step) parts.push(`at ${run.step.rate}/s`);
  return parts.join(", ");
}

function bandRows(runs: readonly ExplainedResult[], kind: "median" | "slowest"): Table["rows"] {
  const bands = runs.map(({ explanation }) => explanation.stages?.[kind]);
  const stages = stageNames.filter((name) => bands.some((band) => band?.stagesMs[name]));
  const total = kind === "median" ? "median request" : "slowest 1%";
  return [
    [total, ...bands.map((band) => digits(band?.latencyMs))],
    ...stages.map((name) => [
      `- ${unique(runs.map((run) => stageLabel(name, run))).join(" or ")}`,
      ...bands.map((band) => digits(band?.stagesMs[name])),
    ]),
  ];
}

export function latencyTables(run: ExplainedResult): readonly Table[] {
  const { stages } = run.explanation;
  if (stages === undefined) return [];

  const { median, slowest, sampled } = stages;
  const row = (name: string, select: (band: Band) => number | undefined): readonly string[] => [
    name,
    ...[median, slowest].flatMap((band) => [
      digits(select(band) ?? 0),
      percentText((select(band) ?? 0) / band.latencyMs),
    ]),
  ];
  const activities = (["collection", "compilation", "store commit"] as const)
    .filter((kind) => median.activitiesMs[kind] || slowest.activitiesMs[kind])
    .map((kind) => row(`during ${kind}s`, (band) => band.activitiesMs[kind]));

  return [
    {
      title: "Latency by stage",
      head: ["", "median ms", "share", "slowest 1% ms", "share"],
      rows: [
        ...stageNames
          .filter((name) => (median.stagesMs[name] ?? slowest.stagesMs[name]) !== undefined)
          .map((name) => row(stageLabel(name, run), (band) => band.stagesMs[name])),
        row("total", (band) => band.latencyMs),
        ...activities,
      ],
      note: `Means of ${median.operations} and ${slowest.operations} of ${sampled} sampled operations. ${coincidenceText(slowest)}`,
    },
  ];
}

function coincidenceText({ mainActivity }: Band): string {
  if (mainActivity === undefined) {
    return "No collection, compilation or store commit was seen during the slowest.";
  }

  const { kind, member, durationMs, startMs } = mainActivity;
  const when = `${(Math.max(0, startMs) / 1000).toFixed(1)} s into the run`;
  const where = member ? ` on ${member}` : "";
  return `The slowest coincided most with a ${kind} of ${digits(durationMs)} ms${where}, ${when}.`;
}

const memberColumns: readonly (readonly [
  head: string,
  cell: (member: MemberEvidence) => string,
])[] = [
  ["median ms", ({ stages }) => digits(stages?.median.latencyMs)],
  ["slowest 1% ms", ({ stages }) => digits(stages?.slowest.latencyMs)],
  ["thread running", ({ cpuShare }) => percentText(cpuShare)],
  ["waiting for a core", ({ runQueueShare }) => percentText(runQueueShare)],
  ["log busy", ({ logShare }) => percentText(logShare && Math.min(1, logShare))],
  ["sync ms", ({ syncMs }) => digits(syncMs)],
  ["round trip ms", ({ roundTripMs }) => digits(roundTripMs)],
];

export function memberTables({ explanation: { members } }: ExplainedResult): readonly Table[] {
  const columns = memberColumns.filter(([, cell]) => members.some((one) => cell(one) !== "-"));
  if (columns.length === 0) return [];

  return [
    {
      title: "Members",
      head: ["", ...columns.map(([head]) => head)],
      rows: members.map((member) => [
        member.isLeader ? `${member.name} (leader)` : member.name,
        ...columns.map(([, cell]) => cell(member)),
      ]),
      note: `Latencies are those of the member's own clients, and shares are of the run's duration.${members.some((one) => one.roundTripMs) ? " A round trip is the shortest to a majority." : ""}`,
    },
  ];
}

export function cpuTables({ explanation: { cpu }, server }: ExplainedResult): readonly Table[] {
  if (cpu === undefined) return [];

  const figures = (us: number) => [digits(us), percentText(us / cpu.totalUs)];
  const restUs = cpu.modules.slice(rowsMax).reduce((sum, [, us]) => sum + us, 0);
  const moduleRows = cpu.modules.slice(0, rowsMax).map(([name, us]) => [name, ...figures(us)]);
  if (restUs > 0) moduleRows.push(["other modules", ...figures(restUs)]);
  moduleRows.push(["total", ...figures(cpu.totalUs)]);

  const waits: Table = {
    title: "Waiting per operation by function",
    head: ["", "", "µs"],
    textColumns: 2,
    rows: (cpu.waits ?? [])
      .slice(0, waitRowsMax)
      .map(([name, file, us]) => [name, file, digits(us)]),
    note: "The thread was blocked or had no core. The kernel counts the CPU time of each thread; its division between functions that also wait is an estimate.",
  };

  const measure = cpu.waits ? "CPU" : "CPU and waiting";
  const outsideUs = (server?.cpuUs ?? 0) - cpu.totalUs;
  const outside = `Other threads used ${digits(outsideUs)} µs more, for compilation, collection, storage and the profiler.`;
  const tables: Table[] = [
    {
      title: `${measure} per operation by module, in the members' threads`,
      head: ["", "µs", "share"],
      rows: moduleRows,
      note: outsideUs > 0 ? outside : "",
    },
    {
      title: `${measure} per operation by function`,
      head: ["", "", "µs", "share"],
      textColumns: 2,
      rows: cpu.functions.slice(0, rowsMax).map(([name, file, us]) => [name, file, ...figures(us)]),
      note: '"a > b" is the time in b, a function of Node.js or native code, when a calls it.',
    },
  ];
  if (waits.rows.length > 0) tables.push(waits);
  return tables;
}

/** The results must all belong to one row. */
export const changeTables = (results: readonly BenchResult[]): readonly Table[] =>
  findPairs(results.filter(({ step }) => step === undefined)).flatMap(changesOfPair);

function changesOfPair([first, second]: Pair): readonly Table[] {
  const [ours = [], theirs = []] = [first, second].map((side) =>
    side.flatMap(({ explanation }) => explanation?.cpu ?? []),
  );
  if (ours.length === 0 || theirs.length === 0) return [];

  const names = [first[0]?.name ?? "", second[0]?.name ?? ""];
  const head = ["", ...names, names.join(" minus ")];
  const formatRows = (changes: readonly CpuChange[]) =>
    changes
      .slice(0, rowsMax)
      .map(({ name, file, firstUs, secondUs, isNoise }) => [
        file === "" ? name : `${name}\n${file}`,
        digits(firstUs),
        digits(secondUs),
        `${isNoise ? "~ " : ""}${firstUs < secondUs ? "-" : "+"}${digits(Math.abs(firstUs - secondUs))}`,
      ]);
  const title = (what: string) =>
    `${what} that changed most, in µs per operation (${first[0]?.row})`;

  return [
    { title: title("Modules"), head, rows: formatRows(moduleChanges(ours, theirs)) },
    {
      title: title("Functions"),
      head,
      rows: formatRows(functionChanges(ours, theirs)),
      note: "Medians of the rounds. ~ marks a change within the noise. A renamed function appears as one that was removed and one that was added.",
    },
  ];
}

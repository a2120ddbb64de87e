// The answer of a command: one table, the verdict and the warnings. A terminal shows nothing else.
import { type Curve, curveOf, type Point, pointsOf, saturationText, textOf } from "../curve.ts";
import { comparisons, type RowComparison, type RowMedians, ratioOf } from "../pairs.ts";
import type { Ratio } from "../ratio.ts";
import { capacityOf, ranAtOnce } from "../result.ts";
import {
  groupsOf,
  type Pair,
  pairsOf,
  peerPairsOf,
  type Side,
  serverOf,
  sidesOf,
} from "../sides.ts";
import { counted, setupText } from "../targets/setup.ts";
import { inconclusivePasses, type Limits } from "../thresholds.ts";
import { experimentConclusions, experimentTables } from "./figures.ts";
import { doubtOf, spreadText } from "./overview.ts";
import { conclusionOfPair, conclusionOfRuns } from "./runConclusion.ts";
import {
  capacityLimit,
  capacityTable,
  capacityText,
  caveatOf,
  costTables,
  differencesOfPair,
  failureTables,
  operationsTable,
  warningTables,
} from "./summaryTables.ts";
import { digits, integerText, ratioText, type Table, textTable, wrap } from "./table.ts";

export interface Answer {
  readonly tables: readonly Table[];
  readonly sentences: readonly string[];
  /** The most important first. */
  readonly warnings: readonly string[];
}

interface Question {
  readonly entries: readonly Entry[];
  /** Of the clusters and their peers. */
  readonly pairs: readonly Pair[];
  readonly curve: Curve | undefined;
  /** With --loss-max, the ratios to a peer are those of the CPU time. */
  readonly isAboutCpu: boolean;
}

interface Entry {
  readonly point: Point;
  readonly label: string;
  /** Its rate divided by that of the first point of its line or load. */
  readonly ratio: Ratio | undefined;
}

/** A terminal of 25 lines also shows the plan, the written files and an existing cluster's notices. */
const linesMax = 18;
const warningLinesMin = 2;

export function answerOf(results: Side, limits: Limits = {}): Answer {
  const section = (name?: string): Side => results.filter((run) => run.section === name);
  const [loads, steps, curve] = [section(), section("capacity"), curveOf(results)];
  const entries = entriesOf([...loads, ...section("layers")], curve);
  const question = { entries, curve, pairs: peerPairsOf(loads), isAboutCpu: !!limits.lossMax };
  const [pair] = entries.length === 2 ? question.pairs : [];
  const tables = [
    ...(pair ? comparisons(...pair).map(pairTable) : [pointsTable(question)]),
    ...(loads.length === 1 && loads[0]?.verb === "run" ? loads.map(operationsTable) : []),
    ...experimentTables(section("experiment")),
    sidesOf(steps).length === 1 ? capacityTable(steps) : capacitiesTable(steps),
    ...costTables(section("cost")).slice(0, 1),
  ];
  const verdicts = [...conclusionOfRuns(results), ...experimentConclusions(results)].map(
    (text) => `Verdict: ${text}`,
  );
  const hasOverview = curve || (loads.length > 0 && verdicts.length !== 1);
  return {
    tables: tables.filter(({ rows }) => rows.length > 0),
    sentences: hasOverview ? overviewOf(question) : verdicts,
    warnings: warningsOf(results, limits),
  };
}

function warningsOf(results: Side, limits: Limits): readonly string[] {
  const failures = failureTables(results)[0]?.rows ?? [];
  const differences = pairsOf(results.filter(({ section }) => !section)).flatMap(differencesOfPair);
  const names = [...new Set(differences.map(({ name }) => name))].join(", ");
  return [
    ...groupsOf(failures, ([, text]) => text?.split(":")[0]).map(failureText),
    ...inconclusivePasses(results, limits).map((text) => `PASS: ${text}`),
    ...(results.some(ranAtOnce)
      ? ["Both builds ran at once, so each was slower than it is alone."]
      : []),
    ...(names ? [`Warning: the settings differ: ${names}`] : []),
    ...(warningTables(results)[0]?.rows ?? []).map(([runs = "", text]) => {
      const count = Number(/^(\d+) of \d+ runs$/.exec(runs)?.[1] ?? runs.split("\n").length);
      return `Warning: ${text}${count < results.length ? ` (${counted(count, "run")})` : ""}`;
    }),
  ];
}

/** Describes the first of the runs with one kind of failure. */
function failureText([first = [], ...more]: Table["rows"]): string {
  const [run, text = ""] = first;
  return `${text.split("\n").slice(0, 2).join(": ")} (${run}${more.length > 0 ? `, and ${more.length} more` : ""})`;
}

export function answerLines({ tables, sentences, warnings }: Answer): readonly string[] {
  const text = sentences.flatMap((sentence) => wrap(sentence));
  const table = tables.flatMap(textTable);
  const isFull = table.length + text.length + warningLinesMin > linesMax;
  const lines = [...table, ...(isFull && warnings.length > 0 ? [] : [""]), ...text].slice(1);
  const free = Math.max(warningLinesMin, linesMax - lines.length);
  const linesOf = (count: number) => warnings.slice(0, count).flatMap((warning) => wrap(warning));
  if (linesOf(Infinity).length <= free || warnings.length === 1)
    return [...lines, ...linesOf(Infinity)];
  const shown = Math.max(
    1,
    warnings.findLastIndex((_, count) => linesOf(count).length < free),
  );
  const omitted = counted(warnings.length - shown, "more warning");
  return [...lines, ...linesOf(shown), `See --verbose or the report for ${omitted}.`];
}

function entriesOf(results: Side, curve: Curve | undefined): readonly Entry[] {
  const lines =
    curve?.lines.map(({ points }) => points) ?? groupsOf(pointsOf(results), ({ row }) => row);
  const own = lines.flat().filter(({ isPeer }) => !isPeer);
  const hasSeveral = (of: (point: Point) => unknown): boolean => groupsOf(own, of).length > 1;
  const hasServers = hasSeveral(({ runs }) => serverOf(runs));
  const hasRows = hasSeveral(({ row }) => row);
  return lines.flatMap((points, at) =>
    points.map((point) => {
      const [{ runs, name, row }, [base = point]] = [point, points];
      const parts = curve
        ? [textOf(point, [curve.axis]), curve.lines[at]?.detail]
        : [runs[0]?.varied?.text, hasRows && row];
      const label = [hasServers && serverOf(runs), ...parts].filter(Boolean).join(", ") || name;
      const ratio = ratioOf(runs, base.runs, ({ perSec }) => perSec);
      return { point, label, ratio: base === point || runs[0]?.section ? undefined : ratio };
    }),
  );
}

/** The highest rate, the saturation, and the ratios to each peer or else to the first point. */
function overviewOf({ entries, pairs, curve, isAboutCpu }: Question): readonly string[] {
  const own = entries.filter(({ point }) => !point.isPeer);
  const [best] = own.toSorted((a, b) => (b.point.perSec ?? 0) - (a.point.perSec ?? 0));
  if (best === undefined) return [];
  const { runs, name, perSec, p99 } = best.point;
  const rate = `${integerText(perSec)} per second at a p99 of ${digits(p99)} ms`;
  if (entries.length === 1) return [`${name} completed ${rate}.`];
  // The points of a server become the rows of one side.
  const labelOf = (run: Side[number]) =>
    entries.find(({ point }) => point.runs.includes(run))?.label ?? "";
  const merged = (side: Side = []): Side =>
    side.map((run) => ({ ...run, name: serverOf(side) ?? "", row: labelOf(run) }));
  const verdicts = groupsOf(pairs, (pair) => pair.map(serverOf).join("\n")).map((group) => {
    const sideAt = (at: number): Side => group.flatMap((pair) => merged(pair[at]));
    return conclusionOfPair(sideAt(0), sideAt(1), isAboutCpu ? "cpu" : "perSec");
  });
  const ratios = own
    .flatMap(({ label, ratio }) => (ratio && verdicts.length === 0 ? { label, ...ratio } : []))
    .sort((a, b) => a.estimate - b.estimate);
  const ends = [...new Set([...ratios.slice(0, 1), ...ratios.slice(-1)])].map(
    ({ label, estimate, isNoise }) =>
      `${digits(estimate)}× (${label}${isNoise ? "; within noise" : ""})`,
  );
  const sentences = [
    `${serverOf(runs)} was fastest with ${best.label}: ${rate}.`,
    curve && saturationText(curve),
    ends.length > 0 && `Relative to the first point, the rate was ${ends.join(" to ")}.`,
    ...verdicts,
  ];
  return [sentences.filter(Boolean).join(" ")];
}

/** A line for each point. Those of a peer are columns beside the points that they are compared with. */
function pointsTable(question: Question): Table {
  const { entries, pairs, curve } = question;
  const runs = entries.flatMap(({ point }) => point.runs);
  const [hasRounds, hasRatios] = [runs.length > entries.length, entries.some(({ ratio }) => ratio)];
  const rows = new Set(runs.map(({ row }) => row));
  const load = curve?.load ?? (rows.size === 1 ? [...rows].join() : "Loads");
  const notes = [
    (hasRatios || pairs.length > 0) && hasRounds && "Ratios have 95% intervals.",
    runs[0]?.verb === "apply" &&
      `Latency is per entry${runs[0].section ? " in the first two layers" : ""}.`,
    entries.some(({ point }) => point.isDoubtful) && "! marks a warning.",
  ];
  const note = notes.filter(Boolean).join(" ");
  if (pairs.length > 0) return { ...peerTable(load, question), note };
  const [setup, ...others] = new Set(runs.map((run) => run.setup && setupText(run.setup)));
  const namesSetup = setup && others.length === 0 && runs[0]?.setup?.clusterId === undefined;
  const threads = runs.every((run) => run.setup?.topology.includes("thread"))
    ? ", with members as threads"
    : "";
  const last = hasRatios ? ["ops/s ratio"] : hasRounds ? ["spread"] : [];
  return {
    title: namesSetup ? `${load} on ${setup}` : load + threads,
    head: ["", "ops/s", "p50 ms", "p99 ms", "CPU µs", ...last],
    rows: entries.map(({ point, label, ratio }) => [
      label + doubtOf(point),
      ...[point.perSec, point.p50, point.p99, point.cpuUs].map(digits),
      ...last.map(() => (ratio ? ratioText(ratio) : hasRatios ? "1" : spreadText(point))),
    ]),
    note,
  };
}

function peerTable(load: string, { entries, pairs, isAboutCpu }: Question): Table {
  const compared = pairs.flatMap((pair) => comparisons(...pair));
  const [unit, figure] = isAboutCpu ? ["CPU µs", "cpuUs" as const] : ["ops/s", "perSec" as const];
  const cells = (side: RowMedians) => [digits(side[figure]), digits(side.p99)];
  const [own, peer] = [0, 1].map((at) =>
    [...new Set(pairs.map((pair) => serverOf(pair[at] ?? [])))].join(", "),
  );
  return {
    title: `${load}: ${own} relative to its peer, ${peer}`,
    head: ["", unit, "p99 ms", `peer ${unit}`, "peer p99", `${unit} ratio`],
    rows: entries.flatMap(({ point, label }) => {
      const ofRow = compared.filter(({ row }) => row === point.row);
      if (ofRow.some(({ second }) => second.name === point.name)) return [];
      const rows = ofRow.filter(({ first }) => first.name === point.name);
      const name = point.isPeer ? `${point.name}: ${point.row}` : label;
      if (rows.length === 0) return [[name + doubtOf(point), ...cells(point), "-", "-", "-"]];
      return rows.map(({ second, hasWarnings, verdict, cpu, perSec }) => [
        label + (rows.length > 1 ? ` / ${second.name}` : "") + (hasWarnings || verdict ? " !" : ""),
        ...[point, second].flatMap(cells),
        ratioText(isAboutCpu ? cpu : perSec),
      ]);
    }),
  };
}

function pairTable(row: RowComparison): Table {
  const { first, second, pairs } = row;
  const figures = [
    ["ops/s", "perSec", "perSec"],
    [`p99 ms${row.row.startsWith("apply") ? " per entry" : ""}`, "p99", "p99"],
    ["CPU µs/op", "cpuUs", "cpu"],
    ["memory MiB", "memoryMiB", "memory"],
  ] as const;
  return {
    title: `${row.row}, ${counted(pairs, "run")} each`,
    head: ["", first.name, second.name, pairs > 1 ? "ratio (95% interval)" : "ratio", ""],
    rows: figures
      .filter(([, , ratio]) => row[ratio])
      .map(([name, figure, ratio]) => [
        name,
        digits(first[figure]),
        digits(second[figure]),
        ratioText(row[ratio]),
        caveatOf(row, ratio),
      ]),
  };
}

const capacitiesTable = (steps: Side): Table => ({
  title: `Capacity for ${steps[0]?.row} at p99 ≤ ${steps[0]?.step?.targetMs} ms`,
  head: ["", "capacity", "p50 ms", "p99 ms"],
  rows: sidesOf(steps).map((side) => {
    const { p50, p99 } =
      side.findLast(({ step }) => step?.rate === capacityOf(side))?.latencyMs ?? {};
    return [side[0]?.name ?? "", capacityText(side), digits(p50), digits(p99)];
  }),
  note: [...new Set(sidesOf(steps).flatMap((side) => capacityLimit(side).note ?? []))].join(" "),
});

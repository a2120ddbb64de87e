import { maxOf } from "../../src/base/collections/extremes.ts";
import { quorlet } from "../harness/programs.ts";
import type { MachineFacts } from "../measure/machine.ts";
import { computeSpread, unpairedRatio } from "../ratio.ts";
import { type CaseRatio, formatConclusion } from "../report/conclusion.ts";
import { chartsHtml, htmlPage } from "../report/html.ts";
import { barChart, type Chart } from "../report/svg.ts";
import { digits, htmlTable, integerText, type Table } from "../report/table.ts";
import { groupBy, unique } from "../sides.ts";
import { type Availability, normalLatencyMsMax } from "./availability.ts";
import { probeEveryMs } from "./experiment.ts";
import { faults } from "./faults.ts";

export interface Trial extends Availability {
  readonly name: string;
  readonly fault: string;
  readonly observedMs: number;
  readonly lostWrites: number;
  readonly command?: string;
  readonly machine?: MachineFacts;
}

/** The probes cannot distinguish shorter times. */
const resolutionMs = 3 * probeEveryMs;

/** What the command knows beyond its trials. */
interface Context {
  readonly servers: readonly string[];
  readonly faultNames: readonly string[];
  readonly clusters: readonly Table[];
  /** The trials that did not complete, each with its reason. */
  readonly failures: Table["rows"];
  readonly wasBusy: boolean;
  readonly machine: MachineFacts | undefined;
  readonly commands: readonly string[];
}

interface FailoverReport {
  readonly tables: readonly Table[];
  /** A terminal shows only these. */
  readonly briefTables: readonly Table[];
  readonly conclusions: readonly string[];
  readonly charts: readonly Chart[];
  readonly html: string;
}

export function isTrial(value: unknown): value is Trial {
  if (typeof value !== "object" || value === null) return false;

  const { name, fault, observedMs, lostWrites, outageMs, recoveryMs }: Partial<Trial> = value;
  return (
    [name, fault].every((text) => typeof text === "string") &&
    [observedMs, lostWrites].every((number) => typeof number === "number") &&
    [outageMs, recoveryMs].every((ms) => ms === null || typeof ms === "number")
  );
}

/** Reports on the trials of result files. Those of different builds are not pooled. */
export function reportSavedTrials(saved: readonly Trial[]): FailoverReport {
  const build = ({ machine }: Trial): string =>
    machine?.commit || machine?.version || "unknown build";
  const hasBuilds = unique(saved.map(build)).length > 1;
  const trials = saved.map((trial) =>
    hasBuilds && trial.name === quorlet.name
      ? { ...trial, name: `${trial.name} (${build(trial)})` }
      : trial,
  );

  return buildFailoverReport(trials, {
    servers: unique(trials.map(({ name }) => name)),
    faultNames: unique(trials.map(({ fault }) => fault)),
    clusters: [],
    failures: [],
    wasBusy: false,
    machine: trials[0]?.machine,
    commands: unique(trials.flatMap(({ command }) => command ?? [])),
  });
}

export function buildFailoverReport(trials: readonly Trial[], context: Context): FailoverReport {
  const { servers, faultNames, clusters, machine, commands } = context;
  const lost = trials.filter(({ lostWrites }) => lostWrites > 0);
  const rows = [
    ...lost.map((one) => [`${one.name}: ${one.fault}`, `FAILED: ${one.lostWrites} writes lost`]),
    ...context.failures,
  ];
  const failed = { title: "Failed or incomplete", head: ["run", "failure"], isText: true, rows };
  const failures = rows.length > 0 ? [failed] : [];

  const [own = "", ...peers] = servers;
  const doubts = [
    context.failures.length > 0 && "some trials did not complete",
    context.wasBusy && "the machine was busy",
  ];
  const conclusions = peers.flatMap((peer) => concludeFromTrials(trials, [own, peer], doubts));

  const [outage, recovery] = buildTables(trials, servers, faultNames);
  const charts = [
    drawTimes("Outage", trials, servers, "outageMs"),
    drawTimes("Recovery", trials, servers, "recoveryMs"),
  ];
  const html = htmlPage({
    title: `${servers.join(" compared with ")}: failover`,
    machine,
    commands,
    conclusions,
    failures,
    lead: [htmlTable(outage), htmlTable(recovery), chartsHtml(charts)],
    body: clusters.map(htmlTable),
  });

  const tables = [...failures, ...clusters, outage, recovery];
  return { tables, briefTables: [...failures, outage], conclusions, charts, html };
}

function drawTimes(
  title: string,
  trials: readonly Trial[],
  servers: readonly string[],
  figure: "outageMs" | "recoveryMs",
): Chart {
  const bars = groupBy(trials, ({ fault }) => fault).flatMap((ofFault) =>
    servers.flatMap((server, colour) => {
      const side = ofFault.filter(({ name }) => name === server);
      const spread = computeSpread(side.map((trial) => trial[figure] ?? trial.observedMs));
      if (spread === undefined) return [];

      const [median = ""] = formatTrialTimes(side, figure).split(" / ");
      return {
        label: `${side[0]?.fault}: ${server}`,
        value: spread.median,
        text: median,
        range: [spread.min, spread.max] as const,
        colour: side.some((trial) => trial[figure] === null) ? undefined : colour,
      };
    }),
  );
  return barChart(`${title}: median and range of the trials (grey: unfinished)`, bars);
}

export function concludeFromTrials(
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

      const text = sides
        .map((side) => formatTrialTimes(side, figure).split(" / ")[0])
        .join(" against ");
      // Single trials have no interval, and can be off by one probe. An unfinished one cannot win.
      const isNoise = ratio.interval
        ? ratio.isNoise
        : Math.abs(maxOf(own) - maxOf(other)) <= 2 * probeEveryMs;
      const winner = ratio.estimate < 1 ? sides[0] : sides[1];
      const isUnfinished = winner?.some((one) => one[figure] === null);
      return { ...ratio, name, ratio: ratio.estimate, isNoise: isUnfinished || isNoise, text };
    });

  const measures = [
    { name: "outage", better: "lower", ratios: ratios("outageMs") },
    { name: "recovery time", better: "lower", ratios: ratios("recoveryMs") },
  ] as const;
  const failures = trials.flatMap(({ name, fault, lostWrites }) =>
    lostWrites > 0 ? { side: name, name: `${fault} by losing writes` } : [],
  );
  return [formatConclusion({ first, second, measures, failures, doubts })];
}

function buildTables(
  trials: readonly Trial[],
  servers: readonly string[],
  faultNames: readonly string[],
): readonly [outage: Table, recovery: Table] {
  const table = (
    title: string,
    note: string,
    cell: (trials: readonly Trial[]) => string,
  ): Table => ({
    title,
    note,
    head: ["fault", "trials", ...servers],
    rows: faultNames.map((fault) => {
      const sides = servers.map((name) =>
        trials.filter((one) => one.fault === fault && one.name === name),
      );
      const cells = sides.map((side) => (side.length === 0 ? "not measured" : cell(side)));
      return [faults.get(fault)?.description ?? fault, `${sides[0]?.length}`, ...cells];
    }),
  });

  const recovery = (side: readonly Trial[]): string => {
    const { recoveryMs, finalLatencyMs = null } = side.at(-1) ?? {};
    const text = formatTrialTimes(side, "recoveryMs");
    if (finalLatencyMs === null) return recoveryMs === null ? text : `${text} (fails fast)`;
    return recoveryMs === null ? `${text} (${integerText(finalLatencyMs)} ms)` : text;
  };

  return [
    table(
      "Outage, median / worst",
      `The longest time without an acknowledged put. A client sends one to a follower every ${probeEveryMs} ms. With one address, it uses the server's own gateway, and the fault hits its member.`,
      (side) => formatTrialTimes(side, "outageMs"),
    ),
    table(
      "Recovery, median / worst",
      `The time until every put completes within ${normalLatencyMsMax} ms again. In parentheses: the final mean latency.`,
      recovery,
    ),
  ];
}

export function formatTrialTimes(
  trials: readonly Trial[],
  figure: "outageMs" | "recoveryMs",
): string {
  const windowSec = Math.round(maxOf(trials.map(({ observedMs }) => observedMs)) / 1000);
  const unfinished = figure === "outageMs" ? `ongoing at ${windowSec} s` : `none in ${windowSec} s`;
  const { median = 0, max = 0 } =
    computeSpread(trials.map((trial) => trial[figure] ?? Infinity)) ?? {};
  return (trials.length > 1 ? [median, max] : [max])
    .map((ms) => (ms < Infinity ? `${digits(ms / 1000)} s` : unfinished))
    .join(" / ");
}

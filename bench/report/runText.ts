// The lines that the terminal shows after each run.

import { maxOf } from "../../src/base/collections/extremes.ts";
import { sizeText } from "../../src/base/text/sizeText.ts";
import { classifyFailure, describeFailures } from "../failures.ts";
import { sharesText } from "../measure/profile.ts";
import {
  type BenchResult,
  countsEvents,
  formatRowTitle,
  hasFinalWait,
  hasSizedClients,
  unitsOf,
} from "../result.ts";
import { counted } from "../targets/setup.ts";
import { warmUpText } from "../warmUp.ts";
import { wasDisturbed } from "../warnings.ts";
import { explanationLines } from "./explanationTables.ts";
import { figuresText } from "./figures.ts";
import { operationsTable } from "./operationTables.ts";
import { cpuText, errorLines, firstIntervals, otherWarnings } from "./summaryTables.ts";
import { columns, columnsMax, digits, integerText, wrap } from "./table.ts";

const timeAxisColumnsMax = 60;

const indented = (lines: readonly string[], indent = "  "): readonly string[] =>
  lines.flatMap((text) => wrap(text, columnsMax - indent.length)).map((line) => indent + line);

function failureLines(result: BenchResult): readonly string[] {
  const verdict = classifyFailure(result);
  if (verdict === undefined) return [];
  return [
    ...indented([`${verdict}: ${describeFailures(result).join("; ")}`]),
    ...indented(errorLines(result), "    "),
  ];
}

/** Shows when operations completed and when they failed. */
function timeAxis({ timeline: { everyMs, counts, errors = [] }, elapsedSec }: BenchResult) {
  const width = Math.ceil(counts.length / timeAxisColumnsMax);
  if (everyMs === 0 || counts.length < 10) return [];

  const length = Math.ceil(counts.length / width);
  const bars = (values: readonly number[]): string => {
    const sums = Array.from({ length }, (_, i) =>
      values.slice(i * width, (i + 1) * width).reduce((sum, n) => sum + n, 0),
    );
    const top = maxOf([1, ...sums]);
    return sums.map((sum) => " ▁▂▃▄▅▆▇█"[Math.ceil((8 * sum) / top)]).join("");
  };

  const lines = [`  completed |${bars(counts)}|`];
  if (errors.length > 0) lines.push(`  failed    |${bars(errors)}|`);
  const endLabel = `${elapsedSec.toFixed(1)} s`;
  lines.push(`            0${endLabel.padStart(length + 1)}`);
  return lines;
}

const rateUnit = (result: BenchResult): string =>
  countsEvents([result]) ? "events per second" : "per second";

function formatMainFigures(result: BenchResult): string {
  const { figures, section, perSec, latencyMs, server } = result;
  if (figures) return figuresText(result);
  if (section === "cost") {
    return `CPU ${cpuText(result)}, ${integerText(server?.anonMiB ?? server?.rssMiB)} MiB`;
  }
  return `${integerText(perSec)} ${rateUnit(result)}, p99 ${digits(latencyMs.p99)} ms`;
}

/** One line, for commands that end with a summary. */
export function briefLines(result: BenchResult): readonly string[] {
  const { name, row, step } = result;
  const figures = formatMainFigures(result);
  const busy = wasDisturbed(result) ? "; the machine was busy" : "";
  const outcome = step ? ` (${step.outcome}${busy})` : "";

  const failures = failureLines(result);
  const lines =
    failures.length === 0
      ? wrap(`${name}: ${row}: ${figures}${outcome}`)
      : [...wrap(`${name}: ${row}${outcome}`), ...failures, ...indented([figures])];
  return [...lines, ...indented([result.explanation?.limit?.sentence ?? ""])];
}

export function detailLines(result: BenchResult): readonly string[] {
  const { name, row, done, elapsedSec, perSec, shares } = result;
  const conns = Math.min(result.conns, result.clients);
  const clients = hasSizedClients(result) ? ` with ${counted(result.clients, "client")}` : "";
  const connections = conns > 0 ? ` on ${counted(conns, "connection")}` : "";
  const isDistanceInName = result.varied?.settings.includes("--rtt");
  const title = formatRowTitle(row + clients + connections, isDistanceInName ? [] : [result]);
  const lines = [...wrap(`${name}: ${title}`), ...failureLines(result)];
  if (elapsedSec === 0) return lines;

  if (classifyFailure(result)) {
    for (const line of timeAxis(result)) lines.push(line);
  }

  const finalWait = hasFinalWait(result) ? ", which includes the final wait" : "";
  const figures = [
    `${integerText(perSec)} ${rateUnit(result)} (${done} in ${digits(elapsedSec)} s${finalWait})`,
    latencyLine(result),
    costLine(result),
    memoryLine(result),
    writtenLine(result),
    counterLine(result),
    shares ? `server CPU profile: ${sharesText(shares)}` : "",
    ...warmUpLines(result),
  ];
  for (const line of indented(figures)) lines.push(line);

  const { head, rows } = operationsTable([result]);
  if (rows.length > 0) lines.push("", ...columns([head, ...rows]), "");

  const warnings = otherWarnings(result).map((text) => `do not trust: ${text}`);
  return [...lines, ...indented(warnings), ...indented(explanationLines(result))];
}

function latencyLine({ verb, done, latencyMs }: BenchResult): string {
  if (done === 0) return "";

  const { p50, p90, p99, p999, max } = latencyMs;
  const subject = verb === "apply" ? "latency per entry" : "latency";
  return `${subject} in ms: p50 ${digits(p50)}, p90 ${digits(p90)}, p99 ${digits(p99)}, p99.9 ${digits(p999)}, max ${digits(max)}`;
}

function warmUpLines({ warmUp, round, verb }: BenchResult): readonly string[] {
  if (warmUp === undefined || round > 0) return [];

  const first = warmUp.intervals.slice(0, firstIntervals);
  const rates = first.map(({ perSec }) => integerText(perSec)).join(", ");
  const cpu = first.flatMap(({ cpuUs }) => (cpuUs ? digits(cpuUs) : [])).join(", ");
  const cost = cpu && `; ${cpu} µs each`;
  const unit = unitsOf([{ verb }]).plural;
  return [`warm-up: ${warmUpText(warmUp)}`, `its first seconds: ${rates} ${unit}/s${cost}`];
}

function costLine({ server, load, verb }: BenchResult): string {
  const servers = server
    ? `${digits(server.cpuUs)} µs (${digits(server.systemUs)} system)`
    : "unknown";
  if (verb === "apply" || verb === "pipeline") {
    return `CPU per operation: ${servers}, including the load`;
  }
  return `CPU per operation: servers ${servers}, load ${digits(load.cpuUs)} µs`;
}

function memoryLine({ server }: BenchResult): string {
  if (server === undefined) return "";

  const { rssMiB, anonMiB } = server;
  if (anonMiB === undefined) {
    return `memory: ${integerText(rssMiB)} MiB resident, including the mapped store`;
  }
  return `memory: ${integerText(anonMiB)} MiB anonymous, and ${integerText(Math.max(0, rssMiB - anonMiB))} MiB of mapped files (store, program)`;
}

const writtenLine = ({ server }: BenchResult): string =>
  server?.writtenBytes
    ? `written to the disk per operation, by all processes: ${sizeText(server.writtenBytes)}`
    : "";

function counterLine({ server }: BenchResult): string {
  const counters = {
    "operations per fsync": server?.opsPerSync,
    [server?.opsPerSync ? "per log entry" : "operations per log entry"]: server?.opsPerEntry,
    "watch events": server?.events,
    "ms of GC pauses": server?.gcMs,
    "ms p99 event loop delay": server?.loopDelayP99Ms,
  };
  return Object.entries(counters)
    .flatMap(([unit, value]) => (value === undefined ? [] : `${digits(value)} ${unit}`))
    .join(", ");
}

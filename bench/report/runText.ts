// The lines that the terminal shows after each run.
import type { BenchResult } from "../result.ts";
import { cpuText, operationsTable } from "./summaryTables.ts";
import { columns, digits, integerText, wrap } from "./table.ts";

const indented = (lines: readonly string[]): readonly string[] =>
  lines.flatMap((text) => wrap(text, 98)).map((line) => `  ${line}`);

const errorLines = ({ errors }: BenchResult): readonly string[] =>
  Object.entries(errors).map(([reason, count]) => `failed ${count} times: ${reason}`);

/** One line, for commands that end with a summary. */
export function briefLines(result: BenchResult): readonly string[] {
  const { name, row, step, section, perSec, latencyMs, server } = result;
  const figures =
    section === "cost"
      ? `CPU ${cpuText(result)}, ${integerText(server?.rssMiB)} MiB`
      : `${integerText(perSec)} per second, p99 ${digits(latencyMs.p99)} ms`;
  return [
    ...wrap(`${name}: ${row}: ${figures}${step ? ` (${step.outcome})` : ""}`),
    ...indented(errorLines(result)),
  ];
}

export function detailLines(result: BenchResult): readonly string[] {
  const { name, row, conns, done, elapsedSec, perSec, latencyMs, shares, warnings } = result;
  const { p50, p90, p99, p999, max } = latencyMs;
  const { head, rows } = operationsTable(result);
  const profile = Object.entries(shares ?? {}).map(([part, percent]) => `${part} ${percent}%`);
  return [
    ...wrap(`${name}: ${row}${conns > 0 ? ` on ${conns} connections` : ""}`),
    ...indented([
      `${integerText(perSec)} per second (${done} in ${digits(elapsedSec)} s)`,
      `latency in ms: p50 ${digits(p50)}, p90 ${digits(p90)}, p99 ${digits(p99)}, p99.9 ${digits(p999)}, max ${digits(max)}`,
      costLine(result),
      counterLine(result),
      shares ? `server CPU profile: ${profile.join(", ")}` : "",
    ]),
    ...(rows.length > 0 ? ["", ...columns([head, ...rows]), ""] : []),
    ...indented([...errorLines(result), ...warnings.map((text) => `do not trust: ${text}`)]),
  ];
}

function costLine({ server, load }: BenchResult): string {
  const servers = server
    ? `${digits(server.cpuUs)} µs (${digits(server.systemUs)} system)`
    : "unknown";
  const rss = server ? `; RSS ${integerText(server.rssMiB)} MiB` : "";
  return `CPU per operation: servers ${servers}, load ${digits(load.cpuUs)} µs${rss}`;
}

function counterLine({ server }: BenchResult): string {
  const counters = {
    "operations per fsync": server?.opsPerSync,
    "per log entry": server?.opsPerEntry,
    "ms of GC": server?.gcMs,
    "ms p99 event loop delay": server?.loopDelayP99Ms,
  };
  return Object.entries(counters)
    .flatMap(([unit, value]) => (value === undefined ? [] : `${digits(value)} ${unit}`))
    .join(", ");
}

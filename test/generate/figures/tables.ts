// The tables of the published figures, computed from the committed results.
import { existsSync } from "node:fs";
import { readRecords, readResults } from "../../../bench/compare.ts";
import { faults } from "../../../bench/failover/faults.ts";
import { formatTrialTimes, isTrial } from "../../../bench/failover/report.ts";
import { computeRatio, figures } from "../../../bench/pairs.ts";
import { computeSpread } from "../../../bench/ratio.ts";
import type { BenchResult } from "../../../bench/result.ts";
import { groupsOf, table } from "../markdown.ts";
import { gatewayFaults, isEtcd, type MeasurementName, resultPath } from "./measurements.ts";

type Runs = readonly BenchResult[];
type Figure = (run: BenchResult) => number | undefined;

/** Each function makes the cell of its column from the runs of one row. */
type Columns = Readonly<Record<string, (runs: Runs) => string>>;

const isQuorlet = (run: { readonly name: string }): boolean => !isEtcd(run);

const read = (name: MeasurementName): Runs => readResults(resultPath(name));

const hasResults = (name: MeasurementName): boolean => existsSync(resultPath(name));
const notMeasured = "not measured";

function formatNumber(value: number): string {
  return value.toLocaleString("en-US", { maximumSignificantDigits: 3 });
}

function measureSpread(runs: Runs, figure: Figure): ReturnType<typeof computeSpread> {
  return computeSpread(runs.flatMap((run) => figure(run) ?? []));
}

function formatMedian(runs: Runs, figure: Figure): string {
  const spread = measureSpread(runs, figure);
  return spread === undefined ? "" : formatNumber(spread.median);
}

function formatRange(runs: Runs, figure: Figure): string {
  const spread = measureSpread(runs, figure);
  if (spread === undefined) return "";
  return `${formatNumber(spread.median)} (${formatNumber(spread.min)} to ${formatNumber(spread.max)})`;
}

/** Returns Quorlet's median, followed by etcd's. */
function formatBoth(runs: Runs, figure: Figure): string {
  const own = formatMedian(runs.filter(isQuorlet), figure);
  const etcd = formatMedian(runs.filter(isEtcd), figure);
  return own === "" ? "" : `${own} / ${etcd}`;
}

function formatRatio(runs: Runs, figure: Figure): string {
  const ratio = computeRatio(runs.filter(isQuorlet), runs.filter(isEtcd), figure);
  if (ratio?.interval === undefined) return "";

  const [low, high] = ratio.interval;
  return `${ratio.estimate.toFixed(2)} (${low.toFixed(2)} to ${high.toFixed(2)})`;
}

function tabulate(heading: string, runs: Runs, columns: Columns): string {
  const rows = groupsOf(runs, ({ row }) => row).map(([row, rowRuns]) => {
    const cells = Object.values(columns).map((formatCell) => formatCell(rowRuns));
    return [row, ...cells];
  });
  return table([heading, ...Object.keys(columns)], rows);
}

const withRow = (runs: Runs, nameRow: (run: BenchResult) => string): Runs =>
  runs.map((run) => ({ ...run, row: nameRow(run) }));

/** Selects a figure of a specialized command. */
function named(name: string): Figure {
  return (run) => run.figures?.[name];
}

const rateColumns: Columns = {
  QPS: (runs) => formatBoth(runs, figures.perSec),
  "Ratio of QPS": (runs) => formatRatio(runs, figures.perSec),
  "p50, ms": (runs) => formatBoth(runs, figures.p50),
  "p99, ms": (runs) => formatBoth(runs, figures.p99),
  "Ratio of p99": (runs) => formatRatio(runs, figures.p99),
};

const latencyColumns: Columns = {
  "p50, ms": (runs) => formatBoth(runs, figures.p50),
  "Ratio of p50": (runs) => formatRatio(runs, figures.p50),
  "p99, ms": (runs) => formatBoth(runs, figures.p99),
  "Ratio of p99": (runs) => formatRatio(runs, figures.p99),
};

const sendsRequests = ({ verb }: BenchResult): boolean => verb !== "start" && verb !== "idle";

function layersTable(): string {
  const layers = withRow(read("layers"), ({ name }) => name);
  return tabulate("100 clients, puts of 256 bytes", layers, {
    "QPS (range)": (runs) => formatRange(runs, figures.perSec),
    "p50, ms": (runs) => formatMedian(runs, figures.p50),
    "p99, ms": (runs) => formatMedian(runs, figures.p99),
    "CPU per put, µs": (runs) => formatMedian(runs, figures.cpuUs),
  });
}

function throughputTable(): string {
  const loads = read("headline").filter(({ section }) => section === undefined);
  return tabulate("Load × clients", loads, rateColumns);
}

function olderEtcdTable(): string {
  const loads = read("headline-etcd-3.5").filter(({ row }) => row.endsWith("× 100"));
  return tabulate("Load × clients", loads, {
    ...rateColumns,
    "Memory, MiB": (runs) => formatBoth(runs, ({ server }) => server?.anonMiB),
  });
}

function lowRatesTable(): string {
  const loads = read("headline").filter((run) => run.section === "cost" && sendsRequests(run));
  return tabulate("Load", loads, latencyColumns);
}

function costTable(): string {
  return tabulate("Load", read("headline").filter(sendsRequests), {
    "CPU per operation, µs": (runs) => formatBoth(runs, figures.cpuUs),
    "Ratio of CPU": (runs) => formatRatio(runs, figures.cpuUs),
    "Written bytes per operation": (runs) => formatBoth(runs, figures.writtenBytes),
    "Ratio of bytes": (runs) => formatRatio(runs, figures.writtenBytes),
    "Memory, MiB": (runs) => formatBoth(runs, ({ server }) => server?.anonMiB),
  });
}

function idleTable(): string {
  const cpuSeconds: Figure = ({ server }) => server && server.cpuUs / 1e6;
  const states = read("headline").filter((run) => !sendsRequests(run));
  return tabulate("State", states, {
    "Duration, s": (runs) => formatBoth(runs, ({ elapsedSec }) => elapsedSec),
    "CPU time, s": (runs) => formatBoth(runs, cpuSeconds),
    "Memory, MiB": (runs) => formatBoth(runs, ({ server }) => server?.anonMiB),
    "Ratio of memory": (runs) => formatRatio(runs, ({ server }) => server?.anonMiB),
  });
}

function longLoadTable(): string {
  const peak: Figure = ({ peakMemoryMiB }) => peakMemoryMiB;
  return tabulate("Load", read("long-load"), {
    Puts: (runs) => formatBoth(runs, ({ done }) => done),
    "Peak memory of one member, MiB": (runs) => formatBoth(runs, peak),
    "Ratio of memory": (runs) => formatRatio(runs, peak),
  });
}

/** Returns a table with each column twice: for a new cluster, and for a warm one. */
function tabulateGoClient(columns: Columns): string {
  const formatCells = (runs: Runs): readonly string[] =>
    Object.values(columns).map((formatCell) => (runs.length > 0 ? formatCell(runs) : notMeasured));

  const rows: string[][] = [];
  const warm = read("go-client-warm");
  for (const [clients, newRuns] of groupsOf(read("go-client"), (run) => `${run.clients}`)) {
    const warmRuns = warm.filter((run) => `${run.clients}` === clients);
    rows.push([clients, ...formatCells(newRuns), ...formatCells(warmRuns)]);
  }

  const headings = ["New", "Warm"].flatMap((state) =>
    Object.keys(columns).map((name) => `${state} cluster: ${name}`),
  );
  return table(["Writers", ...headings], rows);
}

function goClientRateTable(): string {
  return tabulateGoClient({
    QPS: (runs) => formatBoth(runs, figures.perSec),
    ratio: (runs) => formatRatio(runs, figures.perSec),
  });
}

function goClientLatencyTable(): string {
  return tabulateGoClient({
    "p50, ms": (runs) => formatBoth(runs, figures.p50),
    "p99, ms": (runs) => formatBoth(runs, figures.p99),
    "ratio of p99": (runs) => formatRatio(runs, figures.p99),
  });
}

function hardwareTable(): string {
  const slowDisk = withRow(read("slow-disk"), () => "10 ms more per sync");
  const smallCpu = withRow(read("small-cpu"), () => "a quarter of a core per member");
  return tabulate("Condition", [...slowDisk, ...smallCpu], latencyColumns);
}

const directFaults = ["leader-killed", "leader-unreachable"] as const;

function tabulateOutages(faultNames: readonly string[]): string {
  const trials = (["failover", "one-address"] as const)
    .filter(hasResults)
    .flatMap((name) => readRecords(resultPath(name), isTrial));

  const rows = faultNames.map((name) => {
    const ofFault = trials.filter(({ fault }) => fault === name);
    const outages = [ofFault.filter(isQuorlet), ofFault.filter(isEtcd)].map((ofServer) =>
      ofServer.length > 0 ? formatTrialTimes(ofServer, "outageMs") : notMeasured,
    );
    return [faults.get(name)?.description ?? name, ...outages];
  });
  return table(
    ["Fault", "Quorlet's outage, median / worst", "etcd's outage, median / worst"],
    rows,
  );
}

function maintenanceTable(): string {
  return tabulate("Step", read("maintenance"), {
    "Duration, s": (runs) => formatBoth(runs, named("duration, s")),
    "Ratio of duration": (runs) => formatRatio(runs, named("duration, s")),
    "Other client's p99, ms": (runs) => formatBoth(runs, named("p99 of puts, ms")),
    "Ratio of p99": (runs) => formatRatio(runs, named("p99 of puts, ms")),
  });
}

function tunnelTable(): string {
  const routes = withRow(read("tunnel"), ({ row }) => row.replace(/, \d+ idle connections$/, ""));
  return tabulate("Route", routes, {
    "QPS (range)": (runs) => formatRange(runs, named("requests per second")),
    "Share of the direct rate, %": (runs) =>
      formatRange(runs, named("share of the direct rate, %")),
    "Gateway's resident memory with 1,000 idle connections, MiB": (runs) =>
      formatMedian(runs, named("gateway's resident memory, MiB")),
  });
}

/** The tables by the name with which a page requests them. */
export const figureTables: Readonly<Record<string, () => string>> = {
  layers: layersTable,
  throughput: throughputTable,
  "older-etcd": olderEtcdTable,
  "low-rates": lowRatesTable,
  cost: costTable,
  idle: idleTable,
  "long-load": longLoadTable,
  "go-client-rate": goClientRateTable,
  "go-client-latency": goClientLatencyTable,
  hardware: hardwareTable,
  failover: () => tabulateOutages([...directFaults, ...gatewayFaults]),
  maintenance: maintenanceTable,
  tunnel: tunnelTable,
};

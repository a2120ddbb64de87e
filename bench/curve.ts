import { classifyFailure, computeFailedShare } from "./failures.ts";
import { clusterSettings, type Setting, settings, variantText } from "./lists.ts";
import type { BenchOptions, Variant } from "./options.ts";
import { computeMedians, type RowMedians } from "./pairs.ts";
import { type BenchResult, chooseMemoryFigure, hasSizedClients } from "./result.ts";
import { findPeerPairs, groupBy, groupByRow, groupBySide, type Side, serverOf } from "./sides.ts";
import { isExistingCluster } from "./targets/setup.ts";

/** The rounds of one cluster under one load. */
export interface Point extends RowMedians {
  readonly row: string;
  readonly runs: Side;
  /** Whether a run failed or has a warning. */
  readonly isDoubtful: boolean;
  /** Whether requests failed. Those that overload kept from being sent do not count. */
  readonly hasFailed: boolean;
  readonly isPeer: boolean;
  readonly values: Variant;
}

export interface Curve {
  /** The name of the row, without the settings that vary. */
  readonly load: string;
  readonly axis: Setting;
  /** The settings that vary, beginning with the axis. */
  readonly varied: readonly Setting[];
  readonly lines: readonly Line[];
}

export interface Line {
  readonly server: string;
  /** The other settings, which tell the lines of one server apart. */
  readonly detail: string;
  /** The points are sorted along the axis. */
  readonly points: readonly Point[];
}

/** The parts of a row's name that give a setting. */
const rowParts: Partial<Record<Setting, RegExp>> = {
  clients: / × \d+/,
  rate: / \d+\/s/,
  valSize: /,? \d+ B\b/,
  members: / \d+ members/,
};

export function collectPoints(results: Side): readonly Point[] {
  const memory = chooseMemoryFigure(results);
  const peers = new Set(findPeerPairs(results).flatMap(([, peer]) => peer));

  return groupByRow(results)
    .flatMap(groupBySide)
    .map((runs) => ({
      ...computeMedians(runs, memory),
      row: runs[0]?.row ?? "",
      runs,
      isDoubtful: runs.some(
        (run) => run.warnings.length > 0 || run.isPartial || classifyFailure(run),
      ),
      hasFailed: runs.some((run) => computeFailedShare(run) > 0),
      isPeer: runs.some((run) => peers.has(run)),
      values: runs[0] ? readSettings(runs[0]) : {},
    }));
}

/** Ignores the defaults for a new cluster, which are recorded even if an existing one was used. */
function readSettings(run: BenchResult): Variant {
  const { setup } = run;
  const options = { ...run.options, valSize: findValueSize(run) };
  const { endpoints = [] }: Partial<BenchOptions> = run.options;
  const isExisting = setup ? isExistingCluster(setup) : endpoints.length > 0;
  const known = settings.filter((name) => !isExisting || !clusterSettings.includes(name));

  const recorded = known.map((name) => [name, Reflect.get(options, name)]);
  const values = Object.fromEntries(recorded.filter(([, value]) => value !== undefined));
  return isExisting ? values : { rtt: 0, ...values };
}

/** Returns undefined unless all values of the load have one size. */
function findValueSize({ verb, options }: BenchResult): number | undefined {
  const { workload, givenRange, valSize }: Partial<BenchOptions> = options;
  if (givenRange || verb === "lease-keepalive") return undefined;
  if (workload === undefined) return valSize;

  const sizes = new Set(workload.keys.flatMap(({ valueSize }) => valueSize));
  return sizes.size === 1 ? [...sizes][0] : undefined;
}

export const formatPointSettings = ({ values }: Point, names: readonly Setting[]): string =>
  variantText(Object.fromEntries(names.map((name) => [name, values[name]])));

/** Returns undefined unless there is one load, and a numeric setting varies for some server. */
export function buildCurve(results: Side): Curve | undefined {
  if (results.some(({ section }) => section !== undefined)) return undefined;

  const points = collectPoints(results);
  const servers = groupBy(points, ({ runs }) => serverOf(runs));
  const chosen = settings.filter((name) => name !== "clients" || !results.some(hasSizedClients));
  const varied = chosen.filter((name) =>
    servers.some(
      (serverPoints) => new Set(serverPoints.flatMap(({ values }) => values[name] ?? [])).size > 1,
    ),
  );

  const [axis] = varied;
  const formatLoad = ({ row }: Point): string =>
    varied.reduce((text, name) => text.replace(rowParts[name] ?? "", ""), row);
  const [load, ...otherLoads] = new Set(points.map(formatLoad));
  if (!axis || axis === "transport" || load === undefined || otherLoads.length > 0) {
    return undefined;
  }

  const formatDetail = (point: Point): string => {
    const named = point.runs[0]?.varied?.text.split(", ") ?? [];
    const parts = new Set([...varied.map((name) => formatPointSettings(point, [name])), ...named]);
    parts.delete(formatPointSettings(point, [axis]));
    if (varied.includes("rtt")) parts.delete("default settings");
    return [...parts].join(", ");
  };
  const buildLine = (linePoints: readonly Point[]): Line => ({
    server: serverOf(linePoints[0]?.runs ?? []) ?? "",
    detail: linePoints.slice(0, 1).map(formatDetail).join(),
    points: linePoints.toSorted((a, b) => positionOnAxis(a, axis) - positionOnAxis(b, axis)),
  });
  const lines = servers.flatMap((all) => groupBy(all, formatDetail)).map(buildLine);
  return { load, axis, varied, lines };
}

/** A rate of 0 has no limit, so it is the highest. */
export const positionOnAxis = ({ values }: Point, axis: Setting): number =>
  axis === "rate" ? values.rate || Number.MAX_VALUE : Number(values[axis] ?? 0);

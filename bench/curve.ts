// Arranges results as points, and as curves if they differ in a setting that takes a list.
import { maxOf } from "../src/base/collections/extremes.ts";
import { verdictOf } from "./failures.ts";
import { listFlags, type Setting, settings, variantText } from "./lists.ts";
import type { Variant } from "./options.ts";
import { mediansOf, type RowMedians } from "./pairs.ts";
import { type BenchResult, memoryFigureOf } from "./result.ts";
import { groupsOf, peerPairsOf, rowsOf, type Side, serverOf, sidesOf } from "./sides.ts";

/** The rounds of one cluster under one load. */
export interface Point extends RowMedians {
  readonly row: string;
  readonly runs: Side;
  /** Whether a run failed or has a warning. */
  readonly isDoubtful: boolean;
  readonly isPeer: boolean;
  readonly values: Variant;
}

export interface Curve {
  /** Without the settings that vary. */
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
  /** In the order of the axis. */
  readonly points: readonly Point[];
}

/** A rate of at least this share of a line's highest counts as saturation. */
const saturatedShare = 0.9;

/** The parts of a row's name that give a setting. */
const rowParts: Partial<Record<Setting, RegExp>> = {
  clients: / × \d+/,
  rate: / \d+\/s/,
  valSize: /,? \d+ B\b/,
  members: / \d+ members/,
};

export function pointsOf(results: Side): readonly Point[] {
  const memory = memoryFigureOf(results);
  const peers = new Set(peerPairsOf(results).flatMap(([, peer]) => peer));
  return rowsOf(results)
    .flatMap(sidesOf)
    .map((runs) => ({
      ...mediansOf(runs, memory),
      row: runs[0]?.row ?? "",
      runs,
      isDoubtful: runs.some((run) => run.warnings.length > 0 || run.isPartial || verdictOf(run)),
      isPeer: runs.some((run) => peers.has(run)),
      values: valuesOf(runs[0]?.options ?? {}),
    }));
}

function valuesOf(options: BenchResult["options"]): Variant {
  const recorded = settings.map((name) => [name, Reflect.get(options, name)]);
  return { rtt: 0, ...Object.fromEntries(recorded.filter(([, value]) => value !== undefined)) };
}

export const textOf = ({ values }: Point, names: readonly Setting[]): string =>
  variantText(Object.fromEntries(names.map((name) => [name, values[name]])));

/** Undefined unless the results have one load, and a server with several values of a numeric setting. */
export function curveOf(results: Side): Curve | undefined {
  if (results.some(({ section }) => section !== undefined)) return undefined;
  const points = pointsOf(results);
  const servers = groupsOf(points, ({ runs }) => serverOf(runs));
  const varied = settings.filter((name) =>
    servers.some(
      (ofServer) => new Set(ofServer.flatMap(({ values }) => values[name] ?? [])).size > 1,
    ),
  );
  const [axis] = varied;
  const loadOf = ({ row }: Point): string =>
    varied.reduce((text, name) => text.replace(rowParts[name] ?? "", ""), row);
  const [load, ...otherLoads] = new Set(points.map(loadOf));
  if (!axis || axis === "transport" || load === undefined || otherLoads.length > 0)
    return undefined;
  const detailOf = (point: Point): string => {
    const named = point.runs[0]?.varied?.text.split(", ") ?? [];
    const parts = new Set([...varied.map((name) => textOf(point, [name])), ...named]);
    parts.delete(textOf(point, [axis]));
    if (varied.includes("rtt")) parts.delete("default settings");
    return [...parts].join(", ");
  };
  const lineOf = (ofLine: readonly Point[]): Line => ({
    server: serverOf(ofLine[0]?.runs ?? []) ?? "",
    detail: ofLine.slice(0, 1).map(detailOf).join(),
    points: ofLine.toSorted((a, b) => positionOf(a, axis) - positionOf(b, axis)),
  });
  const lines = servers.flatMap((all) => groupsOf(all, detailOf)).map(lineOf);
  return { load, axis, varied, lines };
}

/** A rate of 0 has no limit, so it is the highest. */
export const positionOf = ({ values }: Point, axis: Setting): number =>
  axis === "rate" ? values.rate || Number.MAX_VALUE : Number(values[axis] ?? 0);

/** Where each line is saturated. Empty unless the axis is an amount of load. */
export function saturationText({ axis, lines }: Curve): string {
  if (!["rate", "clients", "batch"].includes(axis)) return "";
  const own = lines.filter(({ points }) => !points[0]?.isPeer && points.length > 1);
  const kneeOf = ({ points }: Line): string => {
    const highest = maxOf(points.map(({ perSec = 0 }) => perSec));
    const highestLoad = maxOf(points.map((point) => positionOf(point, axis)));
    const knee = points.find((point) => {
      const share = (point.perSec ?? 0) / highest;
      // Between two similar loads, a small gain can be all that was offered.
      return share >= saturatedShare && share ** 2 > positionOf(point, axis) / highestLoad;
    });
    return knee ? textOf(knee, [axis]) : "";
  };
  const groups = groupsOf(own, kneeOf);
  const scopeOf = (group: readonly Line[]): string =>
    groups.length > 1 ? ` (${group.map(({ detail, server }) => detail || server).join("; ")})` : "";
  const knees = groups.flatMap((group) => {
    const knee = group.slice(0, 1).map(kneeOf).join();
    return knee ? knee + scopeOf(group) : [];
  });
  const rising = groups.find(([line]) => line && kneeOf(line) === "");
  const sentences = [
    knees.length > 0 && `Beyond ${knees.join(" and ")}, more load only added latency.`,
    rising && `The rate still rose at the highest ${listFlags[axis].title}${scopeOf(rising)}.`,
  ];
  return sentences.filter(Boolean).join(" ");
}

// Derives from the results of a command what its answer must compare.
import {
  buildCurve,
  type Curve,
  collectPoints,
  formatPointSettings,
  type Point,
} from "../curve.ts";
import { computeRatio, figures } from "../pairs.ts";
import type { Ratio } from "../ratio.ts";
import { offeredRate } from "../result.ts";
import { findPeerPairs, groupBy, type Pair, type Side, serverOf } from "../sides.ts";
import type { Limits } from "../thresholds.ts";

export interface Question {
  /** The results outside any section. */
  readonly loads: Side;
  readonly entries: readonly Entry[];
  /** Each cluster with its peer. */
  readonly pairs: readonly Pair[];
  readonly curve: Curve | undefined;
  /** The figure that the ratios compare. */
  readonly figure: "perSec" | "p99" | "cpu";
}

export interface Entry {
  readonly point: Point;
  readonly label: string;
  /** Its figure divided by that of the first point of its line or load. */
  readonly ratio: Ratio | undefined;
  readonly isFirst: boolean;
}

export function buildQuestion(results: Side, { lossMax }: Limits): Question {
  const loads = results.filter(({ section }) => section === undefined);
  const layers = results.filter(({ section }) => section === "layers");
  const curve = buildCurve(results);
  const pairs = findPeerPairs(loads);

  const hasFixedRates = loads.length > 0 && loads.every((run) => offeredRate(run) > 0);
  const speed = hasFixedRates ? "p99" : "perSec";
  const entries = buildEntries([...loads, ...layers], curve, speed);
  return { loads, entries, pairs, curve, figure: lossMax && pairs.length > 0 ? "cpu" : speed };
}

function buildEntries(
  results: Side,
  curve: Curve | undefined,
  figure: "perSec" | "p99",
): readonly Entry[] {
  const lines =
    curve?.lines.map(({ points }) => points) ?? groupBy(collectPoints(results), ({ row }) => row);
  const own = lines.flat().filter(({ isPeer }) => !isPeer);
  const hasServers = groupBy(own, ({ runs }) => serverOf(runs)).length > 1;
  const hasRows = groupBy(own, ({ row }) => row).length > 1;

  return lines.flatMap((points, at) =>
    points.map((point) => {
      const { runs, name, row } = point;
      const parts = hasServers ? [serverOf(runs)] : [];
      if (curve) {
        parts.push(formatPointSettings(point, [curve.axis]), curve.lines[at]?.detail);
      } else {
        parts.push(runs[0]?.varied?.text);
        if (hasRows) parts.push(row);
      }
      const label = parts.filter(Boolean).join(", ") || name;

      const [first = point] = points;
      const isFirst = point === first;
      const hasRatio = !isFirst && !runs[0]?.section && !point.hasFailed && !first.hasFailed;
      const ratio = hasRatio ? computeRatio(runs, first.runs, figures[figure]) : undefined;
      return { point, label, ratio, isFirst };
    }),
  );
}

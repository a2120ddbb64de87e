// Derives from the results of a command what its answer must compare.
import {
  buildCurve,
  type Curve,
  collectPoints,
  formatPointSettings,
  type Point,
} from "../curve.ts";
import { offeredRate } from "../result.ts";
import { findPeerPairs, groupBy, type Pair, type Side, serverOf } from "../sides.ts";
import type { Limits } from "../thresholds.ts";

export interface Question {
  /** The results outside any section. */
  readonly loads: Side;
  readonly entries: readonly Entry[];
  /** The entries that can be compared with each other: all of a curve, or else those of one row. */
  readonly groups: readonly (readonly Entry[])[];
  /** Each cluster with its peer. */
  readonly pairs: readonly Pair[];
  readonly curve: Curve | undefined;
  /** The figure that the ratios compare. */
  readonly figure: "perSec" | "p99" | "cpu";
}

export interface Entry {
  readonly point: Point;
  readonly label: string;
  /** Unlike the label, it also tells a point from its peer. */
  readonly name: string;
}

export function buildQuestion(results: Side, { lossMax }: Limits): Question {
  const loads = results.filter(({ section }) => section === undefined);
  const layers = results.filter(({ section }) => section === "layers");
  const curve = buildCurve(results);
  const pairs = findPeerPairs(loads);

  const hasFixedRates = loads.length > 0 && loads.every((run) => offeredRate(run) > 0);
  const speed = hasFixedRates ? "p99" : "perSec";
  const entries = buildEntries([...loads, ...layers], curve);
  const groups = curve ? [entries] : groupBy(entries, ({ point }) => point.row);
  return {
    loads,
    entries,
    groups,
    pairs,
    curve,
    figure: lossMax !== undefined && pairs.length > 0 ? "cpu" : speed,
  };
}

function buildEntries(results: Side, curve: Curve | undefined): readonly Entry[] {
  const lines =
    curve?.lines.map(({ points }) => points) ?? groupBy(collectPoints(results), ({ row }) => row);
  const own = lines.flat().filter(({ isPeer }) => !isPeer);
  const hasServers = groupBy(own, ({ runs }) => serverOf(runs)).length > 1;
  const hasPeers = own.length < lines.flat().length;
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
      const lacksServer = hasPeers && !hasServers && label !== name;
      return { point, label, name: lacksServer ? `${serverOf(runs)}, ${label}` : label };
    }),
  );
}

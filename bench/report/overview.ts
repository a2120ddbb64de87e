// The medians of any number of sides, such as the layers of a put or the values of a list.
import { collectPoints, type Point } from "../curve.ts";
import { computeSpread } from "../ratio.ts";
import { chooseMemoryFigure, formatRowTitle, unitsOf } from "../result.ts";
import { findOnlyPair, findPairs, groupBy, type Side } from "../sides.ts";
import { counted } from "../targets/setup.ts";
import { digits, integerText, percentText, type Table } from "./table.ts";

/** Whether the results are more than the runs of one cluster, or of one cluster and its peer. */
export const needsOverview = (results: Side): boolean =>
  results.some(({ varied, section }) => varied || section === "layers") ||
  (findPairs(results).length > 0 && findOnlyPair(results) === undefined);

export function formatDoubt({ hasFailed, isDoubtful }: Point): string {
  if (hasFailed) return " FAILED";
  return isDoubtful ? " !" : "";
}

export function spreadText({ runs }: Point): string {
  const { min = 0, median = 0, max = 0 } = computeSpread(runs.map(({ perSec }) => perSec)) ?? {};
  return runs.length > 1 && median > 0 ? percentText((max - min) / median) : "-";
}

/** Builds one table for each row. */
export function overviewTables(results: Side): readonly Table[] {
  const memory = chooseMemoryFigure(results) === "anonMiB" ? "anon. MiB" : "RSS MiB";
  return groupBy(collectPoints(results), ({ row }) => row).map((sides) => {
    const isLayers = sides[0]?.runs[0]?.section === "layers";
    const { min: runsMin, max: runsMax = 0 } =
      computeSpread(sides.map(({ runs }) => runs.length)) ?? {};

    const notes: string[] = [];
    if (runsMax > 1) {
      const upTo = runsMin === runsMax ? "" : "up to ";
      notes.push(`Medians of ${upTo}${counted(runsMax, "run")}.`);
      notes.push("The spread is the range of their rates, divided by the median.");
    } else {
      notes.push("One run each, so the noise is unknown.");
    }
    notes.push("CPU time is that of all members.");
    if (isLayers) {
      notes.push(
        "The first two layers have one member, and their latency is that of an entry with the puts of all clients.",
      );
    }
    if (sides.some((side) => side.isDoubtful && !side.hasFailed)) notes.push("! marks a warning.");

    const units = unitsOf(sides.flatMap(({ runs }) => runs));
    const head = ["", units.rate, "spread", "p50 ms", "p99 ms", units.cpu];
    if (!isLayers) head.push(memory);

    const rows = sides.map((side) => {
      const cells = [
        side.name + formatDoubt(side),
        integerText(side.perSec),
        spreadText(side),
        ...[side.p50, side.p99, side.cpuUs].map(digits),
      ];
      if (!isLayers) cells.push(integerText(side.memoryMiB));
      return cells;
    });

    const allRuns = sides.flatMap(({ runs }) => runs);
    return {
      title: `${isLayers ? "Layers of " : ""}${formatRowTitle(sides[0]?.row ?? "", allRuns)}`,
      head,
      rows,
      note: notes.join(" "),
    };
  });
}

// The medians of any number of sides, for the layers of a put and for clusters with different settings.
import { verdictOf } from "../failures.ts";
import { mediansOf, type RowMedians, spreadOf } from "../pairs.ts";
import { memoryFigureOf } from "../result.ts";
import { onlyPairOf, pairsOf, rowsOf, type Side, sidesOf } from "../sides.ts";
import { counted } from "../targets/setup.ts";
import { digits, integerText, percentText, type Table } from "./table.ts";

export interface Overview {
  readonly title: string;
  readonly sides: readonly SideOverview[];
}

export interface SideOverview extends RowMedians {
  readonly runs: Side;
  /** Whether a run failed or has a warning. */
  readonly isDoubtful: boolean;
}

/** Whether the results are more than the runs of one cluster, or of one cluster and its peer. */
export const needsOverview = (results: Side): boolean =>
  results.some(({ varied, section }) => varied || section === "layers") ||
  (pairsOf(results).length > 0 && onlyPairOf(results) === undefined);

/** One for each row. */
export function overviewsOf(results: Side): readonly Overview[] {
  const memory = memoryFigureOf(results);
  return rowsOf(results).map((ofRow) => ({
    title: `${ofRow[0]?.section === "layers" ? "Layers of " : ""}${ofRow[0]?.row}`,
    sides: sidesOf(ofRow).map((runs) => ({
      ...mediansOf(runs, memory),
      runs,
      isDoubtful: runs.some((run) => run.warnings.length > 0 || run.isPartial || verdictOf(run)),
    })),
  }));
}

export function overviewTables(results: Side): readonly Table[] {
  const memory = memoryFigureOf(results) === "anonMiB" ? "anon. MiB" : "RSS MiB";
  return overviewsOf(results).map(({ title, sides }) => {
    const isLayers = sides[0]?.runs[0]?.section === "layers";
    const runs = spreadOf(sides.map(({ runs }) => runs.length));
    const hasRounds = (runs?.max ?? 0) > 1;
    const notes = [
      hasRounds
        ? `Medians of ${runs?.min === runs?.max ? "" : "up to "}${counted(runs?.max ?? 0, "run")}. The spread is the range of their rates, divided by the median.`
        : "One run each, so the noise is unknown.",
      "CPU time is that of all members.",
      isLayers &&
        "The first two layers have one member, and their latency is that of an entry with the puts of all clients.",
      sides.some(({ isDoubtful }) => isDoubtful) && "! marks a failure or a warning.",
    ];
    return {
      title,
      head: ["", "ops/s", "spread", "p50 ms", "p99 ms", "CPU µs/op", ...(isLayers ? [] : [memory])],
      rows: sides.map((side) => {
        const {
          min = 0,
          median = 0,
          max = 0,
        } = spreadOf(side.runs.map(({ perSec }) => perSec)) ?? {};
        return [
          `${side.name}${side.isDoubtful ? " !" : ""}`,
          integerText(side.perSec),
          side.runs.length > 1 && median > 0 ? percentText((max - min) / median) : "-",
          ...[side.p50, side.p99, side.cpuUs].map(digits),
          ...(isLayers ? [] : [integerText(side.memoryMiB)]),
        ];
      }),
      note: notes.filter(Boolean).join(" "),
    };
  });
}

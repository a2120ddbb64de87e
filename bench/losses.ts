// Compares each cluster's CPU time, rate and latency with those of its peer, for --loss-max.
import { computeRatio, type Figure, figures, operationFigure } from "./pairs.ts";
import { boundRatio, decides, type Ratio } from "./ratio.ts";
import { quantityText } from "./report/table.ts";
import { type BenchResult, listWatchRows, unitsOf } from "./result.ts";
import { findPeerPairs, groupByRow, type Pair, type Side, unique } from "./sides.ts";
import { counted } from "./targets/setup.ts";

interface Loss {
  readonly fails: boolean;
  /** Whether further rounds could change `fails`. */
  readonly isOpen: boolean;
  readonly text: string;
}

interface Measure {
  readonly kind: "cpu" | "rate" | "p50" | "p99";
  readonly name: string;
  readonly unit: string;
  readonly figure: Figure;
}

const cpuMsMin = 200;

/** Whether the run has used too little CPU time to be trusted. */
export const isTooShort = ({ server, done }: BenchResult): boolean =>
  server !== undefined && server.cpuUs * done < 1000 * cpuMsMin;

/** @param widening the factor by which an interval must be able to grow without a change. */
export function checkLosses(
  results: Side,
  lossMax: number | undefined,
  widening = 1,
): readonly Loss[] {
  if (lossMax === undefined) return [];

  const pairs = findPeerPairs(results.filter(({ section }) => section !== "cost"));
  return pairs.flatMap(splitIntoRows).flatMap((pair) =>
    listMeasures(pair[0]).flatMap((measure): readonly Loss[] => {
      const ratio = computeRatio(...pair, measure.figure);
      if (ratio === undefined) {
        const text = `${pair[0][0]?.row}: the CPU time of one side is unknown`;
        return measure.kind === "cpu" ? [{ fails: true, isOpen: false, text }] : [];
      }

      const limit = measure.kind === "rate" ? Math.max(0, 1 - lossMax / 100) : 1 + lossMax / 100;
      const { fails, isOpen } = decideLoss(measure, ratio, limit, widening);
      // A few very short runs can agree by chance, so their interval proves nothing.
      const isInconclusive = isOpen || pair.flat().every(isTooShort);
      return [{ fails, isOpen, text: describeLoss(pair, measure, ratio, isInconclusive) }];
    }),
  );
}

function splitIntoRows([own, peer]: Pair): readonly Pair[] {
  return groupByRow(own)
    .map((runs): Pair => [runs, peer.filter(({ row }) => row === runs[0]?.row)])
    .filter(([, peerRuns]) => peerRuns.length > 0);
}

function listMeasures(runs: Side): readonly Measure[] {
  const measures: Measure[] = [
    { kind: "cpu", name: "CPU", unit: "µs", figure: figures.cpuUs },
    { kind: "rate", name: "throughput", unit: unitsOf(runs).rate, figure: figures.perSec },
  ];

  const watchRows = unique(runs.flatMap(listWatchRows).map(({ name }) => name));
  for (const kind of ["p50", "p99"] as const) {
    measures.push({ kind, name: `${kind} latency`, unit: "ms", figure: figures[kind] });
    for (const row of watchRows) {
      const figure = operationFigure(row, kind);
      measures.push({ kind, name: `${kind} latency of ${row}`, unit: "ms", figure });
    }
  }
  return measures;
}

function decideLoss(
  { kind }: Measure,
  ratio: Ratio,
  limit: number,
  widening: number,
): Omit<Loss, "text"> {
  const isBeyond = (value: number): boolean => (kind === "rate" ? value < limit : value > limit);
  const isDecided = decides(ratio, limit, widening);

  // CPU time varies least, so its estimate decides if the interval does not.
  if (kind === "cpu") return { fails: isBeyond(ratio.estimate), isOpen: !isDecided };

  // A single pause can multiply the p99 of a single run.
  const isUnbounded = kind === "p99" && ratio.interval === undefined;
  const fails = !isUnbounded && boundRatio(ratio).every(isBeyond);
  const isSettled = ratio.interval === undefined ? fails : isDecided;
  return { fails, isOpen: isBeyond(ratio.estimate) && !isSettled };
}

function describeLoss(
  pair: Pair,
  { name, unit }: Measure,
  ratio: Ratio,
  isInconclusive: boolean,
): string {
  const [[own], [peer]] = pair;
  const { estimate, interval, dividend, divisor } = ratio;
  const percent = (value: number): string => (100 * (value - 1)).toFixed(1);

  const rounds = counted(Math.min(pair[0].length, pair[1].length), "round");
  const doubt = isInconclusive ? `inconclusive after ${rounds}: ` : "";
  const change = `${percent(estimate).replace("-", "")} % ${estimate < 1 ? "less" : "more"}`;
  const range = interval ? ` (${interval.map(percent).join(" to ")} %)` : "";
  const values = `${quantityText(dividend, unit)} for ${own?.name} against ${quantityText(divisor, unit)}`;
  return `${own?.row}: ${doubt}${change} ${name} than ${peer?.name}${range}: ${values}`;
}

// The sentences of an answer: the best point, the effect of each list, and the verdict against
// each peer. Every comparison names both points and both figures.
import { formatPointSettings, type Point } from "../curve.ts";
import { computeRatio, figures, formatMedian } from "../pairs.ts";
import { countsEvents, offeredRate, reachedFixedRate } from "../result.ts";
import { groupBy, type Side, serverOf, unique } from "../sides.ts";
import { boundRatio, describeTrends, isLoadAxis, writeSentence } from "../trend.ts";
import { factorMin, listed } from "./conclusion.ts";
import { experimentConclusions } from "./figures.ts";
import type { Entry, Question } from "./question.ts";
import { concludeFromPair, concludeFromRuns } from "./runConclusion.ts";
import { digits, integerText } from "./table.ts";

export function buildSentences(results: Side, question: Question): readonly string[] {
  const { loads, entries, pairs, curve } = question;
  const verdicts = [...concludeFromRuns(results), ...experimentConclusions(results)];
  const hasOverview = curve !== undefined || (loads.length > 0 && verdicts.length !== 1);
  if (!hasOverview) return verdicts.map((text) => `Verdict: ${text}`);

  const [only] = entries;
  if (only !== undefined && entries.length === 1) return [describePoint(only.point)];

  const ranking = rankPoints(entries);
  const sentences = [describeBest(ranking)];
  if (curve) sentences.push(describeTrends(curve));
  for (const sentence of compareListValues(question, ranking)) sentences.push(sentence);
  if (pairs.length > 0) sentences.push(compareWithPeers(question));
  return [sentences.filter(Boolean).join(" ")];
}

function speedText({ perSec = 0, p99, runs }: Point): string {
  const unit = countsEvents(runs) ? "events per second" : "per second";
  const rate = `${perSec < 1 ? digits(perSec) : integerText(perSec)} ${unit}`;
  return p99 === undefined ? rate : `${rate} at a p99 of ${digits(p99)} ms`;
}

function describePoint(point: Point): string {
  const { name, runs, hasFailed } = point;
  if (runs.every(({ done }) => done === 0)) return `${name} completed no operation.`;
  return `${name} ${countsEvents(runs) ? "delivered" : "completed"} ${speedText(point)}${hasFailed ? ", but requests failed" : ""}.`;
}

interface Ranking {
  /** The points without failures, except those of peers. The best comes first. */
  readonly ranked: readonly Entry[];
  readonly figure: "perSec" | "p99";
  readonly hasFailures: boolean;
}

function rankPoints(entries: readonly Entry[]): Ranking {
  const own = entries.filter(({ point }) => !point.isPeer);
  const valid = own.filter(({ point }) => !point.hasFailed);
  const runs = valid.flatMap(({ point }) => point.runs);
  // Points that all kept up with the same rate differ only in latency.
  const hasOneRate = runs.every(reachedFixedRate) && unique(runs.map(offeredRate)).length === 1;

  const rank = ({ point }: Entry): number => (hasOneRate ? (point.p99 ?? 0) : -(point.perSec ?? 0));
  return {
    ranked: valid.toSorted((a, b) => rank(a) - rank(b)),
    figure: hasOneRate ? "p99" : "perSec",
    hasFailures: valid.length < own.length,
  };
}

/** A point is called the best only if it is clearly ahead of every other. */
function describeBest({ ranked, figure, hasFailures }: Ranking): string {
  const [best, ...others] = ranked;
  if (best === undefined) return "No point completed without errors.";

  const format = ({ point, label }: Entry): string => `${formatMedian(point, figure)} for ${label}`;
  const [second] = others;
  if (second === undefined) {
    return hasFailures ? `Only one point completed without errors: ${format(best)}.` : "";
  }

  const rival = others.find(({ point }) => !isClearlyBetter(best.point, point, figure));
  const among = hasFailures ? " without errors" : "";
  if (rival !== undefined) {
    const claim = figure === "p99" ? "clearly had the lowest p99" : "clearly had the highest rate";
    return `No point${among} ${claim}: ${format(best)} against ${format(rival)}.`;
  }

  const claim = figure === "p99" ? "had its lowest p99" : "was fastest";
  const medians = `${formatMedian(best.point, figure)} against ${format(second)}`;
  return `${serverOf(best.point.runs)} ${claim}${among} with ${best.label}: ${medians}.`;
}

function isClearlyBetter(point: Point, other: Point, figure: Ranking["figure"]): boolean {
  const [higher, lower] = figure === "p99" ? [other, point] : [point, other];
  const ratio = computeRatio(higher.runs, lower.runs, figures[figure]);
  if (ratio === undefined) return false;

  // A fixed rate that was reached has no noise.
  const isExact = figure === "perSec" && [...point.runs, ...other.runs].every(reachedFixedRate);
  const [low] = boundRatio(ratio);
  return (isExact || low > 1) && ratio.estimate >= factorMin;
}

const splitLabel = ({ label }: Entry): readonly string[] => label.split(", ");

/** Writes a sentence for each list, except the one whose trend is described. */
function compareListValues(question: Question, { ranked }: Ranking): readonly string[] {
  const { groups, curve } = question;
  const [best] = ranked;
  // The sentence about the best point has already compared two points.
  if (best === undefined || ranked.length <= 2) return [];

  const hasTrend = curve !== undefined && isLoadAxis(curve.axis);
  const described = hasTrend ? formatPointSettings(best.point, [curve.axis]) : undefined;
  const candidates = groups.map((group) => group.filter((entry) => ranked.includes(entry)));

  return splitLabel(best).flatMap((part, position) => {
    if (part === described) return [];

    // Each series varies only this list. Of the most complete ones, take that with the best point.
    const otherParts = (entry: Entry): string => splitLabel(entry).toSpliced(position, 1).join();
    const allSeries = candidates.flatMap((group) => groupBy(group, otherParts));
    const bestRank = (series: readonly Entry[]) => ranked.findIndex((one) => series.includes(one));
    const [series = []] = allSeries.sort(
      (a, b) => b.length - a.length || bestRank(a) - bestRank(b),
    );
    return describeSeries(series, position, question.figure === "p99" ? "p99" : "perSec");
  });
}

/** @param position the part of the labels in which the entries differ. */
function describeSeries(
  [first, ...others]: readonly Entry[],
  position: number,
  figure: Ranking["figure"],
): readonly string[] {
  if (first === undefined || others.length === 0) return [];

  const format = (entry: Entry): string =>
    `${formatMedian(entry.point, figure)} for ${splitLabel(entry)[position] ?? entry.label}`;
  const changes = others.map((entry) => {
    const ratio = computeRatio(entry.point.runs, first.point.runs, figures[figure]);
    if (ratio === undefined) return format(entry);
    return `${format(entry)} (${digits(ratio.estimate)}×${ratio.isNoise ? ", within noise" : ""})`;
  });

  const fixed = splitLabel(first).toSpliced(position, 1).join(", ");
  const name = figure === "p99" ? "p99" : "rate";
  return [writeSentence(fixed, `the ${name} went from ${format(first)} to ${listed(changes)}`)];
}

function compareWithPeers({ entries, pairs }: Question): string {
  // The points of a server become the rows of one side.
  const asRows = (side: Side): Side =>
    side.map((run) => {
      const entry = entries.find(({ point }) => point.runs.includes(run));
      return { ...run, name: serverOf(side) ?? "", row: entry?.label ?? "" };
    });

  const verdicts = groupBy(pairs, (pair) => pair.map(serverOf).join("\n")).map((group) => {
    const own = group.flatMap(([side]) => asRows(side));
    const peer = group.flatMap(([, side]) => asRows(side));
    return concludeFromPair(own, peer);
  });
  return verdicts.join(" ");
}

// The sentences of an answer: the best point, the trend, and the verdict against each peer. Every
// comparison names both points and both figures.
import type { Point } from "../curve.ts";
import { computeRatio, figures, formatMedian } from "../pairs.ts";
import { boundRatio } from "../ratio.ts";
import { offeredRate, reachedFixedRate } from "../result.ts";
import { groupBy, type Side, serverOf, unique } from "../sides.ts";
import { describeTrends } from "../trend.ts";
import { factorMin, joinSentences } from "./conclusion.ts";
import { experimentConclusions } from "./figures.ts";
import type { Entry, Question } from "./question.ts";
import { concludeFromPair, concludeFromRuns } from "./runConclusion.ts";
import type { TargetVerdict } from "./targetLines.ts";

export function buildSentences(
  results: Side,
  question: Question,
  targets: readonly TargetVerdict[],
): readonly string[] {
  const { loads, entries, pairs, curve } = question;
  const verdicts = [...concludeFromRuns(results), ...experimentConclusions(results)];
  const hasOverview = curve !== undefined || (loads.length > 0 && verdicts.length !== 1);
  if (!hasOverview) return verdicts.map((text) => `Verdict: ${text}`);

  if (entries.length === 1) return [];

  const sentences = [
    targets.length > 0 ? describeChoice(targets) : describeBest(rankPoints(entries)),
  ];
  if (curve) sentences.push(describeTrends(curve));
  if (pairs.length > 0) sentences.push(compareWithPeers(question));

  const text = sentences.filter(Boolean).join(" ");
  return text === "" ? [] : [text];
}

/** Only the points that meet the target are candidates. */
function describeChoice(targets: readonly TargetVerdict[]): string {
  const own = targets.filter(({ entry }) => !entry.point.isPeer);
  const candidates = own.filter(({ isMet }) => isMet).map(({ entry }) => entry);
  // The lines about the target already name a single candidate.
  if (candidates.length < 2) return "";

  const best = describeBest(rankPoints(candidates));
  return candidates.length < own.length ? `Among those that meet the target: ${best}` : best;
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
  return joinSentences(verdicts);
}

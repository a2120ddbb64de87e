// The sentences of an answer: the best point, the trend, and the verdict against each peer.
import type { Point } from "../curve.ts";
import { offeredRate, reachedFixedRate } from "../result.ts";
import { groupBy, type Side, serverOf, unique } from "../sides.ts";
import { describeTrends } from "../trend.ts";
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

  const sentences = [describeBest(question)];
  if (curve) sentences.push(describeTrends(curve));
  sentences.push(pairs.length > 0 ? compareWithPeers(question) : compareWithFirstPoint(question));
  return [sentences.filter(Boolean).join(" ")];
}

function speedText({ perSec = 0, p99 }: Point): string {
  const rate = `${perSec < 1 ? digits(perSec) : integerText(perSec)} per second`;
  return p99 === undefined ? rate : `${rate} at a p99 of ${digits(p99)} ms`;
}

function describePoint(point: Point): string {
  const { name, runs, hasFailed } = point;
  if (runs.every(({ done }) => done === 0)) return `${name} completed no operation.`;
  return `${name} completed ${speedText(point)}${hasFailed ? ", but requests failed" : ""}.`;
}

function describeBest({ entries }: Question): string {
  const own = entries.filter(({ point }) => !point.isPeer);
  const valid = own.filter(({ point }) => !point.hasFailed);
  const runs = valid.flatMap(({ point }) => point.runs);
  const hasOneRate = runs.every(reachedFixedRate) && unique(runs.map(offeredRate)).length === 1;

  // Points that all kept up with the same rate differ only in latency. The lowest rank is best.
  const rank = ({ point }: Entry): number => (hasOneRate ? (point.p99 ?? 0) : -(point.perSec ?? 0));
  const [best] = valid.toSorted((a, b) => rank(a) - rank(b));
  if (best === undefined) return "No point completed without errors.";

  const scope = valid.length < own.length ? "Of the points without errors, " : "";
  const claim = hasOneRate ? "had its lowest p99" : "was fastest";
  return `${scope}${serverOf(best.point.runs)} ${claim} with ${best.label}: ${speedText(best.point)}.`;
}

function compareWithPeers({ entries, pairs, figure }: Question): string {
  // The points of a server become the rows of one side.
  const asRows = (side: Side): Side =>
    side.map((run) => {
      const entry = entries.find(({ point }) => point.runs.includes(run));
      return { ...run, name: serverOf(side) ?? "", row: entry?.label ?? "" };
    });

  const verdicts = groupBy(pairs, (pair) => pair.map(serverOf).join("\n")).map((group) => {
    const own = group.flatMap(([side]) => asRows(side));
    const peer = group.flatMap(([, side]) => asRows(side));
    return concludeFromPair(own, peer, figure);
  });
  return verdicts.join(" ");
}

function compareWithFirstPoint({ entries, figure }: Question): string {
  const texts = entries
    .flatMap(({ label, ratio }) => (ratio ? { label, ...ratio } : []))
    .sort((a, b) => a.estimate - b.estimate)
    .map(
      ({ label, estimate, isNoise }) =>
        `${digits(estimate)}× (${label}${isNoise ? "; within noise" : ""})`,
    );
  if (texts.length === 0) return "";

  const range = unique([texts[0], texts.at(-1)]).join(" to ");
  return `Relative to the first point, the ${figure === "p99" ? "p99" : "rate"} was ${range}.`;
}

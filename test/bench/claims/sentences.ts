// The sentences that an answer may have about its own points, each with the check of its claim.
import assert from "node:assert/strict";
import type { BenchResult } from "../../../bench/result.ts";
import type { Experiment, Point } from "./experiment.ts";
import {
  assertFigure,
  assertNumber,
  divide,
  type Figure,
  findPoint,
  hasFailed,
  keptUp,
  median,
  offeredRate,
  parse,
} from "./truth.ts";

interface Context {
  readonly experiment: Experiment;
  /** The settings after the sentence's opening "With". */
  readonly scope: string | undefined;
}

type Check = (context: Context, ...groups: (string | undefined)[]) => void;

/** A figure with its unit, and the point that it belongs to. */
const measured = String.raw`[\d.]+ \S+ for .+?`;
const span = `from (${measured}) to (${measured})`;

/** The patterns match a sentence without its scope and its full stop. */
export const sentenceChecks: Readonly<Record<string, Check>> = {
  "No point completed without errors": ({ experiment }) => {
    assert.equal(listValid(experiment).length, 0);
  },
  [`Only one point completed without errors: (${measured})`]: (context, only) => {
    const point = readPoint(context, only, selectRankingFigure(context.experiment));
    assert.deepEqual(listValid(context.experiment), [point]);
  },
  [`quorlet (was fastest|had its lowest p99)( without errors)? with (.+?): (.+?) against (${measured})`]:
    (context, claim, among, label, figure, other) => {
      const isClear = checkRanking(context, claim, among, `${figure} for ${label}`, other);
      assert.ok(isClear, "the best point is within the noise of another");
    },
  [`No point( without errors)? clearly had the (highest rate|lowest p99): (${measured}) against (${measured})`]:
    (context, among, claim, best, other) => {
      const isClear = checkRanking(context, claim, among, best, other);
      assert.ok(!isClear, "the best point is clearly ahead");
    },

  [`the rate still rose ${span}(, but did not reach the offered rate)?`]: (
    context,
    from,
    to,
    missed,
  ) => {
    const { peak, last } = readTrend(context, from, to);
    const isByRate = context.experiment.lists[0] === "rate";
    const { estimate, low } = divide(last, peak, "throughput");

    assert.ok(estimate > 1);
    assert.ok(low > 1 || (isByRate && keptUp(last)), "the rise is within noise");
    assert.equal(missed !== undefined, isByRate && !keptUp(last));
  },
  [String.raw`the rate fell by (\d+)% ${span}`]: (context, percent, from, to) => {
    const { peak, last } = readTrend(context, from, to);
    const { estimate, high } = divide(last, peak, "throughput");

    assertNumber(percent, 100 * (1 - estimate));
    assert.ok(high < 1, "the fall is within noise");
  },
  [`the trend ${span} is unclear; add --rounds`]: (context, from, to) => {
    const { peak, last } = readTrend(context, from, to);
    const { estimate, low, high } = divide(last, peak, "throughput");

    assert.ok(estimate <= 1.1 || low <= 1, "the rate clearly rose");
    assert.ok(estimate >= 1 / 1.1 || high >= 1, "the rate clearly fell");
  },
  [`the rate stayed level ${span}`]: (context, from, to) => {
    readLevelSpan(context, from, to);
  },
  [`more load only added latency ${span}: the p50 rose from (.+) to (.+)`]: (
    context,
    from,
    to,
    before,
    after,
  ) => {
    const { knee, last } = readLevelSpan(context, from, to);

    assertFigure(before, knee, "p50 latency");
    assertFigure(after, last, "p50 latency");
    assert.ok(divide(last, knee, "p50 latency").low > 1, "the latency is within noise");
  },
  "requests failed for (.+)": ({ experiment, scope }, names) => {
    const points = names?.split(/, | and /).map((name) => findPoint(experiment, scope, name)) ?? [];
    assert.deepEqual(points, listLine(experiment, points[0]).filter(hasFailed));
  },

  "the load generator was the limit for (.+); increase --generators or move it": (
    context,
    name,
  ) => {
    assertLimit(context, name, ({ load }) => load.busy > 0.85);
  },
  "the connections had no free stream for (.+); increase --conns": (context, name) => {
    assertLimit(context, name, ({ load }) => load.reachedStreamLimit === true);
  },
  "too few clients may have limited the rate for (.+); increase --clients": (context, name) => {
    assert.ok(context.experiment.own.every(offeredRate));
    assertLimit(context, name, ({ clients, perSec }) => clients < 2 * perSec * 0.05);
  },
};

const listValid = ({ own }: Experiment): readonly Point[] =>
  own.filter((point) => !hasFailed(point));

/** The own points that differ from this one only on the axis. */
function listLine({ own, lists }: Experiment, point: Point | undefined): readonly Point[] {
  const fixed = lists.slice(1);
  return own.filter(({ values }) => fixed.every((list) => values[list] === point?.values[list]));
}

/** Checks a text such as "100 ops/s for 3 members", and returns its point. */
function readPoint(
  { experiment, scope }: Context,
  text: string | undefined,
  figure: Figure,
): Point {
  const [printed, label] = parse(text, /^(\S+ \S+) for (.+)$/);
  const point = findPoint(experiment, scope, label);

  assertFigure(printed, point, figure);
  assert.ok(!hasFailed(point), `${label} has failed`);
  return point;
}

function selectRankingFigure(experiment: Experiment): Figure {
  const valid = listValid(experiment);
  const hasOneRate = valid.every(keptUp) && new Set(valid.map(offeredRate)).size === 1;
  return hasOneRate ? "p99 latency" : "throughput";
}

/** @returns whether the best point is clearly ahead of all others. */
function checkRanking(
  context: Context,
  ...[claim, among, bestText, otherText]: (string | undefined)[]
): boolean {
  const { experiment } = context;
  const figure = claim?.includes("p99") ? "p99 latency" : "throughput";
  assert.equal(figure, selectRankingFigure(experiment));
  assert.equal(among !== undefined, experiment.own.some(hasFailed));

  const best = readPoint(context, bestText, figure);
  const other = readPoint(context, otherText, figure);
  const sign = figure === "throughput" ? -1 : 1;
  const [first, ...others] = listValid(experiment).toSorted(
    (a, b) => sign * (median(a, figure) - median(b, figure)),
  );
  assert.equal(best, first);

  const rival = others.find((point) => {
    const lead = sign < 0 ? divide(best, point, figure) : divide(point, best, figure);
    const areRatesFixed = figure === "throughput" && keptUp(best) && keptUp(point);
    return (lead.low <= 1 && !areRatesFixed) || lead.estimate < 1.05;
  });
  assert.equal(other, rival ?? others[0]);
  return rival === undefined;
}

/** A trend ends at the highest load. @returns also the points of its line, without failures. */
function readSpan(context: Context, fromText: string | undefined, toText: string | undefined) {
  const from = readPoint(context, fromText, "throughput");
  const last = readPoint(context, toText, "throughput");
  const line = listLine(context.experiment, last).filter((point) => !hasFailed(point));

  assert.equal(last, line.at(-1));
  assert.ok(line.slice(0, -1).includes(from));
  return { from, last, line };
}

function readTrend(context: Context, fromText: string | undefined, toText: string | undefined) {
  const { from, last, line } = readSpan(context, fromText, toText);
  const rates = line.slice(0, -1).map((point) => median(point, "throughput"));

  assert.equal(median(from, "throughput"), Math.max(...rates), "it begins at the best lower load");
  return { peak: from, last };
}

function readLevelSpan(context: Context, fromText: string | undefined, toText: string | undefined) {
  const { from, last, line } = readSpan(context, fromText, toText);
  for (const point of line.slice(line.indexOf(from) + 1)) {
    const { estimate, low, high } = divide(point, from, "throughput");
    assert.ok(Math.max(estimate, 1 / estimate) <= 1.1, "the rate changed");
    assert.ok(low > 1 / 1.25 && high < 1.25, "the rate is too noisy");
  }

  const highest = Math.max(...line.map((point) => median(point, "throughput")));
  assert.ok(median(last, "throughput") >= highest / 1.1, "the rate fell from an earlier peak");
  return { knee: from, last };
}

function assertLimit(
  { experiment, scope }: Context,
  name: string | undefined,
  applies: (run: BenchResult) => boolean,
): void {
  const point = findPoint(experiment, scope, name);
  assert.ok(!keptUp(point));
  assert.ok(2 * point.runs.filter(applies).length >= point.runs.length);
}

// Checks a verdict: it must report every win, loss and doubt, each with the right figures.
import assert from "node:assert/strict";
import { type Experiment, nameValues, type Point } from "./experiment.ts";
import {
  assertFigure,
  assertNumber,
  divide,
  type Figure,
  figures,
  findPoint,
  hasFailed,
  hasWarning,
  keptUp,
  offeredRate,
  parse,
} from "./truth.ts";

type Pair = readonly [own: Point, other: Point];
type Outcome = "win" | "loss" | "open" | "equal";

interface Case {
  readonly pair: Pair;
  readonly figure: Figure;
  readonly ratio: number;
  readonly outcome: Outcome;
}

export interface Sides {
  readonly first: string;
  readonly second: string;
  readonly pairs: readonly Pair[];
}

const allFigures = Object.keys(figures) as readonly Figure[];
const distance = (ratio: number): number => Math.max(ratio, 1 / ratio);

/** Rewrites a list of losses as a sentence, like that of the wins. Only a list may have several. */
export function inlineLosses(text: string): string {
  assert.doesNotMatch(text, /lost in [^:(]+\([^()]*\)(, | and )/);
  return text.replace(/lost in:((?:\n- .+){2,})(\n?)/, (_, items: string, end: string) => {
    const losses = items.split("\n- ").slice(1);
    return `lost in ${losses.join(", ")}.${end && " "}`;
  });
}

export function checkVerdict(experiment: Experiment, sides: Sides, text: string): void {
  const { first, second, pairs } = sides;
  const [body, caution] = parse(text, /^(.+?)\.(?: Caution: (.+)\.)?$/);
  checkCaution(sides, caution);

  const cases = pairs.filter((pair) => !pair.some(hasFailed)).flatMap(listCases);
  const select = (outcome: Outcome) => cases.filter((one) => one.outcome === outcome);
  const check = (list: string | undefined, expected: readonly Case[]): void =>
    checkMeasures(experiment, list, expected, cases);
  if (cases.length === 0) {
    assert.equal(body, `No figure of ${first} could be compared with ${second}`);
    return;
  }

  const opening = `Against ${second}, ${first} `;
  assert.equal(body?.slice(0, opening.length), opening);
  const claims = body.slice(opening.length);

  if (select("win").length + select("loss").length > 0) {
    const [decided = "", open] = claims.split(". Inconclusive: ");
    const sentences = decided.split(". It ");
    const find = (pattern: RegExp): string | undefined =>
      sentences.flatMap((one) => pattern.exec(one)?.[1] ?? [])[0];
    check(find(/^won in (.+)$/), select("win"));
    check(find(/^lost in (.+)$/), select("loss"));

    // The verdict begins with the first figure, whatever its outcome.
    const casesOf = (figure: Figure | undefined) => cases.filter((one) => one.figure === figure);
    const main = allFigures.find((figure) => casesOf(figure).length > 0);
    assert.match(
      decided,
      new RegExp(`^(won in|lost in|measured|had no clear difference in) ${main} `),
    );

    const outcomes = new Set(casesOf(main).map(({ outcome }) => outcome));
    const isOpen = outcomes.has("open") && !outcomes.has("win") && !outcomes.has("loss");
    check(find(/^measured (.+), but that is inconclusive$/), isOpen ? casesOf(main) : []);
    check(
      open,
      select("open").filter(({ figure }) => !isOpen || figure !== main),
    );

    const isTie = (figure: Figure | undefined) =>
      casesOf(figure).every((one) => one.outcome === "equal");
    const ties = cases.filter(({ figure }) => /throughput|latency/.test(figure) && isTie(figure));
    check(find(/^had no clear difference in (.+)$/), isTie(main) ? ties : []);
  } else if (select("open").length > 0) {
    check(parse(claims, /^measured (.+), but that is inconclusive$/)[0], cases);
  } else {
    check(parse(claims, /^had no clear difference in (.+)$/)[0], cases);
  }
}

function listCases(pair: Pair): readonly Case[] {
  const isCompared = (figure: Figure): boolean => {
    if (figure === "throughput") return !pair.every(keptUp);
    return figure !== "p50 latency" || pair.every(offeredRate);
  };
  return allFigures.filter(isCompared).map((figure) => {
    const { estimate } = divide(...pair, figure);
    return { pair, figure, ratio: estimate, outcome: classify(pair, figure) };
  });
}

function classify(pair: Pair, figure: Figure): Outcome {
  const { estimate, hasInterval, isNoise } = divide(...pair, figure);
  if (isNoise || (!hasInterval && distance(estimate) < 1.05)) return "equal";

  const isUnconfirmed = distance(estimate) < (figure === "memory" ? 1.15 : 1.05);
  if (isUnconfirmed || (!hasInterval && pair.some(hasWarning))) return "open";

  const isHigher = estimate > 1;
  return isHigher === (figure === "throughput") ? "win" : "loss";
}

/** Checks a list such as "throughput (…) and memory (…)", which must cover the expected cases. */
function checkMeasures(
  experiment: Experiment,
  list: string | undefined,
  expected: readonly Case[],
  all: readonly Case[],
): void {
  const measures = list?.split(/(?<=\))(?:, | and )/).map((one) => parse(one, /^(.+?) \((.+)\)$/));
  const names = measures?.map(([name]) => name) ?? [];
  const expectedNames = allFigures.filter((name) => expected.some(({ figure }) => figure === name));
  assert.deepEqual(names, expectedNames);

  for (const [name, detail] of measures ?? []) {
    const cases = expected.filter(({ figure }) => figure === name);
    const pattern = /^(?:(\d+) of (\d+) cases, (closest|at worst|furthest apart) )?(.+)$/;
    const [count, total, rank, examples = ""] = parse(detail, pattern);
    const named = examples.split("; ").map((text) => readCase(experiment, text, cases, all));

    if (rank === undefined) {
      assert.equal(new Set(named).size, cases.length);
      continue;
    }

    const distances = cases.map(({ ratio }) => distance(ratio));
    const extreme = rank === "closest" ? Math.min(...distances) : Math.max(...distances);
    assert.equal(Number(count), cases.length);
    assert.equal(Number(total), all.filter(({ figure }) => figure === name).length);
    assert.equal(distance(named[0]?.ratio ?? 0), extreme);
  }
}

function readCase(
  experiment: Experiment,
  text: string,
  cases: readonly Case[],
  all: readonly Case[],
): Case {
  const pattern = /^([\d.]+)×: (\S+ \S+) against (\S+ \S+)(?: for (.+))?$/;
  const [ratio, own, other, label] = parse(text, pattern);
  const point = label === undefined ? undefined : findPoint(experiment, label);
  const found = cases.find(({ pair }) => point === undefined || pair[0] === point);
  assert.ok(found, `${text} has another outcome`);

  const isOnlyPair = all.every(({ pair }) => pair === found.pair);
  assert.ok(point !== undefined || isOnlyPair, `${text} names no point`);
  assertNumber(ratio, found.ratio);
  const { dividendValue, divisorValue } = divide(...found.pair, found.figure);
  assertFigure(own, found.pair[0], found.figure, dividendValue);
  assertFigure(other, found.pair[1], found.figure, divisorValue);
  return found;
}

function checkCaution({ first, second, pairs }: Sides, caution: string | undefined): void {
  const clauses = caution?.split("; ") ?? [];
  const failures = clauses.filter((clause) => clause.includes(" failed in "));

  for (const [at, side] of [first, second].entries()) {
    const failed = pairs.flatMap((pair) => pair[at] ?? []).filter(hasFailed);
    const clause = failures.find((one) => one.startsWith(`${side} failed in `));
    assert.equal(clause !== undefined, failed.length > 0);
    if (clause === undefined) continue;

    const where = clause.slice(`${side} failed in `.length);
    if (failed.length > 2) assert.equal(where, `${failed.length} cases`);
    else assertNames(where.split(" and "), failed);
  }

  const runs = pairs.flat().flatMap((point) => point.runs);
  const warned = runs.filter(({ warnings }) => warnings.length > 0).length;
  const isCompared = pairs.some((pair) => !pair.some(hasFailed));
  const doubts: string[] = [];
  if (warned > 0) doubts.push(`see the warnings of ${warned} of ${runs.length} runs`);
  if (isCompared && runs.length === 2 * pairs.length) {
    doubts.push("the noise of single runs is unknown");
  }
  assert.deepEqual(clauses.slice(failures.length), doubts);
}

/** A point is named by its values, or by its row if the side's name has those. */
function assertNames(names: readonly string[], points: readonly Point[]): void {
  const isNamed = ({ values, runs }: Point, name: string): boolean =>
    name === runs[0]?.row || name === nameValues(values);

  assert.equal(names.length, points.length);
  for (const point of points) assert.ok(names.some((name) => isNamed(point, name)));
}

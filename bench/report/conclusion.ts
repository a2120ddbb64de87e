// The verdict of a comparison: where the first side won, where it lost, and what is in doubt.
import type { Ratio } from "../ratio.ts";
import { columnsMax, digits, escapeMarkdown, wrap } from "./table.ts";

export interface Measure {
  /** A name such as "throughput". */
  readonly name: string;
  readonly better: "higher" | "lower";
  readonly ratios: readonly CaseRatio[];
  /** Whether the comparison has further cases, to which this measure does not apply. */
  readonly omitsCases?: boolean;
  /** Whether it is stated together with the first measure if both are ties. */
  readonly isSpeed?: boolean;
}

export interface CaseRatio {
  /** The load, state or fault. */
  readonly name: string;
  /** The first side divided by the second. */
  readonly ratio: number;
  /** Without an interval, a difference must be at least 5% to count. */
  readonly interval?: Ratio["interval"];
  readonly isNoise?: boolean;
  /** The report marks it as doubtful, so it is neither a win nor a loss. */
  readonly isInconclusive?: boolean;
  /** The figures of both sides, as the sentence gives them. */
  readonly text: string;
}

export interface Comparison {
  readonly first: string;
  readonly second: string;
  /** The first one with a ratio is what the command was asked to measure. */
  readonly measures: readonly Measure[];
  /** The cases in which a side failed. */
  readonly failures: readonly { readonly side: string; readonly name: string }[];
  /** Clauses that say why the ratios may be wrong. */
  readonly doubts: readonly (string | false)[];
}

export const singleRunsDoubt = "the noise of single runs is unknown";

/** Equal clusters can differ by this factor. */
export const factorMin = 1.05;
const namedCasesMax = 2;
const bullet = "- ";

export const listed = (parts: readonly string[]): string =>
  new Intl.ListFormat("en-GB").format(parts);

/**
 * The wins and the losses, followed by any inconclusive differences, failures and doubts. It begins
 * with the first measure, whatever its outcome. Several kinds of loss form a list, a line each.
 */
export function formatConclusion({
  first,
  second,
  measures,
  failures,
  doubts,
}: Comparison): string {
  const wins = listed(measures.flatMap(describeWins));
  const losses = measures.flatMap(describeLosses);
  const describeAll = (some: readonly Measure[]): string =>
    listed(some.flatMap((measure) => describeLargest(measure, measure.ratios)));
  const all = describeAll(measures);

  const main = measures.find(({ ratios }) => ratios.length > 0);
  const outcome = main && summarize(main);
  const others = measures.filter((measure) => measure !== main);
  const open = listed(
    (outcome === "open" ? others : measures).flatMap((measure) =>
      describeLargest(measure, selectCases(measure, "open")),
    ),
  );

  const claims: string[] = [];
  if (wins) claims.push(`won in ${wins}.`);
  if (losses.length === 1) claims.push(`lost in ${losses[0]}.`);
  if (losses.length > 1) claims.push(["lost in:", ...losses].join(`\n${bullet}`));
  if (outcome === "loss") claims.reverse();
  if (main && claims.length > 0 && outcome === "open") {
    claims.unshift(`measured ${describeAll([main])}, but that is inconclusive.`);
  }
  if (main && claims.length > 0 && outcome === "equal") {
    const ties = others.filter((measure) => measure.isSpeed && summarize(measure) === "equal");
    claims.unshift(`had no clear difference in ${describeAll([main, ...ties])}.`);
  }

  const sentences: string[] = [];
  if (!all) {
    sentences.push(`No figure of ${first} could be compared with ${second}.`);
  } else if (claims.length > 0) {
    for (const [at, claim] of claims.entries()) {
      sentences.push(at === 0 ? `Against ${second}, ${first} ${claim}` : `It ${claim}`);
    }
    if (open) sentences.push(`Inconclusive: ${open}.`);
  } else if (open || outcome === "open") {
    sentences.push(`Against ${second}, ${first} measured ${all}, but that is inconclusive.`);
  } else {
    sentences.push(`Against ${second}, ${first} had no clear difference in ${all}.`);
  }

  const reasons = [...describeFailures(failures), ...doubts].filter(Boolean);
  if (reasons.length > 0) sentences.push(`Caution: ${reasons.join("; ")}.`);
  return joinSentences(sentences);
}

/** A sentence that follows a list begins a new line. */
export function joinSentences(sentences: readonly string[]): string {
  let text = "";
  for (const sentence of sentences) {
    const followsList = text.split("\n").at(-1)?.startsWith(bullet);
    if (text !== "") text += followsList ? "\n" : " ";
    text += sentence;
  }
  return text;
}

/** Wraps sentences for a terminal. The items of a list have a hanging indent. */
export function wrapSentences(text: string): readonly string[] {
  return text.split("\n").flatMap((line) => {
    if (!line.startsWith(bullet)) return wrap(line);

    const parts = wrap(line.slice(bullet.length), columnsMax - bullet.length);
    return parts.map((part, at) => (at === 0 ? bullet : " ".repeat(bullet.length)) + part);
  });
}

/** Each line becomes a paragraph, or an item of a list. */
export const markdownSentences = (text: string): string =>
  text.split("\n").map(escapeMarkdown).join("\n\n");

function describeFailures(failures: Comparison["failures"]): readonly string[] {
  return [...new Set(failures.map(({ side }) => side))].map((side) => {
    const names = [...new Set(failures.flatMap((one) => (one.side === side ? one.name : [])))];
    const cases = names.length > namedCasesMax ? `${names.length} cases` : listed(names);
    return `${side} failed in ${cases}`;
  });
}

export const conclusionLines = (conclusions: readonly string[]): readonly string[] =>
  conclusions.flatMap((text) => ["", ...wrapSentences(`Verdict: ${text}`)]);

type Outcome = "win" | "loss" | "open" | "equal";

function classifyCase({ better }: Measure, one: CaseRatio): Outcome {
  const { ratio, interval, isNoise, isInconclusive } = one;
  if (isNoise || (!interval && Math.max(ratio, 1 / ratio) < factorMin)) return "equal";
  if (isInconclusive) return "open";

  const direction = ratio > 1 ? "higher" : "lower";
  return direction === better ? "win" : "loss";
}

const selectCases = (measure: Measure, outcome: Outcome): readonly CaseRatio[] =>
  measure.ratios.filter((one) => classifyCase(measure, one) === outcome);

const summarize = (measure: Measure): Outcome =>
  (["win", "loss", "open"] as const).find((one) => selectCases(measure, one).length > 0) ?? "equal";

function sortLargestFirst(cases: readonly CaseRatio[]): readonly CaseRatio[] {
  const distance = ({ ratio }: CaseRatio): number => Math.max(ratio, 1 / ratio);
  return cases.toSorted((a, b) => distance(b) - distance(a));
}

/** The text of a case, from its ratio and the figures of the first and the second side. */
export const formatCase = (ratio: number, first: string, second: string): string =>
  `${digits(ratio)}×: ${first} against ${second}`;

const formatNamedCase = ({ name, text }: CaseRatio): string => `${text} for ${name}`;

/** Counts the cases, and gives the figures of the first. @param rank says why it is the first. */
function describeCases(
  measure: Measure,
  cases: readonly CaseRatio[],
  rank: string,
): readonly string[] {
  const { name, ratios, omitsCases } = measure;
  const [example] = cases;
  if (example === undefined) return [];
  if (ratios.length === 1 && !omitsCases) return [`${name} (${example.text})`];
  if (cases.length === 1) return [`${name} (${formatNamedCase(example)})`];

  const count = `${cases.length} of ${ratios.length} cases`;
  return [`${name} (${count}, ${rank} ${formatNamedCase(example)})`];
}

const describeLargest = (measure: Measure, cases: readonly CaseRatio[]): readonly string[] =>
  describeCases(measure, sortLargestFirst(cases), "furthest apart");

const describeWins = (measure: Measure): readonly string[] =>
  describeCases(measure, sortLargestFirst(selectCases(measure, "win")).toReversed(), "closest");

function describeLosses(measure: Measure): readonly string[] {
  const cases = sortLargestFirst(selectCases(measure, "loss"));
  if (cases.length === namedCasesMax) {
    return [`${measure.name} (${cases.map(formatNamedCase).join("; ")})`];
  }
  return describeCases(measure, cases, "at worst");
}

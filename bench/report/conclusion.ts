// The verdict of a comparison: where the first side won, where it lost, and what is in doubt.
import type { Ratio } from "../ratio.ts";
import { digits, wrap } from "./table.ts";

export interface Measure {
  /** A name such as "throughput". */
  readonly name: string;
  readonly better: "higher" | "lower";
  readonly ratios: readonly CaseRatio[];
  /** Whether the comparison has further cases, to which this measure does not apply. */
  readonly omitsCases?: boolean;
  /** To keep the verdict short, only its losses are given with their ratios. */
  readonly isSecondary?: boolean;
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
  /** Replaces the ratio in the sentence. */
  readonly text?: string;
}

export interface Comparison {
  readonly first: string;
  readonly second: string;
  readonly measures: readonly Measure[];
  /** The cases in which a side failed. */
  readonly failures: readonly { readonly side: string; readonly name: string }[];
  /** Clauses that say why the ratios may be wrong. */
  readonly doubts: readonly (string | false)[];
}

export const singleRunsDoubt = "the noise of single runs is unknown";

const factorMin = 1.05;
const namedCasesMax = 2;

const listed = (parts: readonly string[]): string => new Intl.ListFormat("en-GB").format(parts);

/** The wins and the losses, followed by any inconclusive differences, failures and doubts. */
export function formatConclusion({
  first,
  second,
  measures,
  failures,
  doubts,
}: Comparison): string {
  const wins = listed(measures.flatMap((measure) => describeCases(measure, "win")));
  const losses = listed(measures.flatMap(describeLosses));
  const open = listed(measures.flatMap((measure) => describeCases(measure, "open")));
  const all = listed(measures.flatMap(describeRange));

  const claims: string[] = [];
  if (wins) claims.push(`won in ${wins}`);
  if (losses) claims.push(`lost in ${losses}`);

  const sentences: string[] = [];
  if (!all) {
    sentences.push(`No figure of ${first} could be compared with ${second}.`);
  } else if (claims.length > 0) {
    sentences.push(`Against ${second}, ${first} ${claims.join(". It ")}.`);
    if (open) sentences.push(`Inconclusive: ${open}.`);
  } else if (open) {
    sentences.push(`Against ${second}, ${first} measured ${all}, but that is inconclusive.`);
  } else {
    sentences.push(`Against ${second}, ${first} had no clear difference in ${all}.`);
  }

  const reasons = [...describeFailures(failures), ...doubts].filter(Boolean);
  if (reasons.length > 0) sentences.push(`Caution: ${reasons.join("; ")}.`);
  return sentences.join(" ");
}

function describeFailures(failures: Comparison["failures"]): readonly string[] {
  return [...new Set(failures.map(({ side }) => side))].map((side) => {
    const names = [...new Set(failures.flatMap((one) => (one.side === side ? one.name : [])))];
    const cases = names.length > namedCasesMax ? `${names.length} cases` : listed(names);
    return `${side} failed in ${cases}`;
  });
}

export const conclusionLines = (conclusions: readonly string[]): readonly string[] =>
  conclusions.flatMap((text) => ["", ...wrap(`Verdict: ${text}`)]);

type Outcome = "win" | "loss" | "open" | "equal";

function classifyCase({ better }: Measure, one: CaseRatio): Outcome {
  const { ratio, interval, isNoise, isInconclusive } = one;
  if (isNoise || (!interval && Math.max(ratio, 1 / ratio) < factorMin)) return "equal";
  if (isInconclusive) return "open";

  const direction = ratio > 1 ? "higher" : "lower";
  return direction === better ? "win" : "loss";
}

/** @returns the cases with one outcome, the lowest ratio first. */
function selectCases(measure: Measure, outcome: Outcome): readonly CaseRatio[] {
  const cases = measure.ratios.filter((one) => classifyCase(measure, one) === outcome);
  return cases.sort((a, b) => a.ratio - b.ratio);
}

const caseText = ({ ratio, text }: CaseRatio): string => text ?? `${digits(ratio)}×`;

function rangeText(cases: readonly CaseRatio[]): string {
  const texts = cases.toSorted((a, b) => a.ratio - b.ratio).map(caseText);
  return [...new Set([texts[0], texts.at(-1)])].join(" to ");
}

function describeRange({ name, ratios }: Measure): readonly string[] {
  return ratios.length > 0 ? [`${name} (${rangeText(ratios)})`] : [];
}

function describeCases(measure: Measure, outcome: "win" | "open"): readonly string[] {
  const { name, ratios, isSecondary } = measure;
  const cases = selectCases(measure, outcome);
  if (cases.length === 0) return [];
  if (ratios.length === 1 && !measure.omitsCases) return describeRange(measure);

  const count = `${cases.length} of ${ratios.length}`;
  if (isSecondary) return [`${name} (${count})`];

  const range = cases[0]?.text ? "" : `, ${rangeText(cases)}`;
  return [`${name} (${count} cases${range})`];
}

/** Names the worst cases. */
function describeLosses(measure: Measure): readonly string[] {
  const { name, better, ratios } = measure;
  const cases = selectCases(measure, "loss");
  if (cases.length === 0) return [];
  if (ratios.length === 1 && !measure.omitsCases) return describeRange(measure);

  const worstFirst = better === "higher" ? cases : cases.toReversed();
  const texts = worstFirst.map((one) => `${caseText(one)} for ${one.name}`);
  if (cases.length <= namedCasesMax) return [`${name} (${texts.join("; ")})`];
  return [`${name} (${cases.length} of ${ratios.length} cases, at worst ${texts[0]})`];
}

// The verdict with which a comparison ends: where the first side won, where it lost, and what is in doubt.
import type { Ratio } from "../ratio.ts";
import { digits, wrap } from "./table.ts";

export interface Measure {
  /** For example "throughput". */
  readonly name: string;
  readonly better: "higher" | "lower";
  readonly ratios: readonly CaseRatio[];
}

export interface CaseRatio {
  /** The load, state or fault. */
  readonly name: string;
  /** The first side divided by the second. */
  readonly ratio: number;
  /** Without it, a difference must be at least 5%. */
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
export function conclusionOf({ first, second, measures, failures, doubts }: Comparison): string {
  const [wins, losses, open, all] = (["win", "loss", "open", "all"] as const).map((kind) =>
    listed(measures.flatMap((measure) => casesText(measure, kind))),
  );
  const failed = [...new Set(failures.map(({ side }) => side))].map((side) => {
    const names = [...new Set(failures.flatMap((one) => (one.side === side ? one.name : [])))];
    return `${side} failed in ${names.length > namedCasesMax ? `${names.length} cases` : listed(names)}`;
  });
  const reasons = [...failed, ...doubts].filter(Boolean).join("; ");
  const clear = [wins && `won in ${wins}`, losses && `lost in ${losses}`].filter(Boolean);
  const unclear = open
    ? `measured ${all}, but that is inconclusive`
    : `had no clear difference in ${all}`;
  const sentences = [
    all
      ? `Against ${second}, ${first} ${clear.join(". It ") || unclear}.`
      : `No figure of ${first} could be compared with ${second}.`,
    open && clear.length > 0 && `Inconclusive: ${open}.`,
    reasons && `Caution: ${reasons}.`,
  ];
  return sentences.filter(Boolean).join(" ");
}

export const conclusionLines = (conclusions: readonly string[]): readonly string[] =>
  conclusions.flatMap((text) => ["", ...wrap(`Verdict: ${text}`)]);

type Outcome = "win" | "loss" | "open" | "equal";

function outcomeOf({ better }: Measure, one: CaseRatio): Outcome {
  const { ratio, interval, isNoise, isInconclusive } = one;
  if (isNoise || (!interval && Math.max(ratio, 1 / ratio) < factorMin)) return "equal";
  if (isInconclusive) return "open";
  return ratio > 1 === (better === "higher") ? "win" : "loss";
}

/** The ratios of the cases with one outcome. Only losses are named. */
function casesText(measure: Measure, kind: Outcome | "all"): readonly string[] {
  const { name, better, ratios } = measure;
  const cases = ratios
    .filter((one) => kind === "all" || outcomeOf(measure, one) === kind)
    .sort((a, b) => a.ratio - b.ratio);
  const texts = cases.map(({ ratio, text }) => text ?? `${digits(ratio)}×`);
  const range = [...new Set([texts[0], texts.at(-1)])].join(" to ");
  if (cases.length === 0) return [];
  if (ratios.length === 1 || kind === "all") return [`${name} (${range})`];
  const count = `${cases.length} of ${ratios.length} cases`;
  if (kind !== "loss") return [`${name} (${count}${cases[0]?.text ? "" : `, ${range}`})`];
  const named = cases.map((one, at) => `${texts[at]} for ${one.name}`);
  if (better === "lower") named.reverse();
  return [
    `${name} (${cases.length > namedCasesMax ? `${count}, at worst ${named[0]}` : named.join("; ")})`,
  ];
}

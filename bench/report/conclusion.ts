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
  const wins = listed(measures.flatMap(winText));
  const losses = listed(measures.flatMap(lossText));
  const open = listed(measures.flatMap(inconclusiveText));
  const failed = [...new Set(failures.map(({ side }) => side))].map((side) => {
    const names = [...new Set(failures.flatMap((one) => (one.side === side ? one.name : [])))];
    return `${side} failed in ${names.length > namedCasesMax ? `${names.length} cases` : listed(names)}`;
  });
  const reasons = [...failed, ...doubts].filter(Boolean).join("; ");
  const clear = [wins && `won in ${wins}`, losses && `lost in ${losses}`].filter(Boolean);
  const all = listed(measures.flatMap(rangeText));
  const claims =
    clear.length > 0
      ? clear
      : [
          open
            ? `measured ${all}, but the result is inconclusive`
            : `had no clear difference in ${all}`,
        ];
  const sentences = all
    ? [
        `Against ${second}, ${first} ${claims.join(". It ")}.`,
        ...(open && clear.length > 0 ? [`Inconclusive: ${open}.`] : []),
      ]
    : [`No figure of ${first} could be compared with ${second}.`];
  return [...sentences, ...(reasons ? [`Caution: ${reasons}.`] : [])].join(" ");
}

export const conclusionLines = (conclusions: readonly string[]): readonly string[] =>
  conclusions.flatMap((text) => ["", ...wrap(`Verdict: ${text}`)]);

/** The clear wins or losses, the largest first. */
function clearCases({ better, ratios }: Measure, outcome: "win" | "loss"): readonly CaseRatio[] {
  const factorOf = ({ ratio }: CaseRatio): number =>
    (better === "higher") === (outcome === "win") ? ratio : 1 / ratio;
  return ratios
    .filter(
      (one) =>
        !one.isNoise && !one.isInconclusive && factorOf(one) >= (one.interval ? 1 : factorMin),
    )
    .sort((a, b) => factorOf(b) - factorOf(a));
}

const ratioText = ({ ratio, text }: CaseRatio): string => text ?? `${digits(ratio)}×`;

function rangeText({ name, ratios }: Measure): readonly string[] {
  const sorted = ratios.toSorted((a, b) => a.ratio - b.ratio);
  const ends = new Set([...sorted.slice(0, 1), ...sorted.slice(-1)].map(ratioText));
  return ends.size > 0 ? [`${name} (${[...ends].join(" to ")})`] : [];
}

/** The differences that would otherwise count. */
function inconclusiveText({ name, ratios }: Measure): readonly string[] {
  const cases = ratios.filter(
    ({ ratio, isNoise, isInconclusive }) =>
      isInconclusive && !isNoise && Math.max(ratio, 1 / ratio) >= factorMin,
  );
  if (cases[0] === undefined) return [];
  const text =
    ratios.length === 1 ? ratioText(cases[0]) : `${cases.length} of ${ratios.length} cases`;
  return [`${name} (${text})`];
}

function winText(measure: Measure): readonly string[] {
  const { name, ratios } = measure;
  const cases = clearCases(measure, "win").toSorted((a, b) => a.ratio - b.ratio);
  const [low, high] = [cases[0], cases.at(-1)];
  if (low === undefined || high === undefined) return [];
  if (ratios.length === 1) return [`${name} (${ratioText(low)})`];
  const range = low.text ? "" : `, ${[...new Set([low, high].map(ratioText))].join(" to ")}`;
  return [`${name} (${cases.length} of ${ratios.length} cases${range})`];
}

function lossText(measure: Measure): readonly string[] {
  const { name, ratios } = measure;
  const cases = clearCases(measure, "loss");
  if (cases.length === 0) return [];
  const texts = cases.map((one) => ratioText(one) + (ratios.length > 1 ? ` for ${one.name}` : ""));
  if (cases.length <= namedCasesMax) return [`${name} (${texts.join("; ")})`];
  return [`${name} (${cases.length} of ${ratios.length} cases, at worst ${texts[0]})`];
}

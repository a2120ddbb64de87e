import { ranAtOnce } from "../result.ts";
import { mixedRatesWarning, mixesRateDefinitions } from "../settings.ts";
import { findPairs, groupBy, type Side, unique } from "../sides.ts";
import { counted } from "../targets/setup.ts";
import { inconclusivePasses, type Limits } from "../thresholds.ts";
import { buildSentences } from "./answerSentences.ts";
import { buildTables } from "./answerTables.ts";
import { wrapSentences } from "./conclusion.ts";
import { describeLimits } from "./explanationTables.ts";
import { buildQuestion } from "./question.ts";
import { collectWarnings, differencesOfPair, failureTables } from "./summaryTables.ts";
import { type Table, textTable, wrap } from "./table.ts";
import { judgeTarget } from "./targetLines.ts";

export interface Answer {
  /** Whether each point meets the target, if there is one. */
  readonly targetLines: readonly string[];
  readonly tables: readonly Table[];
  readonly sentences: readonly string[];
  /** The most important warning comes first. */
  readonly warnings: readonly string[];
  /** What limited each point, according to --explain. */
  readonly bottlenecks: readonly string[];
}

/** A terminal's 25 lines must also hold the plan, the file names and a cluster's notices. */
const linesMax = 18;
const warningLinesMin = 2;

export function buildAnswer(results: Side, limits: Limits = {}): Answer {
  const question = buildQuestion(results, limits);
  const targets = judgeTarget(question, limits);
  return {
    targetLines: targets.map(({ line }) => line),
    tables: buildTables(results, question),
    sentences: buildSentences(results, question, targets),
    warnings: buildWarnings(results, limits),
    bottlenecks: describeLimits(results),
  };
}

function buildWarnings(results: Side, limits: Limits): readonly string[] {
  const warnings: string[] = [];

  const failures = failureTables(results)[0]?.rows ?? [];
  for (const sameKind of groupBy(failures, ([, text]) => text?.split(":")[0])) {
    warnings.push(describeFailures(sameKind));
  }

  for (const text of inconclusivePasses(results, limits)) warnings.push(`PASS: ${text}`);
  if (results.some(ranAtOnce)) {
    warnings.push("Both builds ran at once, so each was slower than it is alone.");
  }
  if (mixesRateDefinitions(results)) warnings.push(mixedRatesWarning);

  const loads = results.filter(({ section }) => section === undefined);
  const differences = findPairs(loads).flatMap(differencesOfPair);
  if (differences.length > 0) {
    const names = unique(differences.map(({ name }) => name));
    warnings.push(`Warning: the settings differ: ${names.join(", ")}`);
  }

  for (const { runs, text } of collectWarnings(results)) {
    const scope = runs.length < results.length ? ` (${counted(runs.length, "run")})` : "";
    warnings.push(`Warning: ${text}${scope}`);
  }
  return warnings;
}

/** Describes the first of the runs with one kind of failure. */
function describeFailures([first = [], ...others]: Table["rows"]): string {
  const [run, text = ""] = first;
  const summary = text.split("\n").slice(0, 2).join(": ");
  const more = others.length > 0 ? `, and ${others.length} more` : "";
  return `${summary} (${run}${more})`;
}

export function answerLines(answer: Answer): readonly string[] {
  if (answer.bottlenecks.length > 0) return explainedAnswerLines(answer);

  const { targetLines, tables, sentences, warnings } = answer;
  const opening = targetLines.flatMap((line) => wrap(line));
  // A table begins with an empty line.
  const tableLines = tables.flatMap(textTable).slice(opening.length > 0 ? 0 : 1);
  const figureLines = [...opening, ...tableLines];
  const textLines = sentences.flatMap(wrapSentences);

  const isFull = figureLines.length + textLines.length + warningLinesMin >= linesMax;
  const hasGap = warnings.length > 0 ? !isFull : textLines.length > 0;
  const gap = hasGap && figureLines.length > 0 ? [""] : [];

  const lines = [...figureLines, ...gap, ...textLines];
  const freeLines = Math.max(warningLinesMin, linesMax - lines.length);
  return [...lines, ...fitWarnings(warnings, freeLines)];
}

/** The output of --explain is longer than a screen, so it ends with the limits and the verdict. */
function explainedAnswerLines(answer: Answer): readonly string[] {
  const { targetLines, tables, sentences, warnings, bottlenecks } = answer;
  const paragraphs = [
    tables.flatMap(textTable).slice(1),
    warnings.flatMap((text) => wrap(text)),
    bottlenecks.flatMap((text) => wrap(text)),
    [...targetLines.flatMap((text) => wrap(text)), ...sentences.flatMap(wrapSentences)],
  ];
  return paragraphs.flatMap((lines) => (lines.length > 0 ? ["", ...lines] : [])).slice(1);
}

/** The first warning is shown even if it does not fit. */
function fitWarnings(warnings: readonly string[], freeLines: number): readonly string[] {
  const shown = warnings.map((warning) => wrap(warning));
  if (shown.length === 1 || shown.flat().length <= freeLines) return shown.flat();

  while (shown.length > 1 && shown.flat().length >= freeLines) shown.pop();
  const omitted = counted(warnings.length - shown.length, "more warning");
  return [...shown.flat(), `See --verbose or the report for ${omitted}.`];
}

// Prints results as they arrive, writes the output files and sets the exit code.

import {
  accessSync,
  constants,
  existsSync,
  mkdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { fileErrorReason } from "../../src/base/fileError.ts";
import { hasLists, type ListOptions, markUnfinished } from "../failedPoints.ts";
import { interrupted, onInterruptedExit } from "../interrupt.ts";
import { type MachineFacts, machineFacts } from "../measure/machine.ts";
import type { BenchOptions, OutputOptions } from "../options.ts";
import type { BenchResult, OnResult } from "../result.ts";
import { usesExisting } from "../targets/openTarget.ts";
import { inconclusivePasses, type Limits, targetViolations, violations } from "../thresholds.ts";
import { type Answer, answerLines, buildAnswer } from "./answer.ts";
import { summaryCharts } from "./charts.ts";
import { conclusionLines, markdownSentences } from "./conclusion.ts";
import { formatCsv } from "./csv.ts";
import { briefExplanationTables, explanationTables, noteLines } from "./explanationTables.ts";
import { experimentTables } from "./figures.ts";
import { htmlReport } from "./html.ts";
import { pointOperationTables } from "./operationTables.ts";
import { standaloneSvg } from "./picture.ts";
import { briefLines, detailLines } from "./runText.ts";
import { setupTables, summaryTables } from "./summaryTables.ts";
import type { Chart } from "./svg.ts";
import { machineLine, markdownTable, type Table, textTable } from "./table.ts";
import { keepEarlierOutput, outputTypes, writeOutput } from "./writeOutput.ts";

interface Invocation {
  /** The name of the command, and of the files that --out writes. */
  readonly name: string;
  readonly commandLine: string;
  /** Where the results were measured. Default: this machine. */
  readonly machine?: MachineFacts;
}

interface Report {
  readonly records: readonly object[];
  readonly tables: readonly Table[];
  /** There is one conclusion for each peer. */
  readonly conclusions: readonly string[];
  readonly html: string;
  readonly charts?: readonly Chart[];
  readonly csv?: string;
  /** An answer is printed instead of the conclusions. */
  readonly answer?: Answer;
  /** The findings of --explain, which are printed even if the other details are not. */
  readonly findings?: readonly string[];
  /** The notes of --explain, unless the details of each run have them. */
  readonly notes?: readonly string[];
}

export class Output {
  readonly machine: MachineFacts;
  readonly isAnswerOnly: boolean;
  readonly #invocation: Invocation;
  readonly #options: OutputOptions;

  /** Checks the output paths, so that an invalid path does not waste a long run. */
  constructor(invocation: Invocation, options: OutputOptions) {
    const { name, machine = machineFacts() } = invocation;
    const { out, report, json } = options;
    this.machine = machine;
    this.isAnswerOnly = showsAnswerOnly(options);
    this.#invocation = invocation;
    this.#options = options;

    if (report !== undefined) checkWritable("--report", report);
    if (out !== undefined) {
      for (const type of outputTypes) checkWritable("--out", join(out, `${name}.${type}`));
    }

    if (!json && !this.isAnswerOnly) console.log(machineLine(machine));
  }

  print(record: object, lines: readonly string[]): void {
    if (this.#options.json) console.log(JSON.stringify(record));
    else if (!this.isAnswerOnly) console.log(lines.join("\n"));
  }

  finish(content: Report, printed = content.tables): void {
    const { records, tables, conclusions, html, charts = [], csv, answer } = content;
    const { findings = [], notes = [] } = content;
    const { json, report, out } = this.#options;
    const { name, commandLine } = this.#invocation;

    const ending = answer ? ["", ...answerLines(answer)] : conclusionLines(conclusions);
    const isNew = (table: Table): boolean =>
      !answer?.tables.some((other) => isDeepStrictEqual(other, table));
    const tableLines = printed.filter(isNew).flatMap(textTable);
    const details = this.isAnswerOnly && answer ? findings : [...tableLines, ...notes];
    const lines = [...details, ...ending].slice(this.isAnswerOnly ? 1 : 0);
    if (!json && lines.length > 0) console.log(lines.join("\n"));

    if (out !== undefined) keepEarlierOutput(out, name);
    if (report !== undefined) writeOutput(report, html);
    if (out === undefined) return;

    const heading = `    ${commandLine.replaceAll("\n", " ")}\n\n${machineLine(this.machine)}\n`;
    const sentences = answer ? [...answer.targetLines, ...answer.sentences] : [];
    const files = {
      jsonl: records.map((record) => `${JSON.stringify(record)}\n`).join(""),
      md: [
        heading,
        ...sentences.map((text) => `${markdownSentences(text)}\n`),
        ...tables.map(markdownTable),
        ...conclusions.map((text) => `**Verdict:** ${markdownSentences(text)}\n`),
      ].join("\n"),
      html,
      ...(charts.length > 0 && { svg: standaloneSvg(charts) }),
      ...(csv && { csv }),
    };

    for (const [type, text] of Object.entries(files)) {
      writeOutput(join(out, `${name}.${type}`), text);
    }
    console.error(`Wrote ${join(out, name)}.{${Object.keys(files)}}`);
  }
}

/** Creates the directory, and leaves an existing file unchanged. */
export function checkWritable(flag: string, file: string): void {
  try {
    if (!existsSync(dirname(file))) mkdirSync(dirname(file), { recursive: true });

    if (existsSync(file)) {
      if (statSync(file).isDirectory()) throw new Error("it is a directory");
      if (flag !== "--out" && file.endsWith(".jsonl")) {
        throw new Error("it would replace a file of results");
      }
      accessSync(file, constants.W_OK);
    } else {
      writeFileSync(file, "");
      rmSync(file);
    }
  } catch (cause) {
    throw new Error(`${flag}: cannot write "${file}": ${fileErrorReason(cause)}`, { cause });
  }
}

/** The details of --profile are what its user has asked for. */
export const showsAnswerOnly = (options: OutputOptions & Pick<BenchOptions, "profile">): boolean =>
  process.stdout.isTTY && !options.verbose && !options.profile;

export function failIfViolated(
  results: readonly BenchResult[],
  limits: Limits & OutputOptions,
): void {
  // Without --json, these lines are a part of the answer.
  if (limits.json) {
    for (const text of inconclusivePasses(results, limits)) console.error(`PASS: ${text}`);
  }

  // Requests that fail during the event of an experiment are one of its results.
  const checked = results.map((run) => (run.figures ? { ...run, errors: {} } : run));
  // At a terminal, the answer has just said which points miss the target.
  const isOnScreen = showsAnswerOnly(limits) && process.stderr.isTTY && !limits.json;
  const loads = checked.filter(({ section }) => section === undefined);
  const shown = isOnScreen ? targetViolations(loads, limits) : [];

  for (const violation of new Set(violations(checked, limits))) {
    if (!shown.includes(violation)) console.error(`FAIL: ${violation}`);
    process.exitCode = 1;
  }
}

/** The failure of one point of a list leaves the finished points valid. */
function markPartial(
  results: readonly BenchResult[],
  options: ListOptions,
): readonly BenchResult[] {
  const arePoints = hasLists(options) && results.every(({ section }) => section === undefined);
  if (arePoints && !interrupted.aborted) return markUnfinished(results, options.rounds);
  return results.map((result) => ({ ...result, isPartial: true }));
}

/** The details already include the table of operations of each point. */
function withoutOperations(answer: Answer, results: readonly BenchResult[]): Answer {
  const shown = pointOperationTables(results).map(({ title }) => title);
  return { ...answer, tables: answer.tables.filter(({ title }) => !shown.includes(title)) };
}

/** Like a table, the notes begin with an empty line. */
function listFindings(
  results: readonly BenchResult[],
  tables: readonly Table[],
): readonly string[] {
  const notes = noteLines(results);
  return [...(notes.length > 0 ? ["", ...notes] : []), ...tables.flatMap(textTable)];
}

export async function reportResults(
  invocation: Invocation,
  options: OutputOptions & Limits & ListOptions & { readonly only?: string },
  run: (onResult: OnResult) => Promise<void>,
): Promise<void> {
  const { name, commandLine: command } = invocation;
  const output = new Output(invocation, options);
  const results: BenchResult[] = [];
  let isBrief = name === "headline";
  let isFinished = false;

  const finish = (isPartial: boolean): void => {
    if (isFinished || results.length === 0) return;
    isFinished = true;

    const records = isPartial ? markPartial(results, options) : results;
    const explained = options.verbose
      ? explanationTables(records)
      : briefExplanationTables(records);
    const summary = summaryTables(records);
    // The details of a single run are already on the screen.
    const isShown = !isBrief && results.length === 1 && (!isPartial || results[0]?.stopped);
    const answer = buildAnswer(records, options);

    const report = {
      records,
      tables: [...explanationTables(records), ...summary, ...experimentTables(records)],
      conclusions: [],
      answer: output.isAnswerOnly || isBrief ? answer : withoutOperations(answer, records),
      findings: listFindings(records, explained),
      notes: isBrief ? listFindings(records, []) : [],
      html: htmlReport(records, options),
      charts: summaryCharts(records),
      csv: formatCsv(records),
    };
    output.finish(report, [...explained, ...(isShown ? setupTables(records) : summary)]);
  };

  using _ = onInterruptedExit(() => finish(true));
  try {
    await run((measured) => {
      const result = { ...measured, command, machine: output.machine };
      isBrief ||= result.section === "capacity" || result.section === "experiment";
      results.push(result);
      output.print(result, isBrief || result.section ? briefLines(result) : detailLines(result));
      interrupted.throwIfAborted();
      if (result.stopped === undefined) return;

      // The other points of a list have their own clusters, unless they share an existing one.
      const continues = hasLists(options) && !usesExisting(options) && !result.section;
      if (!continues) throw new Error(`FAIL: ${result.name}: ${result.row}: ${result.stopped}`);
    });
    finish(false);
  } finally {
    // Completed runs are kept even if a later one fails.
    finish(true);
  }

  if (results.length === 0 && options.only !== undefined) {
    throw new Error(`--only must match a row; received "${options.only}"`);
  }
  failIfViolated(results, options);
}

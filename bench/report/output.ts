// Prints results as they arrive, writes the output files and sets the exit code.
import { accessSync, constants, mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { type MachineFacts, machineFacts } from "../measure/machine.ts";
import type { OutputOptions } from "../options.ts";
import type { BenchResult, OnResult } from "../result.ts";
import { type Limits, violations } from "../thresholds.ts";
import { summaryChart } from "./charts.ts";
import { htmlReport } from "./html.ts";
import { standaloneSvg } from "./picture.ts";
import { briefLines, detailLines } from "./runText.ts";
import { summaryTables } from "./summaryTables.ts";
import { machineLine, markdownTable, type Table, textTable } from "./table.ts";

interface Invocation {
  /** Of the command, and of the files that --out writes. */
  readonly name: string;
  readonly commandLine: string;
}

interface Report {
  readonly records: readonly object[];
  readonly tables: readonly Table[];
  readonly html: string;
  readonly chart?: string;
}

export class Output {
  readonly machine: MachineFacts = machineFacts();
  readonly #invocation: Invocation;
  readonly #options: OutputOptions;

  /** Checks the output paths, so that an invalid path does not waste a long run. */
  constructor(invocation: Invocation, options: OutputOptions) {
    this.#invocation = invocation;
    this.#options = options;
    for (const folder of [options.out, options.report && dirname(options.report)]) {
      if (folder === undefined) continue;
      mkdirSync(folder, { recursive: true });
      accessSync(folder, constants.W_OK);
    }
    if (!options.json) console.log(machineLine(this.machine));
  }

  print(record: object, lines: readonly string[]): void {
    console.log(this.#options.json ? JSON.stringify(record) : lines.join("\n"));
  }

  finish({ records, tables, html, chart }: Report, printsTables = true): void {
    const { json, report, out } = this.#options;
    const { name, commandLine } = this.#invocation;
    if (!json && printsTables) console.log(tables.flatMap(textTable).join("\n"));
    if (report !== undefined) writeFileSync(report, html);
    if (out === undefined) return;
    const heading = `    ${commandLine.replaceAll("\n", " ")}\n\n${machineLine(this.machine)}\n`;
    const files = {
      jsonl: records.map((record) => `${JSON.stringify(record)}\n`).join(""),
      md: [heading, ...tables.map(markdownTable)].join("\n"),
      html,
      ...(chart && { svg: standaloneSvg(chart) }),
    };
    for (const [type, text] of Object.entries(files))
      writeFileSync(join(out, `${name}.${type}`), text);
    console.error(`\nWrote ${join(out, name)}.{${Object.keys(files)}}`);
  }
}

export async function reportResults(
  invocation: Invocation,
  options: OutputOptions & Limits & { readonly only?: string },
  run: (onResult: OnResult) => Promise<void>,
): Promise<void> {
  const { name, commandLine: command } = invocation;
  const output = new Output(invocation, options);
  const results: BenchResult[] = [];
  let isBrief = name === "headline";
  try {
    await run((measured) => {
      const result = { ...measured, command, machine: output.machine };
      isBrief ||= result.section === "capacity";
      results.push(result);
      output.print(result, isBrief || result.section ? briefLines(result) : detailLines(result));
    });
  } finally {
    // Completed runs are kept even if a later one fails.
    if (results.length > 0) {
      const report = {
        records: results,
        tables: summaryTables(results),
        html: htmlReport(results, command),
        chart: summaryChart(results),
      };
      output.finish(report, isBrief || results.length > 1);
    }
  }
  if (results.length === 0) throw new Error(`--only must match a row; received "${options.only}"`);
  for (const violation of violations(results, options)) {
    console.error(`FAIL: ${violation}`);
    process.exitCode = 1;
  }
}

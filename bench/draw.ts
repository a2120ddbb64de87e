// bench draw: writes the report or the chart of saved results.
import { isResult, matchRows, readRecords } from "./compare.ts";
import { isTrial, reportSavedTrials, type Trial } from "./failover/report.ts";
import { htmlReport } from "./report/html.ts";
import { checkWritable } from "./report/output.ts";
import { ratioPicture, standaloneSvg } from "./report/picture.ts";
import { writeOutput } from "./report/writeOutput.ts";
import type { BenchResult } from "./result.ts";
import { separateBySettings } from "./sides.ts";

interface DrawOptions {
  readonly report?: string;
  readonly picture?: string;
}

const isRecord = (value: unknown): value is BenchResult | Trial =>
  isResult(value) || isTrial(value);

export function drawFiles(files: readonly string[], { report, picture }: DrawOptions): void {
  if (report === undefined && picture === undefined) {
    throw new Error("draw requires --report FILE.html or --picture FILE.svg");
  }

  const records = files.flatMap((file) => readRecords(file, isRecord));
  const trials = records.filter(isTrial);
  const results = separateBySettings(matchRows(records.filter(isResult)));
  if (trials.length > 0 && results.length > 0) {
    throw new Error(
      "the results of failover must be drawn separately from those of other commands",
    );
  }
  if (report !== undefined) checkWritable("--report", report);
  if (picture !== undefined) checkWritable("--picture", picture);

  const failover = trials.length > 0 ? reportSavedTrials(trials) : undefined;
  if (report !== undefined) writeOutput(report, failover?.html ?? htmlReport(results));
  if (picture !== undefined) {
    writeOutput(picture, failover ? standaloneSvg(failover.charts) : ratioPicture(results));
  }
}

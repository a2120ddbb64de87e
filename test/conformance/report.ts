// Counts and formats the results, and decides whether the command succeeds.
import type { Verdict } from "./verdict.ts";

export interface TestResult extends Verdict {
  readonly name: string;
  readonly logFile: string;
  readonly seconds: number;
  readonly isAdapted: boolean;
  /** Whether some of its subtests are omitted or skip themselves. */
  readonly isPartial: boolean;
  readonly startedServer: boolean;
}

export interface SuiteReport {
  readonly title: string;
  readonly total: number;
  readonly unselected: number;
  readonly omitted: number;
  readonly results: readonly TestResult[];
  readonly stalePatterns: readonly string[];
}

export function formatResult({ outcome, name, seconds, problems, logFile }: TestResult): string {
  const details = outcome === "FAILED" ? [...problems, logFile] : [];
  return [`${outcome}: ${name} (${seconds.toFixed(1)} s)`, ...details].join("\n    ");
}

export function formatCounts(report: SuiteReport): string {
  const select = (outcome: Verdict["outcome"]): TestResult[] =>
    report.results.filter((result) => result.outcome === outcome);
  const passed = select("passed");

  const counts = {
    tests: report.total,
    passed: passed.length,
    "  of them adapted": passed.filter((result) => result.isAdapted).length,
    "  of them without some subtests": passed.filter((result) => result.isPartial).length,
    "  of them without a server": passed.filter((result) => !result.startedServer).length,
    "failed as expected": select("failed as expected").length,
    "failed unexpectedly": select("FAILED").length,
    "skipped themselves": select("skipped").length,
    omitted: report.omitted,
    "not selected": report.unselected,
  };
  const rows = Object.entries(counts).map(
    ([label, count]) => `  ${label.padEnd(32)}${String(count).padStart(4)}`,
  );
  return [report.title, ...rows].join("\n");
}

/** The command succeeds only if this list is empty. */
export function listProblems(reports: readonly SuiteReport[]): string[] {
  const results = reports.flatMap((report) => report.results);
  const problems = results.filter((result) => result.outcome === "FAILED").map(formatResult);

  for (const pattern of reports.flatMap((report) => report.stalePatterns)) {
    problems.push(`Stale entry in exceptions.ts: ${pattern} applies to no test.`);
  }
  if (results.length === 0) problems.push("No test ran; all selected tests are omitted.");
  return problems;
}

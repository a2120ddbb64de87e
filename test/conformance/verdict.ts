// Decides from a Go test's output whether it did what exceptions.ts expects of it.
import { concernsTest, type Exception, findPatterns, type GoTest, matchesName } from "./rules.ts";

export interface TestRun {
  readonly output: string;
  /** It is null if a signal ended the test. */
  readonly exitCode: number | null;
}

export interface Verdict {
  readonly outcome: "passed" | "failed as expected" | "skipped" | "FAILED";
  readonly problems: readonly string[];
}

/** PASS, FAIL or SKIP, by the name of a test or subtest. */
type Results = ReadonlyMap<string, string>;

export function checkRun(test: GoTest, run: TestRun, exceptions: readonly Exception[]): Verdict {
  const results = parseResults(run.output);
  const result = results.get(test.name);
  const problems = findIncompleteness(test, run, results);
  if (problems.length > 0) return { outcome: "FAILED", problems };

  problems.push(
    ...compareWithList("fail", listFailures(results), findPatterns(exceptions, "fails", test)),
    ...compareWithList("skip", listNames(results, "SKIP"), findPatterns(exceptions, "skips", test)),
  );
  if (result === "FAIL") {
    problems.push(...findOtherCauses(test, run.output, exceptions));
  } else if (run.exitCode !== 0) {
    problems.push(`the test program ended with ${run.exitCode ?? "a signal"}`);
  }

  if (problems.length > 0) return { outcome: "FAILED", problems };
  if (result === "FAIL") return { outcome: "failed as expected", problems };
  return { outcome: result === "SKIP" ? "skipped" : "passed", problems };
}

function parseResults(output: string): Results {
  const lines = output.matchAll(/--- (PASS|FAIL|SKIP): (\S+) \([\d.]+s\)$/gm);
  return new Map([...lines].map(([, result = "", name = ""]) => [name, result]));
}

/** A crash or a timeout is never an expected failure, because it hides the remaining results. */
function findIncompleteness(test: GoTest, { output }: TestRun, results: Results): string[] {
  const panic = output.match(/^panic: .*/m) ?? [];
  const started = new Set([test.name, ...(output.match(/(?<=^=== RUN +)\S+/gm) ?? [])]);
  const silent = [...started].find((name) => !results.has(name));
  return silent === undefined ? [...panic] : [`${silent} reported no result`, ...panic];
}

function listNames(results: Results, result: string): string[] {
  return [...results.keys()].filter((name) => results.get(name) === result);
}

/** A failed subtest also fails its parents, which need no entries of their own. */
function listFailures(results: Results): string[] {
  const failed = listNames(results, "FAIL");
  return failed.filter((name) => !failed.some((other) => other.startsWith(`${name}/`)));
}

function compareWithList(
  verb: "fail" | "skip",
  names: readonly string[],
  patterns: readonly string[],
): string[] {
  const unlisted = names.filter((name) => !patterns.some((pattern) => matchesName(pattern, name)));
  const stale = patterns.filter((pattern) => !names.some((name) => matchesName(pattern, name)));
  return [
    ...unlisted.map((name) => `${name} was not expected to ${verb}`),
    ...stale.map((pattern) => `stale entry: ${pattern} did not ${verb}`),
  ];
}

function findOtherCauses(test: GoTest, output: string, exceptions: readonly Exception[]): string[] {
  return exceptions
    .filter((entry) => entry.kind === "fails")
    .filter((entry) => entry.tests.some((pattern) => concernsTest(pattern, test)))
    .filter((entry) => !entry.output.test(output))
    .map((entry) => `it failed for another reason: its output lacks ${entry.output}`);
}

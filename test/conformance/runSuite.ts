// Runs the selected tests of a suite, several at once, and prints each result as it arrives.
import { join } from "node:path";
import type { CompiledSuite } from "./compile.ts";
import type { Downloads } from "./download.ts";
import { exceptions } from "./exceptions.ts";
import type { Options } from "./options.ts";
import { formatResult, type SuiteReport, type TestResult } from "./report.ts";
import {
  buildSkipFlag,
  findPatterns,
  findStalePatterns,
  type GoTest,
  isOmitted,
  matchesName,
} from "./rules.ts";
import { runTest } from "./runTest.ts";
import type { Suite } from "./suites.ts";
import { checkRun } from "./verdict.ts";

export async function runSuite(
  suite: Suite & CompiledSuite,
  downloads: Downloads,
  options: Options,
): Promise<SuiteReport> {
  const listed = exceptions[suite.name];
  const entries = listed.filter((entry) => !(options.runOmitted && entry.kind === "omitted"));
  const selected = suite.tests.filter((test) =>
    options.tests.some((pattern) => matchesName(pattern, test.name)),
  );
  const included = selected.filter((test) => !isOmitted(entries, test));
  const results: TestResult[] = [];

  async function runAndRecord(test: GoTest): Promise<void> {
    const { name } = test;
    const logFile = join(options.workDir, "logs", options.server, suite.name, `${name}.log`);
    const skipFlag = buildSkipFlag(entries, test);
    const startMs = performance.now();
    const run = await runTest(
      { program: suite.program, name, skipFlag, logFile },
      downloads,
      options,
    );

    const result: TestResult = {
      ...checkRun(test, run, entries),
      name: `${suite.name} ${name}`,
      logFile,
      seconds: (performance.now() - startMs) / 1000,
      isAdapted: findPatterns(entries, "adapted", test).length > 0,
      isPartial: skipFlag !== "" || findPatterns(entries, "skips", test).length > 0,
      startedServer: run.startedServer,
    };
    results.push(result);
    console.log(formatResult(result));
  }

  const alone = included.filter((test) => suite.runAlone?.test(test.name));
  const together = included.filter((test) => !alone.includes(test));
  await runConcurrently(together, options.jobs, runAndRecord);
  await runConcurrently(alone, 1, runAndRecord);

  return {
    title: `${suite.name}: ${suite.module.path}/${suite.directory} ${suite.module.version}`,
    total: suite.tests.length,
    unselected: suite.tests.length - selected.length,
    omitted: selected.length - included.length,
    results,
    stalePatterns: findStalePatterns(listed, suite.tests),
  };
}

async function runConcurrently(
  tests: readonly GoTest[],
  jobs: number,
  run: (test: GoTest) => Promise<void>,
): Promise<void> {
  // The jobs share one iterator, so each test runs once.
  const queue = tests.values();
  async function work(): Promise<void> {
    for (const test of queue) await run(test);
  }
  await Promise.all(Array.from({ length: jobs }, work));
}

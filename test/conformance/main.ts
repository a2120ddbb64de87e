// npm run test:conformance: runs etcd's and Kubernetes' own tests against this checkout.
import { constants } from "node:os";
import { compileSuite } from "./compile.ts";
import { download } from "./download.ts";
import { exceptions } from "./exceptions.ts";
import { type Options, readOptions } from "./options.ts";
import { formatCounts, listProblems, type SuiteReport } from "./report.ts";
import { matchesName } from "./rules.ts";
import { runSuite } from "./runSuite.ts";
import { suites } from "./suites.ts";
import { checkRequirements, SetupError } from "./system.ts";

async function runSuites(options: Options): Promise<SuiteReport[]> {
  const selected = suites.filter((suite) => matchesName(options.suite, suite.name));
  if (selected.length === 0) {
    const names = suites.map((suite) => suite.name).join(", ");
    throw new SetupError(`--suite must be one of ${names}, got "${options.suite}"`);
  }

  checkRequirements();
  const downloads = download(options.workDir);
  const compiled = selected.map((suite) => ({
    ...suite,
    ...compileSuite(suite, exceptions[suite.name], options.workDir),
  }));

  const tests = compiled.flatMap((suite) => suite.tests);
  for (const pattern of options.tests) {
    if (!tests.some((test) => matchesName(pattern, test.name))) {
      throw new SetupError(`No test is named "${pattern}".`);
    }
  }

  // Each running test removes its directory in a listener of "exit".
  process.setMaxListeners(process.getMaxListeners() + options.jobs);
  for (const signal of ["SIGINT", "SIGTERM"] as const) {
    process.once(signal, () => process.exit(128 + constants.signals[signal]));
  }

  const reports: SuiteReport[] = [];
  for (const suite of compiled) reports.push(await runSuite(suite, downloads, options));
  return reports;
}

try {
  const options = readOptions(process.argv.slice(2));
  const reports = await runSuites(options);
  const problems = listProblems(reports);

  const minutes = (process.uptime() / 60).toFixed(1);
  const subject = options.executable ?? options.server;
  console.log(`\nTested ${subject} in ${minutes} minutes, with Node ${process.version}.`);
  for (const report of reports) console.log(`\n${formatCounts(report)}`);
  console.log("\ntest/conformance/exceptions.ts gives the reason for each exception.");
  console.log(problems.length > 0 ? problems.join("\n") : "Every result is as expected.");
  process.exitCode = problems.length > 0 ? 1 : 0;
} catch (error) {
  if (!(error instanceof SetupError)) throw error;
  console.error(error.message);
  process.exitCode = 2;
}

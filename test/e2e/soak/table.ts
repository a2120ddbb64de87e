// Runs the rows of the table with one memory budget. A cluster is reused while it stays healthy.
import { Unavailable } from "../../../bench/conditions/unavailable.ts";
import { errorMessage } from "../../../src/base/builtins.ts";
import { standardLayout } from "./disturbances/layouts.ts";
import { type BudgetName, memoryLimitOf } from "./memoryLimit.ts";
import { ProductionCluster } from "./productionCluster.ts";
import { type RowResult, reportOf } from "./report.ts";
import { type Disturbance, Trial } from "./trial.ts";

interface TableOptions {
  readonly rows: readonly Disturbance[];
  readonly deadlineMs: number;
  readonly isVerbose: boolean;
}

/** Prints the progress to stderr and the table to stdout. @returns false after a failure. */
export async function runTable(
  budget: BudgetName,
  { rows, deadlineMs, isVerbose }: TableOptions,
): Promise<boolean> {
  const limit = memoryLimitOf(budget);
  const results: RowResult[] = [];
  let cluster: ProductionCluster | undefined;
  for (const [at, row] of rows.entries()) {
    const startMs = performance.now();
    let result: RowResult = { name: row.name, passed: new Set(), failures: new Map() };
    let isReusable = false;
    try {
      if (process.platform !== "linux") throw new Unavailable("the table requires Linux");
      cluster ??= await ProductionCluster.start(limit, row.layout ?? standardLayout);
      ({ result, isReusable } = await Trial.run(row, cluster, deadlineMs));
      if (isVerbose && result.failures.size > 0) console.error(cluster.output);
    } catch (error) {
      if (error instanceof Unavailable) {
        result = { ...result, notRun: error.message };
      } else {
        console.error(error);
        const reason = `the cluster did not start: ${errorMessage(error)}`;
        result = {
          ...result,
          failures: new Map([
            ["members", reason],
            ["own", reason],
          ]),
        };
      }
    }
    if (!isReusable || rows[at + 1]?.layout !== row.layout || at + 1 === rows.length) {
      await cluster?.[Symbol.asyncDispose]();
      cluster = undefined;
    }
    results.push(result);
    const seconds = Math.round((performance.now() - startMs) / 1000);
    console.error(`${budget} ${row.name}: ${seconds} s`);
    for (const [column, reason] of result.failures) console.error(`  ${column}: ${reason}`);
  }
  const { lines, isAcceptable } = reportOf(limit.description, results);
  console.log(`\n${lines.join("\n")}\n`);
  return isAcceptable;
}

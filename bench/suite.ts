// The whole table: the first calls after a start, warm rows, and a start over many keys.
import type { BenchOptions } from "./options.ts";
import type { BenchResult } from "./result.ts";
import { Contest } from "./rounds.ts";
import { freshRows, rowName, suiteRows } from "./rows.ts";
import { startResults } from "./scale/restart.ts";

export interface SuiteOptions extends BenchOptions {
  readonly scale: number;
  readonly only?: string;
  readonly startKeys: number;
}

export async function runSuite(
  options: SuiteOptions,
  onResult: (result: BenchResult) => void,
): Promise<void> {
  const { only = "", peer, startKeys } = options;
  if (peer?.startsWith("zookeeper")) throw new Error("--peer zookeeper goes with put and range");
  // Clusters that others have started, or whose folder is kept, cannot begin anew.
  const canStart = options.endpoints.length + options.against.length === 0 && !options.dataDir;
  {
    await using contest = new Contest(options, onResult);
    for (const fresh of freshRows)
      if (canStart && fresh.when.includes(only)) await contest.playFresh(fresh);
    for (const { verb, options: own } of suiteRows) {
      const row = { ...options, ...own, total: (own.total ?? options.total) * options.scale };
      if (rowName(verb, row).includes(only)) await contest.play(verb, row);
    }
  }
  const canRestart = canStart && !options.memory && (peer?.startsWith("etcd") ?? true);
  if (canRestart && startKeys > 0 && "start".includes(only))
    for await (const result of startResults({ keys: startKeys, peer })) onResult(result);
}

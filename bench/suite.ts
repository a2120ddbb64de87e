// The rows of `bench headline` and of the longer `bench suite`.

import { setTimeout as delay } from "node:timers/promises";
import { measureCost, timedCostMs } from "./cost.ts";
import type { BenchOptions, LoadKind } from "./options.ts";
import { runSteps, type Step } from "./report/progress.ts";
import { wrap } from "./report/table.ts";
import { type OnResult, rowName } from "./result.ts";
import { startResults } from "./scale/restart.ts";
import { Session } from "./session.ts";
import { usesExisting } from "./targets/openTarget.ts";
import { alternating } from "./turns.ts";
import { loadWorkload } from "./workloads/file.ts";

export interface SuiteOptions extends BenchOptions {
  readonly quick?: boolean;
  readonly scale?: number;
  readonly only?: string;
  readonly startKeys?: number;
}

type Row = Partial<BenchOptions> & { readonly verb: LoadKind; readonly total: number };

/** The first requests that a new cluster receives. */
interface ColdStart {
  readonly when: string;
  readonly idleMs: number;
  readonly verbs: readonly LoadKind[];
}

const atOnce: ColdStart = { when: "first calls", idleMs: 0, verbs: ["put", "range"] };
const afterIdle: ColdStart = { ...atOnce, when: "first calls after 10 s", idleMs: 10_000 };

const defaultDurationMs = 5_000;
/** Typical durations of work without a fixed length, used to estimate the remaining time. */
const typicalMs = { clusterStart: 2_000, betweenRuns: 400, coldRun: 1_000, restartPerKey: 0.02 };
/** The warm-ups in multiples of a run. The first row also warms up the code that all share. */
const warmUps = { full: { first: 1.6, later: 0.4 }, quick: { first: 4, later: 1.5 } };

const quickNotice =
  "A quick comparison has short runs of three loads, so small differences are noise. It omits mixed workloads, watches, the first requests after a start, and the cost at low load. Run it without --quick for those.";

/** @param total length of a run with the Go client, which has no duration. */
function row(
  verb: LoadKind,
  clients: number,
  total: number,
  more: Partial<BenchOptions> = {},
): Row {
  return { verb, clients, conns: Math.max(1, clients / 10), total, warmup: total, ...more };
}

const workloadRow = (name: string): Row => row("run", 100, 0, { workload: loadWorkload(name) });

const quickRows: readonly Row[] = [
  row("put", 100, 60_000),
  row("put", 1, 5_000),
  row("range", 100, 120_000),
];

const headlineRows = (): readonly Row[] => [
  // This row is first, so that its compactions need not remove the history of other rows.
  workloadRow("kubernetes"),
  workloadRow("ycsb-a"),
  ...quickRows,
  row("watch", 20, 10_000, { conns: 10 }),
];

const additionalRows = (): readonly Row[] => [
  ...["ycsb-e", "discovery", "locks"].map(workloadRow),
  row("put", 1_000, 120_000),
  row("range", 1_000, 160_000),
  row("range", 1, 12_000),
  row("range", 100, 240_000, { serializable: true }),
  row("range", 1_000, 240_000, { serializable: true }),
  row("txn-put", 100, 60_000),
  row("txn-put", 100, 60_000, { compare: true }),
  row("lease-keepalive", 100, 160_000),
  row("watch", 1, 3_000, { conns: 10 }),
  row("put", 100, 15_000, { rate: 3_000 }),
  // This row is last, because it overwrites the keys of other rows.
  row("range", 10, 4_000, { conns: 10, valSize: 1 << 20, keySpace: 20 }),
];

export async function runHeadline(options: SuiteOptions, onResult: OnResult): Promise<void> {
  if (options.quick) {
    console.error(wrap(quickNotice).join("\n"));
    return await runRows(quickRows, options, onResult, []);
  }

  await runRows(headlineRows(), options, onResult, [
    ...coldStartSteps(options, { ...atOnce, verbs: ["put"] }, onResult),
    ...costSteps(options, onResult),
  ]);
}

export async function runSuite(options: SuiteOptions, onResult: OnResult): Promise<void> {
  await runRows([...headlineRows(), ...additionalRows()], options, onResult, [
    ...coldStartSteps(options, atOnce, onResult),
    ...costSteps(options, onResult),
    ...coldStartSteps(options, afterIdle, onResult),
    ...restartSteps(options, onResult),
  ]);
}

const countClusters = ({ peer, against }: SuiteOptions): number => (peer || against ? 2 : 1);

const durationOf = ({ duration = defaultDurationMs, scale = 1 }: SuiteOptions): number =>
  duration * scale;

/** @param later steps with their own clusters, which start after those of the rows have ended. */
async function runRows(
  rows: readonly Row[],
  options: SuiteOptions,
  onResult: OnResult,
  later: readonly Step[],
): Promise<void> {
  const { only = "", scale = 1, peer, client, rounds, quick } = options;
  if (peer?.startsWith("zookeeper")) {
    throw new Error("--peer zookeeper supports only put and range");
  }

  const duration = durationOf(options);
  const warmUp = quick ? warmUps.quick : warmUps.full;
  const formatTitle = (one: Row): string => rowName(one.verb, { ...options, ...one });
  const selected = rows.filter(
    (one) => formatTitle(one).includes(only) && !(client === "go" && one.verb === "run"),
  );

  await using session = new Session(options);
  const steps = selected.map((one, at): Step => {
    const { verb, ...own } = one;
    const warmupTime = options.warmupTime ?? duration * (at === 0 ? warmUp.first : warmUp.later);
    const length = client === "go" ? { total: own.total * scale } : { duration, warmupTime };
    const preparationMs = warmupTime + (at === 0 ? typicalMs.clusterStart : 0);
    return {
      title: formatTitle(one),
      plannedMs:
        countClusters(options) * (preparationMs + rounds * (duration + typicalMs.betweenRuns)),
      run: async () => {
        await session.alternate(verb, { ...options, ...own, ...length }, onResult);
        if (at === selected.length - 1) await session.closeTargets();
      },
    };
  });

  await runSteps([...steps, ...later]);
}

function costSteps(options: SuiteOptions, onResult: OnResult): readonly Step[] {
  const { only = "", memory, embedded, peer } = options;
  const canStart = !usesExisting(options) && !memory && !embedded && peer !== "users";
  if (!canStart || !"cost".includes(only)) return [];

  const duration = durationOf(options);
  const clusters = countClusters(options);
  const plannedMs = timedCostMs(duration, clusters) + 4 * clusters * typicalMs.clusterStart;
  const run = (): Promise<void> => measureCost({ ...options, duration }, onResult);
  return [{ title: "cost at low load", plannedMs, run }];
}

function restartSteps(options: SuiteOptions, onResult: OnResult): readonly Step[] {
  const { only = "", memory, peer, dataDir, startKeys: keys = 0 } = options;
  const canRestart = !usesExisting(options) && !memory && (peer?.startsWith("etcd") ?? true);
  if (!canRestart || keys === 0 || !"start".includes(only)) return [];

  const plannedMs =
    countClusters(options) * (typicalMs.clusterStart + keys * typicalMs.restartPerKey);
  const run = async (): Promise<void> => {
    for await (const result of startResults({ keys, peer, dataDir })) onResult(result);
  };
  return [{ title: `restart with ${keys} keys`, plannedMs, run }];
}

function coldStartSteps(
  options: SuiteOptions,
  coldStart: ColdStart,
  onResult: OnResult,
): readonly Step[] {
  const { when, idleMs, verbs } = coldStart;
  if (usesExisting(options) || !when.includes(options.only ?? "")) return [];

  const eachMs = typicalMs.clusterStart + idleMs + verbs.length * typicalMs.coldRun;
  const plannedMs = countClusters(options) * options.rounds * eachMs;
  return [{ title: when, plannedMs, run: () => measureColdStart(options, coldStart, onResult) }];
}

async function measureColdStart(
  options: SuiteOptions,
  { when, idleMs, verbs }: ColdStart,
  onResult: OnResult,
): Promise<void> {
  await using session = new Session(options);
  // The puts create every key that the reads use.
  const cold = {
    ...options,
    total: 5_000,
    keySpace: 1_000,
    sequential: true,
    isColdStart: true,
    warmup: 0,
    duration: undefined,
    warmupTime: undefined,
  };

  for (const [round, open] of alternating(session.openers, options.rounds)) {
    // Only a new cluster is cold, so a disturbed run is repeated on another one.
    let isRepeated = true;
    while (isRepeated) {
      await using target = await open();
      await delay(idleMs);

      for (const verb of verbs) {
        const result = await session.run({ verb, options: cold, target, round, isFilled: true });
        isRepeated = verb === verbs[0] && session.repeats(result);
        if (isRepeated) break;
        onResult({ ...result, row: `${result.row}, ${when}` });
      }
    }
  }
}

// The rows of `bench headline` and of the longer `bench suite`.
import { setTimeout as delay } from "node:timers/promises";
import { measureCost } from "./cost.ts";
import type { BenchOptions, LoadKind } from "./options.ts";
import { type OnResult, rowName } from "./result.ts";
import { startResults } from "./scale/restart.ts";
import { alternating, Session } from "./session.ts";
import { usesExisting } from "./targets/openTarget.ts";
import { loadWorkload } from "./workloads/file.ts";

export interface SuiteOptions extends BenchOptions {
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

interface Plan {
  readonly rows: readonly Row[];
  readonly coldStart: ColdStart;
}

const atOnce: ColdStart = { when: "first calls", idleMs: 0, verbs: ["put", "range"] };
const afterIdle: ColdStart = { ...atOnce, when: "first calls after 10 s", idleMs: 10_000 };

const defaultDurationMs = 5_000;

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

const headlineRows = (): readonly Row[] => [
  // First, so that its compactions do not have to remove the history of other rows.
  workloadRow("kubernetes"),
  workloadRow("ycsb-a"),
  row("put", 100, 60_000),
  row("put", 1, 5_000),
  row("range", 100, 120_000),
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
  // Last, because it overwrites the keys of other rows.
  row("range", 10, 4_000, { conns: 10, valSize: 1 << 20, keySpace: 20 }),
];

export async function runHeadline(
  options: SuiteOptions,
  onResult: OnResult,
  { rows, coldStart }: Plan = { rows: headlineRows(), coldStart: { ...atOnce, verbs: ["put"] } },
): Promise<void> {
  const { only = "", scale = 1, peer, client, memory, embedded } = options;
  if (peer?.startsWith("zookeeper"))
    throw new Error("--peer zookeeper supports only put and range");
  const duration = (options.duration ?? defaultDurationMs) * scale;
  {
    await using session = new Session(options);
    // The first row also warms up the code that all rows share.
    let warmupTime = options.warmupTime ?? 1.6 * duration;
    for (const { verb, ...own } of rows) {
      const length = client === "go" ? { total: own.total * scale } : { duration, warmupTime };
      const settings = { ...options, ...own, ...length };
      if (!rowName(verb, settings).includes(only) || (client === "go" && verb === "run")) continue;
      await session.alternate(verb, settings, onResult);
      warmupTime = options.warmupTime ?? 0.4 * duration;
    }
  }
  if (!usesExisting(options)) await measureColdStart(options, coldStart, onResult);
  const canStart = !usesExisting(options) && !memory && !embedded && peer !== "users";
  if (canStart && "cost".includes(only)) await measureCost({ ...options, duration }, onResult);
}

export async function runSuite(options: SuiteOptions, onResult: OnResult): Promise<void> {
  const { only = "", peer, dataDir, startKeys = 0 } = options;
  await runHeadline(options, onResult, {
    rows: [...headlineRows(), ...additionalRows()],
    coldStart: atOnce,
  });
  if (usesExisting(options)) return;
  await measureColdStart(options, afterIdle, onResult);
  const canRestart = !options.memory && (peer?.startsWith("etcd") ?? true);
  if (canRestart && startKeys > 0 && "start".includes(only))
    for await (const result of startResults({ keys: startKeys, peer, dataDir })) onResult(result);
}

async function measureColdStart(
  options: SuiteOptions,
  { when, idleMs, verbs }: ColdStart,
  onResult: OnResult,
): Promise<void> {
  if (!when.includes(options.only ?? "")) return;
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
    for (let isRepeated = true; isRepeated; ) {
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

// The result of one run, which --json prints as one line. Optional fields can be missing,
// because the files of all releases must remain readable.

import type { PermanentRate } from "../src/admin/check/permanentRate.ts";
import { maxOf } from "../src/base/collections/extremes.ts";
import type { Explanation } from "./explain/explanation.ts";
import { variantText } from "./lists.ts";
import type { LatencyMs, StoredLatencies } from "./load/histogram.ts";
import type { Timeline } from "./load/timeline.ts";
import { type MachineFacts, machineFacts } from "./measure/machine.ts";
import type { Shares } from "./measure/profile.ts";
import type { ServerUsage } from "./measure/usage.ts";
import type { BenchOptions, LoadKind } from "./options.ts";
import { counted, type Setup } from "./targets/setup.ts";

export interface BenchResult {
  /** The cluster: "quorlet", "etcd 3.5.30", a label. */
  readonly name: string;
  /** The load; the same for both sides of a comparison. */
  readonly row: string;
  readonly verb: LoadKind | "apply" | "pipeline" | "start" | "idle";
  /** Throughput rows have no section. */
  readonly section?: "cost" | "capacity" | "layers" | "experiment" | undefined;
  /** What an experiment measures. Each name ends with its unit, after a comma. */
  readonly figures?: Readonly<Record<string, number>>;
  /** The names of the figures that a verdict compares. Lower is better. */
  readonly costs?: readonly string[];
  /** The settings in which sides differ on purpose, and the part of the name with their values. */
  readonly varied?: { readonly settings: readonly string[]; readonly text: string };
  readonly step?: CapacityStep;

  readonly command?: string;
  readonly setup?: Setup;
  /** When the measurement started, in ISO 8601. */
  readonly startedAt?: string;
  /** Why the run ended early. */
  readonly stopped?: string;
  /** Whether the command ended before it had completed all its runs. */
  readonly isPartial?: boolean;
  /** The number of results that `bench merge` combined. */
  readonly mergedFrom?: number;

  readonly histogram?: StoredLatencies;
  readonly operations?: readonly OperationResult[];
  /** Rounds count from 0. */
  readonly round: number;
  /** If rounds were added in sets, each on new clusters, this is the set's number from 0. */
  readonly set?: number;
  readonly clients: number;
  readonly conns: number;

  readonly done: number;
  /** Failed calls by reason; they count in no other figure. */
  readonly errors: Readonly<Record<string, number>>;
  readonly elapsedSec: number;
  readonly perSec: number;
  /** Without it, `perSec` is `done` divided by `elapsedSec`, as for an external client. */
  readonly excludesFinalWait?: boolean;
  readonly latencyMs: LatencyMs;
  /** Each bucket's lower bound in ms and its count; empty if only percentiles are known. */
  readonly buckets: readonly (readonly [number, number])[];
  readonly timeline: Timeline;

  /** The totals of all servers; undefined if their processes are unknown. */
  readonly server: ServerFigures | undefined;
  /** The highest anonymous memory of any one member; only from `conditions`, on Linux. */
  readonly peakMemoryMiB?: number;
  /** How the servers' CPU time is divided, according to --profile. */
  readonly shares?: Shares;
  /** The findings of --explain. */
  readonly explanation?: Explanation | undefined;
  /** The first seconds of the load, which are in no other figure. Warm-up flags disable this. */
  readonly warmUp?: WarmUp | undefined;
  readonly load: LoadFigures;

  /** Cores busy with anything but servers and load; undefined when the servers are unknown. */
  readonly foreignCores: number | undefined;
  readonly stealCores: number | undefined;
  /** Why a figure cannot be trusted. */
  readonly warnings: readonly string[];
  readonly options: object;
  readonly machine: MachineFacts;
}

export interface WarmUp {
  /** Why it ended. */
  readonly outcome: "steady" | "time limit" | "write limit";
  readonly intervals: readonly WarmUpInterval[];
}

export interface WarmUpInterval
  extends Pick<BenchResult, "done" | "errors" | "elapsedSec" | "perSec" | "latencyMs"> {
  /** The servers' CPU time for one operation. */
  readonly cpuUs: number | undefined;
}

/** Whether the other side of the comparison ran at the same time. */
export const ranAtOnce = ({ options }: BenchResult): boolean => "isSimultaneous" in options;

/** The time in which a run completes its operations at its rate. */
export function ratedSeconds({ done, perSec, elapsedSec }: BenchResult): number {
  return perSec > 0 ? done / perSec : elapsedSec;
}

/** Whether the rate excludes more than 1% of the run's time. */
export function hasFinalWait(run: BenchResult): boolean {
  return run.excludesFinalWait === true && ratedSeconds(run) < 0.99 * run.elapsedSec;
}

/** The `perSec` of a server that keeps up with a fixed rate. It is 0 for a closed loop. */
export function offeredRate({ verb, options }: Pick<BenchResult, "verb" | "options">): number {
  const { rate = 0, watchers = 1 }: Partial<BenchOptions> = options;
  return verb.startsWith("watch") ? rate * watchers : rate;
}

/** A watch load counts the events of all watchers, although its rate is one of writes. */
export const countsEvents = (runs: readonly Pick<BenchResult, "verb">[]): boolean =>
  runs.length > 0 && runs.every(({ verb }) => verb.startsWith("watch"));

/** The words for what `done` and `perSec` count in these runs. */
export function unitsOf(runs: readonly Pick<BenchResult, "verb">[]): Units {
  if (countsEvents(runs)) return { rate: "events/s", cpu: "CPU µs/event", plural: "events" };

  const isMixed = runs.some((run) => countsEvents([run]));
  return {
    rate: "ops/s",
    cpu: "CPU µs/op",
    plural: isMixed ? "operations or events" : "operations",
  };
}

interface Units {
  readonly rate: string;
  readonly cpu: string;
  readonly plural: string;
}

/**
 * The name of a row is its key in result files. A title spells out what could be misread as a
 * product, and adds the simulated distance if all runs have the same.
 */
export function formatRowTitle(row: string, runs: readonly BenchResult[]): string {
  const isWatch = row.startsWith("watch");
  let title = row;
  if (isWatch || / \d+\/s/.test(row)) {
    const client = isWatch ? "writing client" : "client";
    title = row
      .replace(/ (\d+)\/s/, isWatch ? ", $1 writes/s" : ", $1/s in total")
      .replace(/ × (\d+)/, (_, clients) => `, ${counted(Number(clients), client)}`);
  }

  const [rtt, ...others] = new Set(runs.map(({ options }) => Reflect.get(options, "rtt")));
  return rtt && others.length === 0 ? `${title}, ${variantText({ rtt })}` : title;
}

/** A fixed rate counts as reached from this share on. */
export const rateShareMin = 0.95;

export function reachedFixedRate(run: BenchResult): boolean {
  return offeredRate(run) > 0 && run.perSec >= rateShareMin * offeredRate(run);
}

/** Whether the benchmark chose the number of clients, which is then not a setting of the run. */
export const hasSizedClients = ({ options }: BenchResult): boolean => "clientsForRate" in options;

export type OnResult = (result: BenchResult) => void;

export interface OperationResult {
  readonly name: string;
  readonly done: number;
  readonly latencyMs: LatencyMs;
  readonly histogram?: StoredLatencies;
}

/** The name under which the events of a key set are listed among the operations. */
export const watchRowOf = (keySet: string): string => `watch: ${keySet}`;

/** These latencies are not a part of the run's `latencyMs`. */
export const listWatchRows = ({ operations = [] }: BenchResult): readonly OperationResult[] =>
  operations.filter(({ name }) => name.startsWith(watchRowOf("")));

export interface CapacityStep {
  readonly rate: number;
  readonly targetMs: number;
  /** The rate for which the cluster's limits can hold the history of its retention-min. */
  readonly permanent?: PermanentRate;
  readonly outcome:
    | "met"
    | "too slow"
    | "errors"
    | "generator limit"
    | "stream limit"
    | "interrupted";
}

export interface ServerFigures {
  /** CPU time for one operation, system time included. */
  readonly cpuUs: number;
  readonly systemUs: number;
  /** The resident memory after the run. */
  readonly rssMiB: number;
  /** The part of it that is not mapped from files. */
  readonly anonMiB?: number | undefined;
  /** The bytes per operation that any process wrote to the members' block device. */
  readonly writtenBytes?: number | undefined;

  // The following figures are present only if the servers count them.
  /** The number of syncs of the log. */
  readonly syncs?: number;
  readonly opsPerSync?: number;
  readonly opsPerEntry?: number;
  readonly gcMs?: number;
  readonly loopDelayP99Ms?: number;
  /** The number of events that the watchers of `apply --workload` received. */
  readonly events?: number;
}

interface LoadFigures {
  /** CPU time of the generators for one operation. */
  readonly cpuUs: number;
  /** The CPU share of the busiest generator, where 1 is a thread that never waits. */
  readonly busy: number;
  /** The highest share of the time in which a generator waited for a processor. Only on Linux. */
  readonly waiting?: number;
  readonly gcMs?: number;
  readonly loopDelayP99Ms?: number;
  /** The delay of an open loop in sending a request for which a client was idle. */
  readonly lateMsMax?: number;
  readonly lateP99Ms?: number;
  /** Whether requests waited because the server allows a connection no more HTTP/2 streams. */
  readonly reachedStreamLimit?: boolean;
}

export const generatorBusyMax = 0.85;
/** With fewer operations, the start and the end of a run distort its rate. */
export const operationsPerClientMin = 20;
/** A capacity search ends when a failed rate is within this factor of the highest passed one. */
export const capacityResolution = 1.05;
/** The share of the offered rate that a capacity step must achieve. */
export const achievedShareMin = 0.98;

/** The highest rate of a capacity search that met the target; 0 if none did. */
export const findCapacity = (steps: readonly BenchResult[]): number =>
  maxOf([0, ...steps.map(({ step }) => (step?.outcome === "met" ? step.rate : 0))]);

export function rowName(verb: LoadKind, options: BenchOptions): string {
  const { clients, serializable, prefix, limit, compare, watchers, rate, valSize } = options;
  const { givenRange } = options;
  const isRead = verb === "range" || verb === "mixed" || verb === "txn-mixed";

  const parts = [options.workload?.name ?? verb];
  if (givenRange) parts.push(givenRange.key);
  if (givenRange?.end) parts.push(`to ${givenRange.end}`);
  if (isRead && serializable) parts.push("serializable");
  if (isRead && prefix) parts.push(`of ${limit}`);
  if (verb === "txn-put" && compare) parts.push("compared");
  if (verb.startsWith("watch")) parts.push(`${watchers} watchers`);
  if (valSize !== 256) parts.push(`${valSize} B`);
  if (rate > 0) parts.push(`${rate}/s`);
  if (options.clientsForRate === undefined) parts.push(`× ${clients}`);
  return parts.join(" ");
}

/** The result of a period without requests. CPU time is divided by `done`. */
export function usageResult(
  identity: Pick<BenchResult, "name" | "row" | "verb" | "options" | "setup">,
  { ms, userMs, systemMs, rssMiB, anonMiB }: ServerUsage & { readonly ms: number },
  done = 1,
): BenchResult {
  const server = {
    cpuUs: (1000 * (userMs + systemMs)) / done,
    systemUs: (1000 * systemMs) / done,
    rssMiB,
    anonMiB,
  };
  return {
    ...identity,
    round: 0,
    clients: 1,
    conns: 0,
    done,
    errors: {},
    elapsedSec: ms / 1000,
    perSec: (1000 * done) / ms,
    latencyMs: { p50: ms, p90: ms, p99: ms, p999: ms, max: ms, mean: ms, stddev: 0 },
    buckets: [],
    timeline: { everyMs: 0, counts: [] },
    server: rssMiB > 0 ? server : undefined,
    load: { cpuUs: 0, busy: 0 },
    foreignCores: undefined,
    stealCores: undefined,
    warnings: [],
    machine: machineFacts(),
  };
}

export type MemoryFigure = "anonMiB" | "rssMiB";

/** Chooses a figure that all results have. Files from before 0.9.0 lack the anonymous memory. */
export const chooseMemoryFigure = (results: readonly BenchResult[]): MemoryFigure =>
  results.every(({ server }) => !server || server.anonMiB) ? "anonMiB" : "rssMiB";

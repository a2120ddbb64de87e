// Measures the cells of one condition, alternating between Quorlet and its peers.
import { unreachable } from "../../src/base/assert.ts";
import { errorMessage } from "../../src/base/builtins.ts";
import { interrupted } from "../interrupt.ts";
import { anonMiB } from "../measure/usage.ts";
import type { BenchOptions } from "../options.ts";
import { needsKeys } from "../plannedWrites.ts";
import type { BenchResult } from "../result.ts";
import { Session, untilIdle } from "../session.ts";
import type { Target } from "../targets/target.ts";
import { type Cell, hasFailed, type Side, type Tolerances } from "./cells.ts";
import { confirmingSets } from "./confirmation.ts";
import { type Condition, combineOptions, type Load } from "./plan.ts";
import {
  type MeasuredCell,
  measureRounds,
  type Schedule,
  selectForConfirmation,
} from "./rounds.ts";
import { Unavailable } from "./unavailable.ts";

export interface Server extends Pick<Side, "name" | "isBaseline"> {
  open(condition: Condition): Promise<Target>;
}

export interface Measurement {
  readonly options: BenchOptions & { readonly duration: number };
  /** Quorlet, followed by the peers. */
  readonly servers: readonly Server[];
  readonly loads: readonly Load[];
  readonly tolerances: Tolerances;
  readonly schedule: Schedule;
  /** Whether the user has limited the time, which then includes the rounds on new clusters. */
  readonly hasTimeLimit: boolean;
  onResult(result: BenchResult): void;
  onCell(cell: Cell): void;
}

/** Runs of this load continue until V8 has optimised most of the request path. */
const warmUp = {
  options: { clients: 1_000, reads: 1, keySpace: 500, warmup: 0 },
  requests: 20_000,
  runsMax: 4,
};
/** Many clients make few batches, so the code that runs once per batch needs this load as well. */
const unbatchedWarmUp = { clients: 3, conns: 3, valSize: 2_048, keySpace: 20 };
/** Each load also warms up its own code, for this share of a run. */
const loadWarmUpShare = 0.25;
const memorySampleMs = 50;

export async function measureCondition(
  condition: Condition,
  measurement: Measurement,
): Promise<void> {
  const { options, servers, loads, tolerances, schedule, onResult, onCell } = measurement;
  await using runner = new Runner(condition, measurement);

  const measured: MeasuredCell[] = [];
  for (const load of loads) {
    const cell: Cell = {
      condition: condition.name,
      load: load.name,
      isFixedRate: load.options.rate !== undefined,
      sides: servers.map(({ name, isBaseline }) => ({ name, isBaseline, runs: [] })),
    };

    if (!load.needsNewCluster) await runner.prepare(cell, load);
    try {
      await measureRounds(cell, {
        rounds: options.rounds,
        tolerances,
        deadlineMs: schedule.next(condition, load),
        nowMs: () => performance.now(),
        measure: (round) => runner.round(cell, load, round),
      });
    } finally {
      for (const run of cell.sides.flatMap(({ runs }) => runs)) onResult(run);
    }

    onCell(cell);
    measured.push({ cell, load });
    // Memory is comparable only between clusters that have served the same loads.
    if (cell.sides.some(hasFailed)) await runner.closeClusters();
  }

  await confirmDifferences(runner, measured, measurement);
}

async function confirmDifferences(
  runner: Runner,
  measured: readonly MeasuredCell[],
  { tolerances, schedule, hasTimeLimit, onResult }: Measurement,
): Promise<void> {
  const startMs = performance.now();
  for (let set = 1; set < confirmingSets; set++) {
    await runner.beginSet(set);
    const hasTime = !hasTimeLimit || performance.now() < schedule.deadlineMs;

    for (const { cell, load } of selectForConfirmation(measured, tolerances, hasTime)) {
      const round = cell.sides[0]?.runs.length ?? 0;
      if (!load.needsNewCluster) await runner.prepare(cell, load);
      await runner.round(cell, load, round);

      for (const run of cell.sides.flatMap(({ runs }) => runs.slice(round))) onResult(run);
      if (cell.sides.some(hasFailed)) await runner.closeClusters();
    }
  }

  if (!hasTimeLimit) schedule.postpone(performance.now() - startMs);
}

class Runner implements AsyncDisposable {
  readonly #condition: Condition;
  readonly #measurement: Measurement;
  readonly #session: Session;
  /** The warm clusters, which the loads share. */
  readonly #targets = new Map<Server, Target>();
  readonly #unavailable = new Map<Server, string>();
  #set = 0;

  constructor(condition: Condition, measurement: Measurement) {
    this.#condition = condition;
    this.#measurement = measurement;
    this.#session = new Session(measurement.options);
  }

  /** The following rounds get new clusters. */
  async beginSet(set: number): Promise<void> {
    await this.closeClusters();
    this.#set = set;
  }

  /** Does the slow steps for all servers first, so that none is long idle between its rounds. */
  async prepare(cell: Cell, load: Load): Promise<void> {
    await this.#startClusters(cell);
    const options = this.#buildOptions(load);
    // Large values need little compilation, and would leave a backlog to the limited members.
    const compiles = options.cpuLimit !== undefined && options.valSize <= unbatchedWarmUp.valSize;
    if (!compiles && !needsKeys(load.verb, options)) return;

    const duration = this.#measurement.options.duration * (compiles ? 1 : loadWarmUpShare);
    await this.#forEachServer(cell, false, async (server) => {
      const target = this.#targetOf(server);
      const plan = { verb: load.verb, options: { ...options, duration }, target, round: 0 };
      await withoutCpuLimit(target, () => this.#session.run(plan));
    });
  }

  /**
   * Runs the load once on each server. Two servers swap places in each round. More keep their
   * order, or the first and the last would wait long enough to collect garbage during the others'
   * runs.
   */
  async round(cell: Cell, load: Load, round: number): Promise<void> {
    const swaps = this.#set === 0 && round % 2 === 1 && cell.sides.length === 2;
    await this.#forEachServer(cell, swaps, async (server, side) => {
      const set = load.needsNewCluster ? round : this.#set;
      const isFirst = side.runs.every((run) => run.set !== set);
      const result = await this.#run(server, load, round, isFirst);
      interrupted.throwIfAborted();

      side.runs[round] = {
        ...result,
        set,
        name: side.name,
        row: `${cell.load}, ${cell.condition}`,
      };
    });
  }

  /** Records a failed step in its side, which later steps then skip. */
  async #forEachServer(
    cell: Cell,
    isReversed: boolean,
    step: (server: Server, side: Side) => Promise<unknown>,
  ): Promise<void> {
    const order = [...this.#measurement.servers.entries()];
    if (this.#measurement.options.peerFirst) order.reverse();
    // No server is the first to start, warm up and run in every set.
    if (this.#set % 2 === 1) order.reverse();

    for (const [at, server] of isReversed ? order.toReversed() : order) {
      const side = cell.sides[at];
      // Without Quorlet's figures, those of the peers are of no use.
      if (side === undefined || hasFailed(side) || cell.sides[0]?.unavailable) continue;

      try {
        const known = this.#unavailable.get(server);
        if (known !== undefined) throw new Unavailable(known);
        await step(server, side);
      } catch (error) {
        interrupted.throwIfAborted();
        if (error instanceof Unavailable) {
          side.unavailable = error.message;
          this.#unavailable.set(server, error.message);
        } else {
          side.error = errorMessage(error);
        }
      }

      // The next load gets a new cluster, so that it does not inherit the failure.
      if (hasFailed(side)) await this.#close(server);
    }
  }

  async closeClusters(): Promise<void> {
    await Promise.all([...this.#targets.keys()].map((server) => this.#close(server)));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.closeClusters();
    await this.#session[Symbol.asyncDispose]();
  }

  async #run(server: Server, load: Load, round: number, isFirst: boolean): Promise<BenchResult> {
    const { verb, needsNewCluster } = load;
    const base = this.#measurement.options;
    const options = this.#buildOptions(load);
    if (needsNewCluster) {
      await using target = await server.open(this.#condition);
      return await withPeakMemory(target, this.#session.run({ verb, options, target, round }));
    }

    const target = this.#targetOf(server);
    const needsWarmUp = isFirst && options.duration !== undefined;
    const warmupTime = needsWarmUp ? loadWarmUpShare * base.duration : undefined;
    const others = [...this.#targets.values()];
    const plan = { verb, options: { ...options, warmupTime }, target, round, others };
    return await withPeakMemory(target, this.#session.run(plan));
  }

  #buildOptions(load: Load): BenchOptions {
    return { ...this.#measurement.options, ...combineOptions(load, this.#condition), warmup: 0 };
  }

  #targetOf(server: Server): Target {
    return this.#targets.get(server) ?? unreachable("the cluster was not started");
  }

  /**
   * Starts and warms up the missing clusters. All finish each step before the next begins, because
   * a cluster that is idle for long would collect its garbage and lose much of its optimised code.
   */
  async #startClusters(cell: Cell): Promise<void> {
    const running = new Set(this.#targets.keys());
    const forEachNew = (step: (server: Server) => Promise<unknown>): Promise<void> =>
      this.#forEachServer(cell, false, async (server) => {
        if (!running.has(server)) await step(server);
      });

    const options = { ...this.#measurement.options, ...warmUp.options };
    // Errors are left to the measured runs, which attribute them to a load.
    const run = (target: Target, changes: Partial<BenchOptions> = {}): Promise<BenchResult> =>
      this.#session.run({ verb: "mixed", options: { ...options, ...changes }, target, round: 0 });
    const warmUpEach = (step: (target: Target) => Promise<unknown>): Promise<void> =>
      forEachNew((server) => {
        const target = this.#targetOf(server);
        return withoutCpuLimit(target, () => step(target));
      });

    await forEachNew(async (server) =>
      this.#targets.set(server, await server.open(this.#condition)),
    );
    await warmUpEach(async (target) => {
      let done = 0;
      for (let runs = 0; runs < warmUp.runsMax && done < warmUp.requests; runs++) {
        done += (await run(target)).done;
      }
    });

    const { syncDelay, rtt } = this.#condition.options;
    // With these delays, a few clients complete too few requests to have an effect.
    if (syncDelay || rtt) return;
    await warmUpEach((target) =>
      run(target, { ...unbatchedWarmUp, duration: 2 * options.duration }),
    );
  }

  async #close(server: Server): Promise<void> {
    const target = this.#targets.get(server);
    this.#targets.delete(server);
    await target?.[Symbol.asyncDispose]();
  }
}

/** On a fraction of a core, compilation would continue throughout the measurements. */
async function withoutCpuLimit(target: Target, run: () => Promise<unknown>): Promise<void> {
  using lifted = target.liftCpuLimit?.();
  await run();
  if (lifted) await untilIdle(target.pids);
}

/** The kernel records only the peak of the resident memory, which includes the mapped store. */
async function withPeakMemory({ pids }: Target, run: Promise<BenchResult>): Promise<BenchResult> {
  let peakMemoryMiB = 0;
  const sample = (): void => {
    for (const pid of pids) peakMemoryMiB = Math.max(peakMemoryMiB, anonMiB(pid));
  };

  const timer = setInterval(sample, memorySampleMs);
  const result = await run.finally(() => clearInterval(timer));
  sample();
  return peakMemoryMiB > 0 ? { ...result, peakMemoryMiB } : result;
}

// The targets and generator threads of one command. Several targets are measured alternately, so
// that changes in the machine's speed affect all.
import { setTimeout as delay } from "node:timers/promises";
import { plus, times } from "../src/admin/check/footprint.ts";
import { loadedLatencyMsMin, sizeClients } from "./clients.ts";
import { Observation } from "./explain/observation.ts";
import { attributeTo, buildFailedResult, PreparationError } from "./failedPoints.ts";
import { classifyFailure } from "./failures.ts";
import { runGoClient } from "./load/goClient.ts";
import { profiled } from "./measure/profile.ts";
import { cpuMsOf, readUsage } from "./measure/usage.ts";
import type { BenchOptions, LoadKind, Variant } from "./options.ts";
import {
  identifyKeys,
  needsKeys,
  type PlannedWrites,
  plannedWrites,
  warmUpWrites,
  writesOfRuns,
} from "./plannedWrites.ts";
import { type BenchResult, type OnResult, rowName, type WarmUp } from "./result.ts";
import { type LoadPool, loadPool, type RunPlan, runBench, runWarmUpInterval } from "./run.ts";
import { buildLabel, type Label } from "./sides.ts";
import { type OpenTarget, selectTargets, usesExisting } from "./targets/openTarget.ts";
import { leaderOnly, type Target } from "./targets/target.ts";
import { alternating, markSimultaneous, planTurns } from "./turns.ts";
import { type RunInterval, warmUpEqually, warmUpIntervalMs, warmUpMsMax } from "./warmUp.ts";
import { wasDisturbed } from "./warnings.ts";

/** Servers are idle if they use less than `cpuMs` in `ms`. */
const idleCheck = { ms: 200, cpuMs: 30, attemptsMax: 15 };
/** No interval of the warm-up starts later than this before --start-at. */
const startLeadMs = 3_000;
/** This many operations measure the latency by which the clients of a rate are sized. */
const probeOperations = 20;

interface RunRequest extends Pick<RunPlan, "verb" | "options" | "target" | "round"> {
  readonly isFilled?: true;
  /** The clusters that must be idle first. Default: the session's own. */
  readonly others?: readonly Target[];
}

/** A cluster that did not start has no setup. */
interface FailedCluster extends Label, Pick<BenchResult, "setup"> {
  readonly variant?: Variant | undefined;
}

export class Session implements AsyncDisposable {
  readonly openers: readonly OpenTarget[];
  readonly #targets: Target[] = [];
  readonly #pool: LoadPool | undefined;
  /** The key space that each target holds. */
  readonly #filled = new WeakMap<Target, string>();
  /** The targets that get no further runs. */
  readonly #failed = new Set<Target>();

  #warmUps: ReadonlyMap<Target, WarmUp | undefined> | undefined;
  #repeatsLeft: number;
  readonly #firstRound: number;
  /** Whether the targets start, warm up and run in reverse, so that no side is always first. */
  readonly #isReversed: boolean;
  /** The writes of all runs, if several loads share the targets. */
  #plan: PlannedWrites | undefined;

  /** @param firstRound the number of rounds that earlier sessions have measured. */
  constructor(options: BenchOptions, firstRound = 0) {
    this.#firstRound = firstRound;
    this.#isReversed = (firstRound / options.rounds) % 2 === 1;
    this.#repeatsLeft = options.isSimultaneous ? 0 : (options.repeatsMax ?? 0);
    this.openers = selectTargets(options);
    if (options.workload?.compactEvery && usesExisting(options) && !options.compact) {
      console.error("Compaction is disabled on an existing cluster; --compact enables it.");
    }

    // The ports of an embedded cluster belong to this thread.
    const threads = options.generators * (options.isSimultaneous ? this.openers.length : 1);
    this.#pool = options.embedded ? undefined : loadPool(threads);
  }

  /**
   * Opens the targets on first use.
   * @param onFailure receives each cluster that does not start. By default, its error is thrown.
   */
  async targets(
    onFailure?: (cluster: FailedCluster, reason: string) => void,
  ): Promise<readonly Target[]> {
    // Quorlet starts last: waiting for the other server would give it time to warm up.
    if (this.#targets.length === 0) {
      for (const open of this.#isReversed ? this.openers : this.openers.toReversed()) {
        try {
          this.#targets.unshift(await open());
        } catch (error) {
          if (onFailure === undefined || !(error instanceof PreparationError)) throw error;
          const cluster = { ...buildLabel(error.cluster, open.variant), variant: open.variant };
          // The lines after the first contain the output of the member.
          console.error(`${cluster.name}: ${error.reason}`);
          onFailure(cluster, error.reason.replace(/\n.*/s, ""));
        }
      }
    }
    return this.#targets;
  }

  alternate(verb: LoadKind, options: BenchOptions, onResult: OnResult): Promise<void> {
    return this.alternateLoads(verb, [options], onResult);
  }

  /**
   * Measures each load on each target in every round.
   * @param arePoints whether a failed preparation is reported as a result, instead of being thrown.
   */
  async alternateLoads(
    verb: LoadKind,
    given: readonly BenchOptions[],
    onResult: OnResult,
    arePoints = false,
  ): Promise<void> {
    const failPoints = (cluster: FailedCluster, reason: string): void => {
      const round = this.#firstRound;
      for (const options of given) {
        onResult(buildFailure({ verb, options, round }, cluster, reason));
      }
    };
    const targets = await this.targets(arePoints ? failPoints : undefined);
    if (given.length > 1) await this.#prepareLoads(verb, given);
    const loads = arePoints ? await this.#preparePoints(verb, given, onResult) : given;

    const sides = loads.flatMap((options) => targets.map((target) => ({ options, target })));
    let lastTarget: Target | undefined;
    for (const planned of planTurns(sides, loads[0] ?? { rounds: 0 })) {
      const turn = planned.filter(([, { target }]) => !this.#failed.has(target));
      const running = turn.map(async ([round, { options, target }]) => {
        // A side that runs twice in a row would otherwise be charged for the end of its last run.
        const ranLast = turn.length === 1 && lastTarget === target;
        if (sides.length > 1 && ranLast) await untilIdle(target.pids);
        lastTarget = target;

        const others = turn.length > 1 ? [] : targets;
        const request = { verb, options, target, others, round: this.#firstRound + round };
        try {
          return await this.#runRound(request);
        } catch (error) {
          if (!arePoints || !(error instanceof PreparationError)) throw error;
          return this.#abandon(request, error);
        }
      });
      for (const result of markSimultaneous(await Promise.all(running))) onResult(result);
    }
  }

  async #runRound(request: RunRequest): Promise<BenchResult> {
    const { options, target, round } = request;
    const isWarm = round > this.#firstRound && options.warmupTime !== undefined;
    const warm = { ...request, options: { ...options, warmupTime: 0 } };

    let result = await this.run(isWarm ? warm : request);
    while (this.repeats(result)) result = await this.run(warm);

    if (result.stopped !== undefined) this.#failed.add(target);
    return options.timeLimit ? { ...result, set: this.#firstRound / options.rounds } : result;
  }

  /** Warms up and sizes the clients. If a target fails, the others begin again without it. */
  async #preparePoints(
    verb: LoadKind,
    loads: readonly BenchOptions[],
    onResult: OnResult,
  ): Promise<readonly BenchOptions[]> {
    const [options] = loads;
    while (options !== undefined && this.#workingTargets().length > 0) {
      try {
        if (options.autoWarmup) this.#warmUps ??= await this.#warmUp(verb, options);
        if (options.clientsForRate === undefined) return loads;

        const probedMs = await this.#probeLatency(verb, options);
        const latencyMs = Math.max(probedMs, options.p99 ?? 0, loadedLatencyMsMin);
        return loads.map((load) => ({
          ...load,
          clients: sizeClients(load.clientsForRate ?? 0, latencyMs, load.clients),
        }));
      } catch (error) {
        if (!(error instanceof PreparationError)) throw error;
        const target = this.#workingTargets().find(({ name }) => name === error.cluster);
        if (target === undefined) throw error;

        onResult(this.#abandon({ verb, options, target, round: this.#firstRound }, error));
        // The others may not have had their turn to write their keys.
        for (const other of this.#targets) this.#filled.delete(other);
      }
    }
    return [];
  }

  /** @returns the latency of the slowest target, so that all get the same clients. */
  async #probeLatency(verb: LoadKind, load: BenchOptions): Promise<number> {
    const total = Math.min(probeOperations, load.total);
    const options = {
      ...load,
      total,
      clients: total,
      rate: 0,
      duration: undefined,
      warmup: 0,
      warmupTime: undefined,
      explain: false,
    };

    let slowestMs = 0;
    for (const target of this.#workingTargets()) {
      const plan = await this.#admit({ verb, options, target, round: 0 });
      const { latencyMs } = await runInterval(plan, undefined);
      slowestMs = Math.max(slowestMs, latencyMs.p90);
    }
    return slowestMs;
  }

  #abandon(request: RunRequest, { reason }: PreparationError): BenchResult {
    this.#failed.add(request.target);
    return buildFailure(request, request.target, reason);
  }

  #workingTargets(): readonly Target[] {
    return this.#targets.filter((target) => !this.#failed.has(target));
  }

  /** Checks the limits for all runs, and warms up with a load that is the same in any order. */
  async #prepareLoads(verb: LoadKind, loads: readonly BenchOptions[]): Promise<void> {
    const runs = [...alternating(loads, loads[0]?.rounds ?? 0)].map(([, load]) => load);
    for (const target of this.#targets) {
      this.#plan = writesOfRuns(verb, runs, target.scope);
      await target.admit?.(this.#plan);
    }

    const rateOf = ({ rate }: BenchOptions): number => rate || Number.MAX_VALUE;
    const [options] = loads.toSorted(
      (a, b) => rateOf(b) - rateOf(a) || b.clients - a.clients || a.valSize - b.valSize,
    );
    if (options?.autoWarmup) this.#warmUps = await this.#warmUp(verb, options);
  }

  /** Decides whether to repeat a run that other work disturbed. A failure is never discarded. */
  repeats(result: BenchResult): boolean {
    if (!wasDisturbed(result) || classifyFailure(result) || this.#repeatsLeft <= 0) return false;

    this.#repeatsLeft--;
    console.error(`${result.name}: ${result.row}: repeating the run, because the machine was busy`);
    return true;
  }

  async run(given: RunRequest): Promise<BenchResult> {
    const { variant, varied } = given.target;
    const result = await this.#run({ ...given, options: { ...given.options, ...variant } });
    return varied ? { ...result, varied } : result;
  }

  async #run(request: RunRequest): Promise<BenchResult> {
    if (!request.options.autoWarmup) return await this.#measure(request);

    this.#warmUps ??= await this.#warmUp(request.verb, request.options);
    const warmUp = this.#warmUps.get(request.target);
    const result = await this.#measure(request);

    const isUnsteady = warmUp?.outcome === "time limit" && request.round === 0;
    const warnings = isUnsteady ? ["the speed was not steady after the warm-up"] : [];
    return { ...result, warmUp, warnings: [...result.warnings, ...warnings] };
  }

  async #warmUp(
    verb: LoadKind,
    options: BenchOptions,
  ): Promise<ReadonlyMap<Target, WarmUp | undefined>> {
    await this.targets();
    const targets = this.#workingTargets();
    const scope = targets[0]?.scope ?? { prefix: "" };

    const available = await Promise.all(targets.flatMap((target) => target.free?.() ?? []));
    const free = available.map((all) =>
      this.#plan ? plus(all, times(-1, this.#plan.footprint)) : all,
    );
    const writes = warmUpWrites(verb, options, { ...scope, free });

    // A low rate would take minutes to warm up a server, but it protects an existing one's users.
    const rate = usesExisting(options) ? options.rate : 0;
    const donePerOperation = verb.startsWith("watch") ? options.watchers : 1;
    let leftMs = warmUpMsMax * targets.length;
    const runs: RunInterval[] = [];
    for (const target of targets) {
      const plan = await this.#admit({ verb, options, target, round: 0 }, writes.bytes);
      runs.push(async (total, earlier) => {
        const startMs = performance.now();
        const last = earlier.at(-1);
        const seed = options.seed + earlier.length * options.generators;
        const result = await runInterval(
          {
            ...plan,
            options: { ...options, rate, seed, total },
            isFilled: plan.isFilled || last !== undefined,
          },
          last && last.perSec / donePerOperation,
        );

        // The time for writing the keys does not count.
        leftMs -= last ? performance.now() - startMs : 1000 * result.elapsedSec;
        return result;
      });
    }

    const warmUps = await warmUpEqually(runs, {
      operationsMax: writes.operations,
      donePerOperation,
      isFixedRate: rate > 0,
      isTimeUp: () => leftMs <= 0 || Date.now() > (options.startAt ?? Infinity) - startLeadMs,
    });

    if (rate !== options.rate) await untilIdle(targets.flatMap(({ pids }) => pids));
    return new Map(targets.map((target, at) => [target, warmUps[at]]));
  }

  /** Checks the limits. The caller must run the plan, because its keys count as written. */
  async #admit(request: RunRequest, warmUpBytes = 0): Promise<RunPlan> {
    const { verb, options, target } = request;
    const { workload } = options;
    const keys = identifyKeys(options);
    const isNeeded = workload !== undefined || needsKeys(verb, options);
    const isFilled = request.isFilled ?? (!isNeeded || this.#filled.get(target) === keys);

    await target.admit?.({
      ...plannedWrites(verb, options, { ...target.scope, isFilled }),
      warmUpBytes,
      isAnnounced: this.#plan !== undefined,
    });

    if (isNeeded) {
      this.#filled.set(target, keys);
    } else if (this.#filled.get(target) !== keys) {
      // The run may overwrite the keys with values of another size.
      this.#filled.delete(target);
    }

    // A workload writes its own keys.
    return {
      ...request,
      ...(options.targetLeader && { target: await leaderOnly(target) }),
      isFilled: isFilled || workload !== undefined,
      pool: this.#pool,
    };
  }

  async #measure(request: RunRequest): Promise<BenchResult> {
    const { options, target, others = this.#targets } = request;
    const waitingPids = others.flatMap((other) => (other === target ? [] : other.pids));
    const plan = { ...(await this.#admit(request)), waitingPids };
    await untilIdle(waitingPids);

    const isExternal = hasExternalGenerator(plan);
    const run = (one: RunPlan): Promise<BenchResult> =>
      isExternal ? runGoClient(one) : attributeTo(target.name, runBench(one));
    const observation = options.explain ? new Observation(target, options) : undefined;
    if (!options.profile && !(isExternal && observation)) {
      return await run({ ...plan, observation });
    }

    // An extra run keeps the fill and the warm-up out of the profile.
    if (!plan.isFilled || (options.warmupTime ?? options.warmup) > 0) await run(plan);
    const warm = {
      ...plan,
      options: { ...options, warmup: 0, warmupTime: undefined },
      isFilled: true,
    };
    if (observation) return await observation.around(() => run(warm));
    return await profiled(target.pids, () => run(warm));
  }

  async closeTargets(): Promise<void> {
    const closed = await Promise.allSettled(
      this.#targets.splice(0).map((target) => target[Symbol.asyncDispose]()),
    );
    for (const outcome of closed) {
      if (outcome.status === "rejected") throw outcome.reason;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.closeTargets().finally(() => this.#pool?.destroy());
  }
}

function buildFailure(
  request: Pick<RunRequest, "verb" | "options" | "round">,
  { name, setup, varied, variant }: FailedCluster,
  reason: string,
): BenchResult {
  const { verb, round } = request;
  const row = rowName(verb, request.options);
  // The connection has the user's password.
  const { connection: _, ...options } = { ...request.options, ...variant };
  return buildFailedResult(
    { name, row, verb, round, options, ...(setup && { setup }), ...(varied && { varied }) },
    reason,
  );
}

const hasExternalGenerator = ({ options, target }: RunPlan): boolean =>
  options.client === "go" || target.generator !== undefined;

/** An external generator has no time limit, so its total follows from the last interval's rate. */
function runInterval(plan: RunPlan, lastPerSec: number | undefined): Promise<BenchResult> {
  const { options, target } = plan;
  if (hasExternalGenerator(plan)) {
    const perSec = options.rate || lastPerSec || 10 * options.clients;
    const total = Math.min(options.total, Math.ceil((perSec * warmUpIntervalMs) / 1000));
    return runGoClient({ ...plan, options: { ...options, total, warmup: 0 } });
  }

  const observation = options.explain ? new Observation(target, options) : undefined;
  const running = runWarmUpInterval({
    ...plan,
    observation,
    options: { ...options, duration: warmUpIntervalMs },
  });
  return attributeTo(target.name, running);
}

/** Waits for background work, such as compaction, that would slow the other server's run. */
export async function untilIdle(pids: readonly number[]): Promise<void> {
  for (let i = 0; pids.length > 0 && i < idleCheck.attemptsMax; i++) {
    const before = cpuMsOf(readUsage(pids));
    await delay(idleCheck.ms);
    if (cpuMsOf(readUsage(pids)) - before < idleCheck.cpuMs) return;
  }
}

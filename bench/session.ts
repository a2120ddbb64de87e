// The targets and generator threads of one command. Several targets are measured alternately, so that
// changes in the machine's speed affect all.
import { setTimeout as delay } from "node:timers/promises";
import { plus, times } from "../src/cli/commands/check/footprint.ts";
import { Observation } from "./explain/observation.ts";
import { verdictOf } from "./failures.ts";
import { runGoClient } from "./load/goClient.ts";
import { profiled } from "./measure/profile.ts";
import { cpuMsOf, usageOf } from "./measure/usage.ts";
import type { BenchOptions, LoadKind } from "./options.ts";
import type { PlannedWrites } from "./plannedWrites.ts";
import { keysOf, needsKeys, plannedWrites, warmUpWrites, writesOfRuns } from "./plannedWrites.ts";
import type { BenchResult, OnResult, WarmUp } from "./result.ts";
import { type LoadPool, loadPool, type RunPlan, runBench, runWarmUpInterval } from "./run.ts";
import { type OpenTarget, targetsOf, usesExisting } from "./targets/openTarget.ts";
import { leaderOnly, type Target } from "./targets/target.ts";
import { alternating, ofOneTurn, turnsOf } from "./turns.ts";
import { type RunInterval, warmUpEqually, warmUpIntervalMs, warmUpMsMax } from "./warmUp.ts";
import { wasDisturbed } from "./warnings.ts";

/** Servers are idle if they use less than `cpuMs` in `ms`. */
const idleCheck = { ms: 200, cpuMs: 30, attemptsMax: 15 };
/** No interval of the warm-up starts later than this before --start-at. */
const startLeadMs = 3_000;

interface RunRequest extends Pick<RunPlan, "verb" | "options" | "target" | "round"> {
  readonly isFilled?: true;
  /** The clusters that must be idle first. Default: the session's own. */
  readonly others?: readonly Target[];
}

export class Session implements AsyncDisposable {
  readonly openers: readonly OpenTarget[];
  readonly #targets: Target[] = [];
  readonly #pool: LoadPool | undefined;
  /** The key space that each target holds. */
  readonly #filled = new WeakMap<Target, string>();
  /** In the order of the targets. */
  #warmUps: readonly WarmUp[] | undefined;
  #repeatsLeft: number;
  readonly #firstRound: number;
  /** Whether the targets start, warm up and run in reverse order, so that no side is always the first. */
  readonly #isReversed: boolean;
  /** The writes of all runs, if several loads share the targets. */
  #plan: PlannedWrites | undefined;

  /** @param firstRound the number of rounds that earlier sessions have measured. */
  constructor(options: BenchOptions, firstRound = 0) {
    this.#firstRound = firstRound;
    this.#isReversed = (firstRound / options.rounds) % 2 === 1;
    this.#repeatsLeft = options.isSimultaneous ? 0 : (options.repeatsMax ?? 0);
    this.openers = targetsOf(options);
    if (options.workload?.compactEvery && usesExisting(options) && !options.compact)
      console.error("Compaction is disabled on an existing cluster; --compact enables it.");
    // The ports of an embedded cluster belong to this thread.
    const threads = options.generators * (options.isSimultaneous ? this.openers.length : 1);
    this.#pool = options.embedded ? undefined : loadPool(threads);
  }

  /** Opens the targets on first use. */
  async targets(): Promise<readonly Target[]> {
    // Quorlet starts last: waiting for the other server would give it time to warm up.
    if (this.#targets.length === 0)
      for (const open of this.#isReversed ? this.openers : this.openers.toReversed())
        this.#targets.unshift(await open());
    return this.#targets;
  }

  alternate(verb: LoadKind, options: BenchOptions, onResult: OnResult): Promise<void> {
    return this.alternateLoads(verb, [options], onResult);
  }

  /** Measures each load on each target in every round. */
  async alternateLoads(
    verb: LoadKind,
    loads: readonly BenchOptions[],
    onResult: OnResult,
  ): Promise<void> {
    const targets = await this.targets();
    const sides = loads.flatMap((options) => targets.map((target) => ({ options, target })));
    const turns = turnsOf(sides, loads[0] ?? { rounds: 0 });
    if (loads.length > 1) await this.#prepareLoads(verb, loads);
    for (const [at, turn] of turns.entries()) {
      const running = turn.map(async ([round, { options, target }]) => {
        // A side that runs twice in a row would otherwise be charged for the end of its previous run.
        const ranLast = turn.length === 1 && turns[at - 1]?.[0]?.[1].target === target;
        if (sides.length > 1 && ranLast) await untilIdle(target.pids);
        const isWarm = round > 0 && options.warmupTime !== undefined;
        const others = turn.length > 1 ? [] : targets;
        const plan = { verb, target, others, round: this.#firstRound + round };
        const warm = { ...options, warmupTime: 0 };
        let result = await this.run({ ...plan, options: isWarm ? warm : options });
        while (this.repeats(result)) result = await this.run({ ...plan, options: warm });
        return options.timeLimit ? { ...result, set: this.#firstRound / options.rounds } : result;
      });
      for (const result of ofOneTurn(await Promise.all(running))) onResult(result);
    }
  }

  /** Checks the limits for the sum of the runs, and warms up with a load that their order does not select. */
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
    if (!wasDisturbed(result) || verdictOf(result) || this.#repeatsLeft-- <= 0) return false;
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
    const warmUp = this.#warmUps[this.#targets.indexOf(request.target)];
    const result = await this.#measure(request);
    const isUnsteady = warmUp?.outcome === "time limit" && request.round === 0;
    const warnings = isUnsteady ? ["the speed was not steady after the warm-up"] : [];
    return { ...result, warmUp, warnings: [...result.warnings, ...warnings] };
  }

  async #warmUp(verb: LoadKind, options: BenchOptions): Promise<readonly WarmUp[]> {
    const targets = await this.targets();
    const scope = targets[0]?.scope ?? { prefix: "" };
    const free = (await Promise.all(targets.flatMap((target) => target.free?.() ?? []))).map(
      (all) => (this.#plan ? plus(all, times(-1, this.#plan.footprint)) : all),
    );
    const writes = warmUpWrites(verb, options, { ...scope, free });
    // A low rate would take minutes to warm up a server, but it protects the users of an existing one.
    const rate = usesExisting(options) ? options.rate : 0;
    const donePerOperation = verb.startsWith("watch") ? options.watchers : 1;
    let leftMs = warmUpMsMax * targets.length;
    const runs: RunInterval[] = [];
    for (const target of targets) {
      const plan = await this.#admit({ verb, options, target, round: 0 }, writes.bytes);
      runs.push(async (total, earlier) => {
        const [startMs, last] = [performance.now(), earlier.at(-1)];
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
    return warmUps;
  }

  /** Checks the limits. The caller must run the plan, because its keys count as written. */
  async #admit(request: RunRequest, warmUpBytes = 0): Promise<RunPlan> {
    const { verb, options, target } = request;
    const { workload } = options;
    const keys = keysOf(options);
    const isNeeded = workload !== undefined || needsKeys(verb, options);
    const isFilled = request.isFilled ?? (!isNeeded || this.#filled.get(target) === keys);
    await target.admit?.({
      ...plannedWrites(verb, options, { ...target.scope, isFilled }),
      warmUpBytes,
      isAnnounced: this.#plan !== undefined,
    });
    if (isNeeded) this.#filled.set(target, keys);
    // The run may overwrite the keys with values of another size.
    else if (this.#filled.get(target) !== keys) this.#filled.delete(target);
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
    const run = isExternal ? runGoClient : runBench;
    const observation = options.explain ? new Observation(target, options) : undefined;
    if (!options.profile && !(isExternal && observation))
      return await run({ ...plan, observation });
    // An extra run keeps the fill and the warm-up out of the profile.
    if (!plan.isFilled || (options.warmupTime ?? options.warmup) > 0) await run(plan);
    const warm = {
      ...plan,
      options: { ...options, warmup: 0, warmupTime: undefined },
      isFilled: true,
    };
    return await (observation?.around(() => run(warm)) ?? profiled(target.pids, () => run(warm)));
  }

  async closeTargets(): Promise<void> {
    const closed = await Promise.allSettled(
      this.#targets.splice(0).map((target) => target[Symbol.asyncDispose]()),
    );
    for (const outcome of closed) if (outcome.status === "rejected") throw outcome.reason;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.closeTargets().finally(() => this.#pool?.destroy());
  }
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
  return runWarmUpInterval({
    ...plan,
    observation,
    options: { ...options, duration: warmUpIntervalMs },
  });
}

/** Waits for background work, such as compaction, that would slow the other server's run. */
export async function untilIdle(pids: readonly number[]): Promise<void> {
  for (let i = 0; pids.length > 0 && i < idleCheck.attemptsMax; i++) {
    const before = cpuMsOf(usageOf(pids));
    await delay(idleCheck.ms);
    if (cpuMsOf(usageOf(pids)) - before < idleCheck.cpuMs) return;
  }
}

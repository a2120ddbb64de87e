// The targets and generator threads of one command. Two targets are measured alternately, so that
// changes in the machine's speed affect both.
import { setTimeout as delay } from "node:timers/promises";
import { Observation } from "./explain/observation.ts";
import { verdictOf } from "./failures.ts";
import { runGoClient } from "./load/goClient.ts";
import { profiled } from "./measure/profile.ts";
import { cpuMsOf, usageOf } from "./measure/usage.ts";
import type { BenchOptions, LoadKind } from "./options.ts";
import { needsKeys, plannedWrites } from "./plannedWrites.ts";
import { type BenchResult, type OnResult, wasDisturbed } from "./result.ts";
import { type LoadPool, loadPool, type RunPlan, runBench } from "./run.ts";
import { type OpenTarget, targetsOf, usesExisting } from "./targets/openTarget.ts";
import { leaderOnly, type Target } from "./targets/target.ts";

/** Servers are idle if they use less than `cpuMs` in `ms`. */
const idleCheck = { ms: 200, cpuMs: 30, attemptsMax: 15 };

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

  #repeatsLeft: number;

  constructor(options: BenchOptions) {
    this.#repeatsLeft = options.repeatsMax ?? 0;
    this.openers = targetsOf(options);
    if (options.workload?.compactEvery && usesExisting(options) && !options.compact)
      console.error("Compaction is disabled on an existing cluster; --compact enables it.");
    // The ports of an embedded cluster belong to this thread.
    this.#pool = options.embedded ? undefined : loadPool(options.generators);
  }

  /** Opens the targets on first use. */
  async targets(): Promise<readonly Target[]> {
    // Quorlet starts last: waiting for the other server would give it time to warm up.
    if (this.#targets.length === 0)
      for (const open of this.openers.toReversed()) this.#targets.unshift(await open());
    return this.#targets;
  }

  async alternate(verb: LoadKind, options: BenchOptions, onResult: OnResult): Promise<void> {
    for (const [round, target] of alternating(await this.targets(), options.rounds)) {
      const isWarm = round > 0 && options.warmupTime !== undefined;
      const plan = { verb, target, round };
      const warm = { ...options, warmupTime: 0 };
      let result = await this.run({ ...plan, options: isWarm ? warm : options });
      while (this.repeats(result)) result = await this.run({ ...plan, options: warm });
      onResult(result);
    }
  }

  /** Decides whether to repeat a run that other work disturbed. A failure is never discarded. */
  repeats(result: BenchResult): boolean {
    if (!wasDisturbed(result) || verdictOf(result) || this.#repeatsLeft-- <= 0) return false;
    console.error(`${result.name}: ${result.row}: repeating the run, because the machine was busy`);
    return true;
  }

  async run(request: RunRequest): Promise<BenchResult> {
    const { verb, options, target, others = this.#targets } = request;
    const { workload, keySize, valSize, keySpace } = options;
    const keys = workload?.name ?? `${keySize} ${valSize} ${keySpace}`;
    const isNeeded = workload !== undefined || needsKeys(verb, options);
    const isFilled = request.isFilled ?? (!isNeeded || this.#filled.get(target) === keys);
    await target.admit?.(plannedWrites(verb, options, { ...target.scope, isFilled }));
    if (isNeeded) this.#filled.set(target, keys);
    // The run may overwrite the keys with values of another size.
    else if (this.#filled.get(target) !== keys) this.#filled.delete(target);
    // A workload writes its own keys.
    const plan = {
      ...request,
      ...(options.targetLeader && { target: await leaderOnly(target) }),
      isFilled: isFilled || workload !== undefined,
      pool: this.#pool,
    };
    await untilIdle(others.flatMap((other) => (other === target ? [] : other.pids)));
    const isExternal = options.client === "go" || target.generator !== undefined;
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

  async [Symbol.asyncDispose](): Promise<void> {
    const closed = await Promise.allSettled(
      this.#targets.map((target) => target[Symbol.asyncDispose]()),
    );
    await this.#pool?.destroy();
    for (const outcome of closed) if (outcome.status === "rejected") throw outcome.reason;
  }
}

/** Each side runs `rounds` times, in the order AB, BA, AB. */
export function* alternating<Side>(
  sides: readonly Side[],
  rounds: number,
): Generator<[number, Side]> {
  for (let round = 0; round < rounds; round++)
    for (const side of round % 2 === 0 ? sides : sides.toReversed()) yield [round, side];
}

/** Waits for background work, such as compaction, that would slow the other server's run. */
async function untilIdle(pids: readonly number[]): Promise<void> {
  for (let i = 0; pids.length > 0 && i < idleCheck.attemptsMax; i++) {
    const before = cpuMsOf(usageOf(pids));
    await delay(idleCheck.ms);
    if (cpuMsOf(usageOf(pids)) - before < idleCheck.cpuMs) return;
  }
}

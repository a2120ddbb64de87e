// Adds rounds to a comparison until its confidence intervals decide --loss-max.
import { classifyFailure } from "./failures.ts";
import { checkLosses, isTooShort } from "./losses.ts";
import { type BenchOptions, conditionFlags } from "./options.ts";
import type { BenchResult, OnResult } from "./result.ts";
import { isBuild } from "./targets/openTarget.ts";

/** Measures `rounds` rounds, numbered from `first`, on new processes. */
type MeasureSet = (first: number, onResult: OnResult) => Promise<void>;

export const roundsMax = 24;
/** The interval of fewer sets is itself too uncertain for an early end. */
const setsMin = 3;
/** Each look at the interval is another chance of an error, so an early end needs a wider one. */
const earlyWidening = 1.5;
/** A set may take longer than those before it. */
const setTimeFactor = 1.1;

/** The defaults for two clusters that run at once. Both are equally warm at any time. */
export const simultaneousMs = { warmUp: 6_000, run: 2_000 };

/** Fixed rates, thresholds, profiles, lists of clusters and conditions need the whole machine. */
export function canRunAtOnce(options: BenchOptions): boolean {
  const { peer = "", client, rate, loadVariants, p99, minRate, workload } = options;
  if (!isBuild(peer) || client === "go") return false;
  if (options.explain || options.profile || options.variants || options.embedded) return false;

  const hasFixedRate = rate || loadVariants?.some((load) => load.rate);
  const hasThreshold = p99 || minRate || workload?.operations.some(({ p99Ms }) => p99Ms);
  const hasCondition = conditionFlags().some((flag) => Reflect.get(options, flag.attributeName()));
  return !hasFixedRate && !hasThreshold && !hasCondition;
}

/**
 * If the sides take turns, an even number of rounds gives each the same positions. If six rounds
 * exceed the time limit, a set has three.
 */
export function roundsPerSet(options: Partial<BenchOptions>, hasProcessPerRun = false): number {
  if (hasProcessPerRun) return options.isSimultaneous ? 1 : 2;

  const { duration = 0, timeLimit = 0, variants = [{}], loadVariants = [{}] } = options;
  const roundMs = 2 * duration * variants.length * loadVariants.length;
  return !options.isSimultaneous && 6 * roundMs <= timeLimit ? 6 : 3;
}

/** Without a time limit, it measures one set. Otherwise it measures at least three rounds. */
export async function measureUntilDecided(
  { rounds, lossMax, timeLimit }: Pick<BenchOptions, "rounds" | "lossMax" | "timeLimit">,
  onResult: OnResult,
  measure: MeasureSet,
  nowMs = (): number => performance.now(),
): Promise<void> {
  if (timeLimit === undefined) return await measure(0, onResult);

  const results: BenchResult[] = [];
  const startMs = nowMs();
  for (let sets = 1; sets * rounds <= roundsMax; sets++) {
    await measure((sets - 1) * rounds, (result) => {
      results.push(result);
      onResult(result);
    });

    const losses = checkLosses(results, lossMax, earlyWidening);
    const hasClearLoss = losses.some(({ fails, isOpen }) => fails && !isOpen);
    const isOpen = sets < setsMin || (!hasClearLoss && losses.some((loss) => loss.isOpen));
    const hasTime = (nowMs() - startMs) * (1 + setTimeFactor / sets) <= timeLimit;
    if (results.some((run) => classifyFailure(run) === "FAILED")) return;

    // More rounds would not make such runs trustworthy.
    const areUnreliable = results.every((run) => run.server === undefined || isTooShort(run));
    if (sets * rounds >= 3 && (!isOpen || !hasTime || areUnreliable)) return;
  }
}

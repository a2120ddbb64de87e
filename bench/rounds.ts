// Rounds of a row: one target alone, or two in turn, one at a time, so that changes of the machine's
// speed hit both.
import { setTimeout as delay } from "node:timers/promises";
import { runGoClient } from "./load/goClient.ts";
import { profiled } from "./measure/profile.ts";
import type { BenchOptions, LoadVerb } from "./options.ts";
import { withProgress } from "./report/progress.ts";
import type { BenchResult } from "./result.ts";
import type { FreshRows } from "./rows.ts";
import { type RunPlan, runBench } from "./run.ts";
import { type OpenSide, sidesToOpen } from "./targets/openTarget.ts";
import type { Target } from "./targets/target.ts";

export class Contest implements AsyncDisposable {
  readonly #options: BenchOptions;
  readonly #sides: readonly OpenSide[];
  /** They start with the first row that needs them, and stay up for the others. */
  readonly #targets: Target[] = [];
  readonly #filled = new Set<string>();
  readonly #onResult: (result: BenchResult) => void;

  constructor(options: BenchOptions, onResult: (result: BenchResult) => void) {
    this.#options = options;
    if (options.profile && (options.peer !== undefined || options.against.length > 0))
      throw new Error("--profile slows the servers, so it goes with no comparison");
    this.#sides = sidesToOpen(options);
    this.#onResult = onResult;
  }

  async play(verb: LoadVerb, options: BenchOptions): Promise<void> {
    // Ours starts last: waiting for the other side would give it time to warm up.
    if (this.#targets.length === 0)
      for (const open of this.#sides.toReversed()) this.#targets.unshift(await open());
    for (const [round, target] of turnsOf(this.#targets, options.rounds)) {
      const keys = `${target.name} ${options.keySize} ${options.valSize} ${options.keySpace}`;
      const isFilled = this.#filled.has(keys) || verb === "watch" || verb === "watch-latency";
      this.#onResult(await measure({ verb, options, target, round, isFilled }));
      this.#filled.add(keys);
    }
  }

  /** Starts a new cluster for each turn. The rows are the first calls that it gets. */
  async playFresh({ when, idleMs, rows }: FreshRows): Promise<void> {
    for (const [round, open] of turnsOf(this.#sides, this.#options.rounds)) {
      await using target = await open();
      await delay(idleMs);
      for (const { verb, options: own } of rows) {
        const options = { ...this.#options, ...own };
        const result = await measure({ verb, options, target, round, isFilled: true });
        this.#onResult({ ...result, row: `${result.row}, ${when}` });
      }
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#targets.map((target) => target[Symbol.asyncDispose]()));
  }
}

/** One side has one turn. Two have `rounds` pairs, and who goes first changes with each. */
function* turnsOf<Side>(sides: readonly Side[], rounds: number): Generator<[number, Side]> {
  for (let round = 0; round < (sides.length === 1 ? 1 : rounds); round++)
    for (const side of round % 2 === 0 ? sides : sides.toReversed()) yield [round, side];
}

async function measure(plan: Omit<RunPlan, "watch">): Promise<BenchResult> {
  if (!plan.options.profile) return await run(plan);
  // Filling and warming up stay out of the samples.
  if (!plan.isFilled || plan.options.warmup > 0) await run(plan);
  const warm = { ...plan, options: { ...plan.options, warmup: 0 }, isFilled: true };
  return await profiled(plan.target.pids, () => run(warm));
}

async function run(plan: Omit<RunPlan, "watch">): Promise<BenchResult> {
  const { verb, options, target } = plan;
  const whole = { ...plan, watch: withProgress(target.name, verb, options) };
  const isProgram = options.client === "go" || target.generator !== undefined;
  return await (isProgram ? runGoClient(whole) : runBench(whole));
}

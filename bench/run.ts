// One run: fill, warm up, measure. The generators run in a Piscina pool.
import { Piscina } from "piscina";
import { interrupted } from "./interrupt.ts";
import { runLoad } from "./load/generator.ts";
import type { LoadResult, LoadTask } from "./load/loadTask.ts";
import { verificationFailed } from "./load/requests.ts";
import { countersOf } from "./measure/counters.ts";
import type { BenchOptions, LoadKind } from "./options.ts";
import { showProgress } from "./report/progress.ts";
import { type BenchResult, rowName } from "./result.ts";
import { summarize } from "./summary.ts";
import type { Target } from "./targets/target.ts";

export type LoadPool = Piscina<LoadTask, LoadResult>;

export interface RunPlan {
  readonly verb: LoadKind;
  readonly options: BenchOptions;
  readonly target: Target;
  readonly round: number;
  /** Whether the keys already exist. */
  readonly isFilled: boolean;
  readonly pool: LoadPool | undefined;
}

type Phase = Pick<LoadTask, "verb" | "total" | "durationMs" | "seed" | "ratePerSec" | "access">;

const defaultTimeoutMs = 15_000;

/** The threads hold sockets, so they must not block while they wait for a task. */
export function loadPool(generators: number): LoadPool {
  return new Piscina({
    filename: new URL("../workers/load.js", import.meta.url).href,
    name: "generateLoad",
    atomics: "disabled",
    minThreads: generators,
    maxThreads: generators,
  });
}

export async function runBench(plan: RunPlan): Promise<BenchResult> {
  const { verb, options, target } = plan;
  const { keySpace, warmup, warmupTime, total, duration, seed, rate, sequential } = options;
  const access = await target.access();
  const limit = (operations: number, ms?: number) =>
    ms === undefined
      ? { total: operations, durationMs: Infinity }
      : { total: Infinity, durationMs: ms };
  const prepare = async (title: string, phase: Phase, fatal: string): Promise<void> => {
    const reasons = (await runPhase(plan, title, phase)).flatMap(({ errors }) => [
      ...errors.keys(),
    ]);
    const reason = reasons.find((text) => text.startsWith(fatal));
    if (reason !== undefined) throw new Error(`${target.name}: error while ${title}: ${reason}`);
  };
  // A read of a missing key is cheaper than a real one.
  if (!plan.isFilled)
    await prepare(
      "writing keys",
      { verb: "put", access, seed: undefined, ratePerSec: 0, ...limit(keySpace) },
      "",
    );
  if ((warmupTime ?? warmup) > 0) {
    const ratePerSec = warmupTime === undefined ? 0 : rate;
    await prepare(
      "warming up",
      { verb, access, seed: seed + 1_000_000, ratePerSec, ...limit(warmup, warmupTime) },
      verificationFailed,
    );
  }
  const before = await countersOf(target.endpoints, access);
  const results = await runPhase(plan, "measuring", {
    verb,
    access,
    seed: sequential ? undefined : seed,
    ratePerSec: rate,
    ...limit(total, duration),
  });
  return summarize(plan, results, { before, after: await countersOf(target.endpoints, access) });
}

async function runPhase(
  { verb, options, target, pool }: RunPlan,
  title: string,
  phase: Phase,
): Promise<readonly LoadResult[]> {
  const { clients, conns, client = "node", keySpace } = options;
  const { endpoints, scope, pids } = target;
  const { total, seed, ratePerSec, access } = phase;
  const generators = pool ? Math.min(options.generators, clients) : 1;
  const progress = new Float64Array(new SharedArrayBuffer(8 * generators));
  const tasks = Array.from({ length: generators }, (_, i): LoadTask => {
    const start = (count: number, at = i) => Math.floor((count * at) / generators);
    const share = (count: number) =>
      count < Infinity ? start(count, i + 1) - start(count) : count;
    return {
      ...phase,
      scope,
      pids,
      progress,
      client,
      generators,
      generator: i,
      scenario: options,
      // Each generator starts at a different member.
      endpoints: endpoints.map((_, n) => endpoints[(n + i) % endpoints.length] ?? ""),
      timeoutMs: access.timeoutMs || defaultTimeoutMs,
      conns: Math.max(1, share(conns)),
      clients: share(clients),
      total: share(total),
      ratePerSec: ratePerSec / generators,
      seed: seed === undefined ? undefined : seed + i,
      firstKey: start(total < Infinity ? total : keySpace),
    };
  });
  using _ = showProgress(`${title} ${rowName(verb, options)} on ${target.name}`, () =>
    progress.reduce((sum, n) => sum + n),
  );
  const results = await Promise.all(
    tasks.map((task) => pool?.run(task) ?? runEmbedded(task, target)),
  );
  interrupted.throwIfAborted();
  return results;
}

async function runEmbedded(task: LoadTask, target: Target): Promise<LoadResult> {
  const caller = target.embedded?.();
  if (caller === undefined) throw new Error("--embedded requires a cluster in this process");
  try {
    return await runLoad(task, [caller]);
  } finally {
    caller.close();
  }
}

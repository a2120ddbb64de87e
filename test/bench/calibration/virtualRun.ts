// Runs the real generator against the model of a server, on a virtual clock.
import assert from "node:assert/strict";
import type { Caller } from "../../../bench/load/caller.ts";
import { type LoadClock, runLoad } from "../../../bench/load/generator.ts";
import type { LoadResult, LoadTask } from "../../../bench/load/loadTask.ts";
import { newScope } from "../../../bench/load/scope.ts";
import { type BenchOptions, collectDefaults } from "../../../bench/options.ts";
import type { BenchResult } from "../../../bench/result.ts";
import { summarize } from "../../../bench/summary.ts";
import type { Target } from "../../../bench/targets/target.ts";
import { resultOf } from "../support.ts";
import { type Behaviour, plannedError, ServerModel } from "./server.ts";

export type Load = Partial<Pick<BenchOptions, "clients" | "rate" | "total" | "duration">>;

const defaults = collectDefaults() as BenchOptions;

/** Without a total, the load lasts three seconds by default. */
export function buildTask({ clients = 100, rate = 0, total, duration = 3_000 }: Load): LoadTask {
  return {
    verb: "put",
    scenario: defaults,
    endpoints: [],
    access: {},
    scope: newScope(),
    pids: [],
    conns: 1,
    client: "node",
    clients,
    total: total ?? Infinity,
    durationMs: total === undefined ? duration : Infinity,
    timeoutMs: 60_000,
    ratePerSec: rate,
    seed: 1,
    firstKey: 0,
    generator: 0,
    generators: 1,
    progress: new Float64Array(1),
  };
}

export async function runVirtually(
  model: ServerModel,
  task: LoadTask,
  startMs = 0,
): Promise<LoadResult> {
  let nowMs = startMs;
  let onTimer: (() => void) | undefined;
  const clock: LoadClock = {
    originMs: 0,
    now: () => nowMs,
    every(_ms, callback) {
      onTimer = callback;
      return () => {
        onTimer = undefined;
      };
    },
  };

  const responses = new Map<number, (() => void)[]>();
  const caller: Caller = {
    isGone: false,
    call(_path, _message, onReply) {
      const { endMs, fails } = model.accept(nowMs);
      const atMs = Math.max(nowMs + 1, Math.round(endMs));
      const due = responses.get(atMs) ?? [];
      due.push(() => onReply(fails ? undefined : new Uint8Array(), plannedError));
      responses.set(atMs, due);
    },
    stream: () => assert.fail("puts need no stream"),
    flush() {},
    close() {},
  };

  const running = runLoad(task, [caller], clock);
  await new Promise(setImmediate);
  while (onTimer !== undefined) {
    nowMs++;
    for (const respond of responses.get(nowMs) ?? []) respond();
    responses.delete(nowMs);
    onTimer();
    // The generator can end only while no response is outstanding.
    if (responses.size === 0) await Promise.resolve();
  }
  return await running;
}

export async function measure(behaviour: Behaviour, load: Load): Promise<BenchResult> {
  const result = await runVirtually(new ServerModel(behaviour), buildTask(load));
  return summarizeVirtually([result], load);
}

/** The result has none of the figures of the real machine. */
export function summarizeVirtually(generators: readonly LoadResult[], load: Load): BenchResult {
  const usage = { cpuMs: 0, runQueueMs: 0, gcMs: 0, loopDelayP99Ms: 0 };
  const results = generators.map((result) => {
    const { before } = result.window;
    const window = { before, after: { ...before, atMs: before.atMs + result.elapsedMs } };
    return { ...result, usage, window };
  });

  const setup = { version: "model", topology: "existing cluster", settings: "", clusterId: "1" };
  const target = { name: "model", pids: [], setup } as unknown as Target;
  const summary = summarize(
    { verb: "put", options: { ...defaults, ...load }, target, round: 0 },
    results,
    { before: undefined, after: undefined },
  );
  return { ...summary, machine: resultOf().machine };
}

// bench apply: measures the state machine and the store of one member, without network or log.

import { PerformanceObserver } from "node:perf_hooks";
import { samplingIntervalUs } from "../explain/profiles.ts";
import { profileOwnThread, type ThreadProfile } from "../explain/threadProfiler.ts";
import { ownVersion } from "../measure/machine.ts";
import type { ApplyOptions } from "../options.ts";
import type { BenchResult } from "../result.ts";
import type { Setup } from "../targets/setup.ts";
import { ApplyPath } from "./applyPath.ts";
import { putEntries } from "./entries.ts";
import { type Measurement, measure, toRunLength } from "./measurement.ts";
import { WorkloadEntries } from "./workloadEntries.ts";

/** The profile is present with --explain. */
export type ApplyResult = readonly [BenchResult, ThreadProfile?];

export async function runApply(
  options: ApplyOptions,
  round: number,
  directory?: string,
): Promise<ApplyResult> {
  const { workload, seed, total, duration, warmupTime } = options;
  const entries = workload ? new WorkloadEntries(workload, seed) : putEntries(options);
  await using path = new ApplyPath(options, directory);

  if (entries.initialKeys > 0) await path.run(entries, toRunLength(entries.initialKeys, undefined));
  for (const watched of entries.watched) path.watch(watched);
  if (warmupTime) await path.run(entries, toRunLength(0, warmupTime));
  globalThis.gc?.();

  const run = (): Promise<BenchResult> =>
    measure(
      {
        row: formatRowName(options),
        verb: "apply",
        round,
        clients: 0,
        setup: describeSetup(options),
        options,
      },
      () => withGcTime(() => path.run(entries, toRunLength(total, duration))),
    );
  return options.explain
    ? await profileOwnThread("m1", samplingIntervalUs(duration), run)
    : [await run()];
}

async function withGcTime(run: () => Promise<Measurement>): Promise<Measurement> {
  let gcMs = 0;
  const observer = new PerformanceObserver((list) => {
    for (const { duration } of list.getEntries()) gcMs += duration;
  });
  observer.observe({ entryTypes: ["gc"] });

  const measurement = await run().finally(() => observer.disconnect());
  return { ...measurement, gcMs };
}

function formatRowName({
  workload,
  newKeys,
  keySpace,
  valSize,
  store,
  wanted,
}: ApplyOptions): string {
  const load = workload?.name ?? `${newKeys ? "new" : keySpace} keys, ${valSize} B`;
  return `apply ${load}, store ${store}${wanted ? ", answered" : ""}`;
}

const storeTexts = {
  none: "no store",
  memory: "store in memory",
  lmdb: "store on disk, whose commits are synced in the background",
} as const;

const describeSetup = ({ store }: ApplyOptions): Setup => ({
  version: `Quorlet ${ownVersion()}`,
  topology: "the state machine of 1 member, without log or network",
  settings: storeTexts[store],
});

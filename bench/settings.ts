// Finds the settings in which the two sides of a comparison differ.
import { createHash } from "node:crypto";
import type { BenchOptions } from "./options.ts";
import type { BenchResult } from "./result.ts";

export interface Difference {
  readonly name: string;
  readonly first: string;
  readonly second: string;
}

type Recorded = Partial<BenchOptions> & { readonly batch?: number; readonly store?: string };

/** A setting that one side did not record is not a difference. */
export function differencesOf(
  first: readonly BenchResult[],
  second: readonly BenchResult[],
): readonly Difference[] {
  const hasSetups = [...first, ...second].every(({ setup }) => setup !== undefined);
  const [ours = [], theirs = []] = [first, second].map((side) =>
    side.map((result) => settingsOf(result, hasSetups)),
  );
  const valuesOf = (side: typeof ours, name: string): string =>
    [...new Set(side.map((settings) => `${settings[name] ?? ""}`))].sort().join(" and ");
  return Object.keys(ours[0] ?? {})
    .map((name) => ({ name, first: valuesOf(ours, name), second: valuesOf(theirs, name) }))
    .filter(({ first, second }) => first !== second && first !== "" && second !== "");
}

function settingsOf(result: BenchResult, hasSetups: boolean): Readonly<Record<string, unknown>> {
  const { setup, machine, verb } = result;
  const options: Recorded = result.options;
  const { duration, total, warmupTime, warmup, workload } = options;
  const isZipfian = workload?.keys.some(({ distribution }) => distribution === "zipfian");
  const flags = (names: string, fallback?: unknown) =>
    Object.fromEntries(
      names.split(" ").map((name) => {
        const flag = name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
        return [`--${flag}`, Reflect.get(options, name) ?? fallback];
      }),
    );
  const isExisting = (options.endpoints?.length ?? 0) > 0;
  return {
    ...(hasSetups
      ? { topology: setup?.topology, settings: setup?.settings }
      : {
          cluster: isExisting ? "existing" : "new",
          ...(!isExisting && flags("members transport memory embedded")),
          ...(!isExisting &&
            flags("tls auth rtt syncDelay cpuLimit memoryLimit uncached readIops readMbps", false)),
        }),
    machine: `${machine.cores} × ${machine.cpu}, Node ${machine.node}`,
    "--duration": duration === undefined ? "none" : `${duration / 1000}s`,
    "--total": duration === undefined ? total : undefined,
    // Only the first round has a timed warm-up.
    "warm-up": options.autoWarmup ? "until steady" : warmupTime === undefined ? warmup : "timed",
    ...flags("clients conns rate generators client batch store"),
    ...flags("targetLeader compact profile explain", false),
    ...(verb !== "run" && flags("keySize valSize keySpace sequential serializable limit")),
    ...(verb !== "run" && flags("reads txnOps watchers streams totalStreams")),
    "workload definition":
      workload && digest([workload.keys, workload.operations, workload.compactEvery]),
    "most popular key": isZipfian ? (setup ? "3.8%" : "about 10% (release 0.3)") : undefined,
  };
}

const digest = (value: unknown): string =>
  createHash("sha256").update(JSON.stringify(value)).digest("hex").slice(0, 8);

// bench catch-up: a follower that catches up under load, and its effect on the other members.
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { Option } from "commander";
import type { AddExperiment, Experiment, ExperimentOptions } from "../experiment/experiment.ts";
import { retry, until } from "../experiment/waiting.ts";
import { type Program, resolvePrograms } from "../harness/programs.ts";
import { removeDir, tempDir } from "../harness/tempDir.ts";
import { callMethod, inParallel, paths } from "../load/requests.ts";
import { cpuMsOf, readUsage } from "../measure/usage.ts";
import { count, etcdFlag, mebibytes, size } from "../options.ts";
import { startTarget } from "../targets/started.ts";
import { connectTo, type Target } from "../targets/target.ts";
import { alternating } from "../turns.ts";
import { Observer } from "./observer.ts";

/** The log keeps everything that the follower misses, or almost nothing. */
const methodFlags = {
  log: ["--snapshot-count", "10000000", "--experimental-snapshot-catchup-entries", "10000000"],
  snapshot: ["--snapshot-count", "100", "--experimental-snapshot-catchup-entries", "20"],
};
type Method = keyof typeof methodFlags;

interface Options extends ExperimentOptions {
  readonly by: Method | "both";
  readonly mib: number;
}

const fillPutsInFlight = 32;
const mebibyte = 1 << 20;
const roles = ["leader", "follower", "restarted follower"];

export function addCatchUp(add: AddExperiment): void {
  add<Options>({
    name: "catch-up",
    description: "measure how fast a restarted follower catches up",
    flags: [
      new Option("--by <method>", "how the follower receives the data")
        .choices(["log", "snapshot", "both"])
        .default("snapshot"),
      mebibytes("--mib <n>", "MiB written while the follower is down", 1_024),
      size("--val-size <bytes>", "size of those values", 61_440),
      count("--clients <n>", "concurrent puts during the catch-up", 100),
      count("--ms <n>", "milliseconds for which baseline puts are measured", 5_000),
      count("--warmup <n>", "warm-up puts", 20_000, 0),
      count("--rounds <n>", "number of runs", 1),
      etcdFlag(),
    ],
    run: async (experiment, options) => {
      const { by, peer, rounds } = options;
      for (const [, program] of alternating(resolvePrograms(peer), rounds)) {
        for (const method of by === "both" ? (["log", "snapshot"] as const) : [by]) {
          await measure(experiment, program, method, options);
        }
      }
    },
  });
}

async function measure(experiment: Experiment, program: Program, method: Method, options: Options) {
  const { mib, clients, ms, warmup } = options;
  const serverFlags = methodFlags[method];
  await using target = await startTarget(program, { members: 3, transport: "ws", serverFlags });
  const { cluster } = target;
  const members = target.endpoints.map((endpoint) => cluster.endpoints.indexOf(endpoint));
  const [leaderIndex = 0, followerIndex = 0, restartedIndex = 0] = members;

  // This blocks the thread, so it must precede the observers.
  const diskMibPerSec = sequentialMibPerSec(cluster.folder);
  using leader = new Observer(cluster, leaderIndex);
  using follower = new Observer(cluster, followerIndex);

  if (warmup > 0) await experiment.send(target, { total: warmup, clients: 256 });
  await cluster.stop(restartedIndex);
  await fill(target, options);

  const cpuMs = () => members.map((at) => cpuMsOf(readUsage([cluster.pid(at)])));
  const { run, outcome } = await experiment.during(target, { clients }, async (time) => {
    await delay(ms / 4);
    const before = await time(() => delay(ms));

    const goal = leader.applied ?? 0;
    const cpuBefore = cpuMs();
    using restarted = new Observer(cluster, restartedIndex);
    const hasCaughtUp = (): boolean => (restarted.applied ?? 0) >= goal;
    let respondingSec: number | undefined;
    const during = await time(async () => {
      cluster.spawn(restartedIndex);
      await until("the follower to respond", () => restarted.applied !== undefined);
      if (!hasCaughtUp()) {
        const catchUp = await time(() => until("the follower to catch up", hasCaughtUp));
        respondingSec = catchUp.seconds;
      }
    });

    const cpu = cpuMs().map((after, i) => after - (cpuBefore[i] ?? 0));
    return { before, during, respondingSec, cpu, observers: [leader, follower, restarted] };
  });

  const { before, during, respondingSec, cpu, observers } = outcome;
  const peaks = observers.map(({ peakAnonMiB }) => peakAnonMiB);
  const byRole = (name: string, unit: string, values: readonly number[]) =>
    Object.fromEntries(roles.map((role, i) => [`${role}'s ${name}, ${unit}`, values[i]]));

  const costs = {
    "time to catch up, s": during.seconds,
    "slowdown of puts": before.perSec / Math.max(1, during.perSec),
    "peak memory, MiB": Math.max(...peaks),
  };
  const figures = {
    "speed, MiB/s": mib / during.seconds,
    "time after the first response, s": respondingSec,
    "speed after the first response, MiB/s": respondingSec && mib / respondingSec,
    "raw disk, MiB/s": diskMibPerSec,
    "puts per second before": before.perSec,
    "puts per second during": during.perSec,
    elections: Math.max(...observers.map(({ terms }) => terms.size)) - 1,
    ...byRole(
      "slowest status",
      "ms",
      observers.map(({ slowestMs }) => slowestMs),
    ),
    ...byRole("CPU time", "ms", cpu),
    ...byRole("peak memory", "MiB", peaks),
  };
  experiment.report(`${mib} MiB by ${method}`, run, figures, costs);
}

/** Each put has its own key, so that a snapshot is no smaller than the log. */
async function fill(target: Target, { mib, valSize }: Options): Promise<void> {
  using callers = await connectTo(target, 1);
  const value = randomBytes(valSize);
  const put = (i: number) => callMethod(callers[0], paths.put, { key: `large/${i}`, value });
  await inParallel(Math.ceil((mib * mebibyte) / valSize), fillPutsInFlight, (i) =>
    retry(() => put(i), { transient: /too many requests/ }),
  );
}

/** Measures the disk in the same way as `dd bs=256M count=1 conv=fsync`. */
function sequentialMibPerSec(folder: string): number {
  const directory = tempDir(folder);
  const data = Buffer.alloc(256 * mebibyte, 7);
  const startMs = performance.now();
  writeFileSync(join(directory, "sequential"), data, { flush: true });
  const rate = (256 * 1000) / (performance.now() - startMs);
  removeDir(directory);
  return rate;
}

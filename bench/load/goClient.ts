// Runs an external load generator: etcdload, which uses etcd's Go client, or ZooLoad.

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { spend } from "../../src/admin/check/allowance.ts";
import { interrupted } from "../interrupt.ts";
import { machineFacts } from "../measure/machine.ts";
import { readUsage } from "../measure/usage.ts";
import type { BenchOptions, LoadKind } from "../options.ts";
import { plannedWrites } from "../plannedWrites.ts";
import { type BenchResult, rowName } from "../result.ts";
import type { RunPlan } from "../run.ts";
import { findWarnings } from "../warnings.ts";
import { reserveLeases } from "./scope.ts";

const run = promisify(execFile);
const runMsMax = 600_000;

export async function runGoClient(plan: RunPlan): Promise<BenchResult> {
  const { verb, options, target, round } = plan;
  const { clients, conns } = options;
  const [goClient = options.goClient, ...generatorArgs] = target.generator ?? [];
  if (goClient === undefined) {
    throw new Error(
      "--client go requires --go-client PATH; build it from bench/load/etcdload in Quorlet's repository",
    );
  }
  if (options.duration !== undefined || options.warmupTime !== undefined) {
    throw new Error(
      "the Go and ZooKeeper clients require --total and --warmup instead of durations",
    );
  }
  if (options.startAt !== undefined) throw new Error("--start-at requires the built-in generator");

  const { scope } = target;
  // The requests of another process can only be charged in advance.
  const { footprint } = plannedWrites(verb, options, { ...scope, isFilled: plan.isFilled });
  const rejection = scope.meter && spend(scope.meter.allowance, footprint);
  if (rejection !== undefined) throw new Error(`${target.name}: ${rejection}`);

  const limits = { timeout: runMsMax, signal: interrupted };
  const commonFlags = [...generatorArgs, "-endpoints", target.endpoints.join(","), "-json"];
  if (scope.prefix !== "") {
    commonFlags.push("-prefix", scope.prefix, "-first-lease", `${reserveLeases(scope, clients)}`);
  }
  if (!plan.isFilled) {
    const fill = ["-mode", "range", "-prefill", "-clients", "1", "-total", "10"];
    await run(goClient, [...commonFlags, ...buildDataFlags(options), ...fill], limits);
  }

  const pids = target.pids.length > 0 ? ["-pids", target.pids.join(",")] : [];
  const flags = [
    ...commonFlags,
    ...pids,
    ...buildDataFlags(options),
    ...buildLoadFlags(verb, options),
  ];
  const { stdout } = await run(goClient, flags, limits);

  const figures = parseFigures(stdout);
  const figure = (name: string): number => figures[name] ?? 0;
  const done = figure("ops") - (verb.startsWith("watch") ? 0 : figure("errors"));
  const load = {
    cpuUs: figure("client_cpu_per_100k") * 10,
    // The share covers all threads of the generator, which has one for each core.
    busy: (figure("client_cpu_per_100k") * figure("qps")) / 1e5 / machineFacts().cores,
  };

  const result = {
    name: target.name,
    setup: target.setup,
    row: rowName(verb, options),
    verb,
    round,
    clients,
    conns,
    done,
    load,
    errors: figure("errors") > 0 ? { failed: figure("errors") } : {},
    elapsedSec: figure("secs"),
    perSec: figure("qps"),
    latencyMs: {
      p50: figure("p50_ms"),
      p90: figure("p90_ms"),
      p99: figure("p99_ms"),
      p999: figure("p999_ms"),
      max: figure("max_ms"),
      mean: figure("avg_ms"),
      stddev: 0,
    },
    buckets: [],
    timeline: { everyMs: 0, counts: [] },
    server:
      target.pids.length === 0
        ? undefined
        : {
            cpuUs: figure("server_cpu_per_100k") * 10,
            systemUs: figure("server_sys_per_100k") * 10,
            rssMiB: figure("server_rss_mb"),
            anonMiB: readUsage(target.pids).anonMiB,
          },
    foreignCores:
      target.pids.length === 0 || !("other_cores" in figures)
        ? undefined
        : Math.max(0, figure("other_cores")),
    stealCores: figures.steal_cores,
    options: { ...options, connection: undefined },
    machine: machineFacts(),
  };
  return { ...result, warnings: findWarnings(result, options) };
}

const modes: Readonly<Partial<Record<LoadKind, string>>> = {
  put: "put",
  range: "range",
  "txn-put": "txn-put",
  mixed: "mixed",
  watch: "watch",
  "watch-latency": "watch",
  "lease-keepalive": "lease",
};

function buildLoadFlags(verb: LoadKind, options: BenchOptions): readonly string[] {
  let mode = modes[verb];
  if (mode === undefined) throw new Error(`the Go client does not support ${verb}`);
  if (options.givenRange) throw new Error("the Go client reads only its own keys");

  const { compare, prefix, limit, serializable, reads, watchers, streams } = options;
  if (verb === "txn-put" && compare) mode = "txn-cas";
  else if (prefix) mode = "prefix";

  const { clients, conns, total, rate, warmup, txnOps } = options;
  const values = { mode, clients, conns, total, rate, warmup, watchers, rw: reads };
  const flags = toFlags({
    ...values,
    "txn-ops": txnOps,
    "watch-streams": streams > 1 ? streams : 0,
  });
  if (prefix) flags.push("-limit", `${limit}`);
  if (serializable) flags.push("-serializable");
  if (options.sequential) flags.push("-sequential");
  return flags;
}

const buildDataFlags = ({ keySize, valSize, keySpace }: BenchOptions): readonly string[] =>
  toFlags({ "key-size": keySize, "val-size": valSize, "key-space": keySpace });

const toFlags = (values: object): string[] =>
  Object.entries(values).flatMap(([name, value]) => [`-${name}`, `${value}`]);

const parseFigures = (stdout: string): Readonly<Record<string, number>> =>
  JSON.parse(stdout, (name, value) =>
    name === "" || typeof value === "number" ? value : undefined,
  );

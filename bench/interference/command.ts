// bench interference: the latency of periodic puts while a member serves an expensive request.

import { type Command, Option } from "commander";
import { Piscina } from "piscina";
import { type Footprint, noFootprint, plus } from "../../src/cli/commands/check/footprint.ts";
import { ignoresIf } from "../flagEffects.ts";
import { programsOf } from "../harness/programs.ts";
import { type Access, GrpcConnection } from "../load/grpcConnection.ts";
import { paths } from "../load/requests.ts";
import { countersOf } from "../measure/counters.ts";
import { machineFacts } from "../measure/machine.ts";
import { positionOf } from "../measure/position.ts";
import { count, type TargetOptions } from "../options.ts";
import { CostComparison } from "../report/costComparison.ts";
import { machineLine, wrap } from "../report/table.ts";
import { pause } from "../scale/callers.ts";
import { existingClusterFlags } from "../targets/connectionFlags.ts";
import { openTarget } from "../targets/openTarget.ts";
import { setupText } from "../targets/setup.ts";
import { startTarget } from "../targets/started.ts";
import type { Target } from "../targets/target.ts";
import type { HeavyCall, HeavyResult } from "./heavyCall.ts";
import { callOf, type HeavyRequest, heavyRequests, type Needs } from "./heavyRequests.ts";
import { type Amounts, footprintOfNeeds, Preparation, steadyPut } from "./preparation.ts";
import { SteadyPuts } from "./steadyPuts.ts";

/** Few: more transactions in flight than a slow machine does in seconds would time out. */
const connections = 2;

interface Options extends Amounts, TargetOptions {
  readonly every: number;
  readonly times: number;
  readonly members: number;
  readonly settle: number;
  readonly after: number;
  readonly floodMs: number;
  readonly at: "leader" | "follower";
  readonly processes: boolean;
  readonly peerOnly: boolean;
  readonly users?: boolean;
  readonly peer?: string;
  readonly endpoints: readonly string[];
}

export function addInterference(program: Command): void {
  const requests = heavyRequests();
  const names = Object.keys(requests);
  const list = Object.entries(requests).map(([name, { text }]) => `  ${name.padEnd(14)}${text}`);
  const isFlood = (name: string): boolean => requests[name]?.floodWidth !== undefined;
  const measured = (selected: readonly string[]): readonly string[] =>
    selected.length === 0 ? names.filter((name) => !isFlood(name)) : selected;
  const command: Command = program
    .command("interference")
    .alias("beside")
    .description("measure put latency during expensive requests (alias: beside)")
    .argument("[requests...]", "requests to measure; by default, all except the floods")
    .addOption(count("--keys <n>", "keys with 256-byte values", 300_000))
    .option("--shuffled", "write the keys out of order")
    .addOption(count("--leased <n>", "keys of one lease, and leases without keys", 100_000))
    .addOption(count("--large <n>", "keys with 1 MiB values", 200))
    .addOption(
      new Option("--users", "enable authentication and run as a non-root user").conflicts(
        "endpoints",
      ),
    )
    .addOption(count("--every <ms>", "interval between puts", 20))
    .addOption(count("--times <n>", "repetitions of each request", 3))
    .addOption(count("--flood-ms <ms>", "duration of a flood", 10_000))
    .addOption(count("--members <n>", "number of members", 3))
    .addOption(count("--settle <ms>", "pause after writing the keys", 3_000, 0))
    .addOption(count("--after <ms>", "how long puts continue after the response", 1_000, 0))
    .addOption(
      new Option("--at <member>", "member that receives the requests")
        .choices(["leader", "follower"])
        .default("leader"),
    )
    .option("--processes", "run Quorlet's members as separate processes, as --peer does")
    .option("--peer <etcd[=path]>", "also measure etcd")
    .addOption(new Option("--peer-only", "measure only etcd").implies({ peer: "etcd" }))
    .addHelpText("after", `\nRequests:\n${list.join("\n")}`)
    .action(async (selected: readonly string[], options: Options) => {
      const unknown = selected.find((name) => !names.includes(name));
      if (unknown !== undefined)
        throw new Error(`unknown request "${unknown}"; --help lists the names`);
      const unbounded = selected.find(
        (name) => isFlood(name) && requests[name]?.path.endsWith("/Put"),
      );
      if (unbounded !== undefined && options.endpoints.length > 0)
        throw new Error(`${unbounded} cannot be used with --endpoints: it could fill the store`);
      await run(measured(selected), options);
    });
  for (const flag of existingClusterFlags()) command.addOption(flag);
  const lacks =
    (...needs: readonly (Needs | undefined)[]) =>
    (): boolean =>
      !measured(command.args).some((name) => needs.includes(requests[name]?.needs));
  ignoresIf<Options>(command, [
    [
      "members processes peer peer-only",
      "on an existing cluster",
      ({ endpoints }) => endpoints.length > 0,
    ],
    ["at", "with one member", ({ members }) => members === 1],
    ["flood-ms", "without a flood", () => !command.args.some(isFlood)],
    ["keys", "on these requests", lacks("keys")],
    ["shuffled", "on these requests", lacks("keys", "leasedKeys")],
    ["leased", "on these requests", lacks("leasedKeys", "leases")],
    ["large", "on these requests", lacks("largeValues")],
  ]);
}

async function run(names: readonly string[], options: Options): Promise<void> {
  const { endpoints, peer, peerOnly, members, processes, users: auth = false } = options;
  console.log(machineLine(machineFacts()));
  const comparison = new CostComparison();
  const settings = { members, auth, transport: processes || peer ? "ws" : "port" } as const;
  const openers =
    endpoints.length > 0
      ? [() => openTarget(options)]
      : programsOf(peer)
          .slice(peerOnly ? 1 : 0)
          .map((program) => () => startTarget(program, settings));
  for (const open of openers) {
    await using target = await open();
    await measure(target, names, options, comparison);
  }
  comparison.printVerdict();
}

async function measure(
  target: Target,
  names: readonly string[],
  options: Options,
  comparison: CostComparison,
): Promise<void> {
  const { name: cluster, endpoints, scope } = target;
  const access = await target.access();
  const requests = heavyRequests(scope.prefix);
  await target.admit?.({ footprint: plannedFootprint(names, options, scope), isOpenEnded: false });
  const endpoint = await memberAt(endpoints, access, options.at);
  const callers = await Promise.all(
    Array.from({ length: connections }, () => GrpcConnection.open(endpoint, access)),
  );
  const [putter, ...others] = callers;
  if (putter === undefined) return;
  const pool = new Piscina<HeavyCall, HeavyResult>({
    filename: new URL("../../workers/load.js", import.meta.url).href,
    name: "heavyCall",
    atomics: "disabled",
    minThreads: 1,
    maxThreads: 1,
  });
  const preparation = new Preparation(putter, others, options, scope);
  console.log(wrap(setupText(target.setup)).join("\n"));
  console.log(
    `${cluster}, ${endpoints.length} members, ${options.keys} keys, at the ${options.at}`,
  );
  try {
    for (const name of names) {
      const heavy = requests[name];
      if (heavy === undefined) continue;
      if (heavy.path === paths.compact && !scope.mayCompact) {
        console.log(
          `${name}: skipped, because it requires ${options.users ? "the root role" : "--compact"}`,
        );
        continue;
      }
      for (let time = 0; time < options.times; time++) {
        if (await preparation.make(heavy.needs)) await pause(options.settle);
        const call = callOf(heavy, await preparation.state(), endpoint, access);
        const width = heavy.floodWidth;
        const found = await putsDuring(putter, { endpoints, scope, access }, options, () =>
          pool.run({ ...call, ...(width && { flood: { width, ms: options.floodMs } }) }),
        );
        if (heavy.consumes) preparation.forget(heavy.needs);
        console.log(lineOf(name, heavy, found));
        const { heavy: result, puts } = found;
        const durationMs = typeof result === "string" || width ? 0 : result.ms;
        comparison.add({
          side: cluster,
          name,
          costs: { "duration of the request": durationMs, "delay of other puts": puts.slowestMs },
          hasFailed: typeof result === "string" || puts.failed > 0,
        });
      }
    }
  } finally {
    await pool.destroy();
    for (const caller of callers) caller.close();
  }
}

function plannedFootprint(
  names: readonly string[],
  options: Options,
  scope: Target["scope"],
): Footprint {
  const requests = heavyRequests(scope.prefix);
  const present = new Set<Needs>();
  let sum = noFootprint;
  for (const heavy of names.map((name) => requests[name])) {
    if (heavy === undefined || (heavy.path === paths.compact && !scope.mayCompact)) continue;
    for (let time = 0; time < options.times; time++) {
      if (!present.has(heavy.needs))
        sum = plus(sum, footprintOfNeeds(heavy.needs, options, scope.prefix));
      if (heavy.consumes) present.delete(heavy.needs);
      else present.add(heavy.needs);
    }
  }
  return sum;
}

async function memberAt(
  endpoints: readonly string[],
  access: Access,
  at: Options["at"],
): Promise<string> {
  for (const endpoint of endpoints) {
    const caller = await GrpcConnection.open(endpoint, access);
    const { leads } = await positionOf(caller);
    caller.close();
    if (leads === (at === "leader") || endpoints.length === 1) return endpoint;
  }
  throw new Error(`no ${at} among ${endpoints.join()}`);
}

interface Observation {
  /** A string is an error message. */
  readonly heavy: HeavyResult | string;
  readonly puts: Awaited<ReturnType<SteadyPuts["end"]>>;
  /** Undefined where servers do not report it. */
  readonly loopDelayMs: number | undefined;
  readonly termsMoved: number;
}

async function putsDuring(
  caller: GrpcConnection,
  { endpoints, scope, access }: Pick<Target, "endpoints" | "scope"> & { access: Access },
  { every: everyMs, after }: Options,
  call: () => Promise<HeavyResult>,
): Promise<Observation> {
  const before = await positionOf(caller);
  // Servers report delays since the previous scrape.
  await countersOf(endpoints, access);
  const puts = new SteadyPuts(caller, { message: steadyPut(scope.prefix), everyMs });
  const heavy = await call().catch((error: unknown) => String(error));
  await pause(after);
  const figures = await puts.end();
  const counters = await countersOf(endpoints, access);
  const { term } = await positionOf(caller);
  return {
    heavy,
    puts: figures,
    loopDelayMs: counters?.loopDelayMaxMs,
    termsMoved: term - before.term,
  };
}

function lineOf(name: string, { text }: HeavyRequest, found: Observation): string {
  const { heavy, puts, loopDelayMs, termsMoved } = found;
  const done =
    typeof heavy === "string"
      ? heavy
      : `${heavy.ms.toFixed(0)} ms, ${(heavy.responseBytes / 1e6).toFixed(1)} MB`;
  return [
    `${name} (${text}): ${done}`,
    ...(typeof heavy !== "string" && heavy.counts
      ? [`${heavy.counts.served} served, ${heavy.counts.failed} rejected`]
      : []),
    `slowest put ${puts.slowestMs.toFixed(1)} ms, p99 ${puts.p99Ms.toFixed(1)} of ${puts.count}`,
    ...(puts.failed > 0 ? [`${puts.failed} puts failed`] : []),
    ...(loopDelayMs === undefined ? [] : [`longest loop delay ${loopDelayMs.toFixed(1)} ms`]),
    `client delay ${puts.ownDelayMs.toFixed(1)} ms`,
    termsMoved === 0 ? "no election" : `term increased by ${termsMoved}`,
  ].join("; ");
}

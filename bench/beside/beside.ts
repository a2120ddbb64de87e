// The verb `beside`: what somebody who puts at fixed times notices of a heavy work at the same member.

import { type Command, Option } from "commander";
import { Piscina } from "piscina";
import { ProcessCluster } from "../harness/processCluster.ts";
import { programsOf } from "../harness/programs.ts";
import { GrpcConnection } from "../load/grpcConnection.ts";
import { countersOf } from "../measure/counters.ts";
import { machineFacts } from "../measure/machine.ts";
import { positionOf } from "../measure/position.ts";
import { count, list } from "../options.ts";
import { machineLine } from "../report/table.ts";
import { pause } from "../scale/callers.ts";
import { largeQuota } from "../targets/target.ts";
import { enableUsers } from "../targets/users.ts";
import type { HeavyCall, HeavyDone } from "./heavyCall.ts";
import { type Amounts, Preparation, steadyPut } from "./preparation.ts";
import { SteadyPuts } from "./steadyPuts.ts";
import { callOf, type Work, works } from "./works.ts";

/** Few: more transactions under way than a slow machine does in seconds would time out. */
const connections = 2;

interface Options extends Amounts {
  readonly every: number;
  readonly times: number;
  readonly members: number;
  readonly settle: number;
  readonly after: number;
  readonly at: "leader" | "follower";
  readonly processes: boolean;
  readonly peerOnly: boolean;
  readonly users?: boolean;
  readonly peer?: string;
  readonly endpoints: readonly string[];
}

export function addBeside(program: Command): void {
  const names = Object.keys(works);
  const texts = Object.entries(works).map(([name, { text }]) => `  ${name.padEnd(12)} ${text}`);
  program
    .command("beside")
    .description("a heavy work beside somebody who puts at fixed times")
    .argument("[works...]", "which; default: all")
    .addOption(count("--keys <n>", "of 256 bytes", 300_000))
    .addOption(count("--leased <n>", "keys of one lease, and leases without keys", 100_000))
    .addOption(count("--large <n>", "values of 1 MiB", 200))
    .addOption(
      new Option("--users", "a user who is not root calls; gRPC only").conflicts("endpoints"),
    )
    .addOption(count("--every <ms>", "between two puts", 20))
    .addOption(count("--times <n>", "each work", 3))
    .addOption(count("--members <n>", "of the cluster", 3))
    .addOption(count("--settle <ms>", "for rows to reach the store before a work", 3_000, 0))
    .addOption(count("--after <ms>", "for which puts go on behind its answer", 1_000, 0))
    .addOption(
      new Option("--at <member>", "who gets the work and the puts")
        .choices(["leader", "follower"])
        .default("leader"),
    )
    .addOption(new Option("--processes", "ours: members are processes").default(false))
    .addOption(new Option("--peer <etcd[=path]>", "an etcd does the same"))
    .addOption(
      new Option("--peer-only", "and ours does not").implies({ peer: "etcd" }).default(false),
    )
    .addOption(list("--endpoints <list>", "host:port of a running cluster, comma separated"))
    .addHelpText("after", `\nWorks:\n${texts.join("\n")}`)
    .action(async (asked: readonly string[], options: Options) => {
      const unknown = asked.find((name) => works[name] === undefined);
      if (unknown !== undefined) throw new Error(`no work is called ${unknown}`);
      await run(asked.length === 0 ? names : asked, options);
    });
}

async function run(names: readonly string[], options: Options): Promise<void> {
  console.log(machineLine(machineFacts()));
  if (options.endpoints.length > 0) {
    await measure({ name: "given", endpoints: options.endpoints }, names, options);
    return;
  }
  const programs = programsOf(options.peer).slice(options.peerOnly ? 1 : 0);
  for (const program of programs) {
    const { members, processes } = options;
    await using cluster = await ProcessCluster.start({
      program,
      members,
      threads: !processes,
      flags: program.kind === "etcd" ? [largeQuota] : [],
    });
    await measure(cluster, names, options);
  }
}

interface Cluster {
  readonly name: string;
  readonly endpoints: readonly string[];
}

async function measure(
  { name: cluster, endpoints }: Cluster,
  names: readonly string[],
  options: Options,
): Promise<void> {
  const endpoint = await memberAt(endpoints, options.at);
  const token = options.users ? await enableUsers(endpoint) : undefined;
  const callers = await Promise.all(
    Array.from({ length: connections }, () => GrpcConnection.open(endpoint, token)),
  );
  const [putter, ...others] = callers;
  if (putter === undefined) return;
  const pool = new Piscina<HeavyCall, HeavyDone>({
    filename: new URL("../../workers/load.js", import.meta.url).href,
    name: "heavyCall",
    atomics: "disabled",
    minThreads: 1,
    maxThreads: 1,
  });
  const preparation = new Preparation(putter, others, options, { endpoint, token });
  console.log(`${cluster}, ${options.members} members, ${options.keys} keys, at the ${options.at}`);
  try {
    for (const name of names) {
      const work = works[name];
      if (work === undefined) continue;
      for (let time = 0; time < options.times; time++) {
        if (await preparation.make(work.needs)) await pause(options.settle);
        const call = { ...callOf(work, await preparation.state(), endpoint), token };
        const found = await besideCall(putter, endpoints, options, () => pool.run(call));
        if (work.consumes) preparation.forget(work.needs);
        console.log(lineOf(name, work, found));
      }
    }
  } finally {
    await pool.destroy();
    for (const caller of callers) caller.close();
  }
}

async function memberAt(endpoints: readonly string[], at: Options["at"]): Promise<string> {
  for (const endpoint of endpoints) {
    const caller = await GrpcConnection.open(endpoint);
    const { leads } = await positionOf(caller);
    caller.close();
    if (leads === (at === "leader") || endpoints.length === 1) return endpoint;
  }
  throw new Error(`no ${at} among ${endpoints.join()}`);
}

interface Found {
  /** Text: it was refused. */
  readonly work: HeavyDone | string;
  readonly puts: Awaited<ReturnType<SteadyPuts["end"]>>;
  /** Undefined where servers do not tell it. */
  readonly loopDelayMs: number | undefined;
  readonly termsMoved: number;
}

async function besideCall(
  caller: GrpcConnection,
  endpoints: readonly string[],
  { every: everyMs, after }: Options,
  call: () => Promise<HeavyDone>,
): Promise<Found> {
  const before = await positionOf(caller);
  // Servers tell of delays since the last look.
  await countersOf(endpoints);
  const puts = new SteadyPuts(caller, { message: steadyPut, everyMs });
  const work = await call().catch((error: unknown) => String(error));
  await pause(after);
  const figures = await puts.end();
  const counters = await countersOf(endpoints);
  const { term } = await positionOf(caller);
  return {
    work,
    puts: figures,
    loopDelayMs: counters?.loopDelayMaxMs,
    termsMoved: term - before.term,
  };
}

function lineOf(name: string, { text }: Work, found: Found): string {
  const { work, puts, loopDelayMs, termsMoved } = found;
  const done =
    typeof work === "string"
      ? work
      : `${work.ms.toFixed(0)} ms, ${(work.answerBytes / 1e6).toFixed(1)} MB`;
  return [
    `${name} (${text}): ${done}`,
    `slowest put ${puts.slowestMs.toFixed(1)} ms, p99 ${puts.p99Ms.toFixed(1)} of ${puts.count}`,
    ...(puts.failed > 0 ? [`${puts.failed} puts failed`] : []),
    ...(loopDelayMs === undefined ? [] : [`longest loop delay ${loopDelayMs.toFixed(1)} ms`]),
    `own ${puts.ownDelayMs.toFixed(1)}`,
    termsMoved === 0 ? "the term stays" : `the term moved by ${termsMoved}`,
  ].join("; ");
}

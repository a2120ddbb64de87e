// Converts a command line to frozen settings. Names contain the units. Each error is a single line.
import { Command, InvalidArgumentError, Option } from "commander";
import { parseDuration } from "../../base/duration.ts";
import { isLoopback } from "../../base/loopback.ts";
import {
  defaultRequestLimits,
  type RequestLimits,
  requestBytesCeiling,
} from "../../base/requestLimits.ts";
import type { LogLevel } from "../../base/system.ts";
import { type UiMode, uiModes } from "../../base/uiMode.ts";
import type { AutoCompaction } from "../../member/store/autoCompactor.ts";
import { type StoreEngine, storeEngines } from "../../storage/engineNames.ts";
import { autoCompactionOf, retentionWanted } from "./autoCompaction.ts";
import { ConfigError } from "./configError.ts";
import { helpText } from "./help.ts";
import { serverFlags } from "./memberAlias.ts";
import { flagOfVariable } from "./settings.ts";

export const devMembersMax = 9;

export interface DevConfig {
  readonly members: number;
  /** Whether the command line says how many. If not, a data directory keeps the members it has. */
  readonly isCountSaid: boolean;
  /** undefined: keep the data in memory. */
  readonly dataDir: string | undefined;
  /** undefined: keep the logs in the data directory. */
  readonly walDir: string | undefined;
  readonly clientPorts: readonly number[];
  readonly host: string;
  /** Origins whose web pages may connect; undefined: only the members' own. */
  readonly cors: readonly string[] | undefined;
  readonly ui: UiMode;
  /** undefined: keep all history. */
  readonly autoCompaction: AutoCompaction | undefined;
  readonly requests: RequestLimits;
  readonly watchProgressMs: number;
  /** Whether leaders use their lease to answer reads. */
  readonly leaseReads: boolean;
  readonly warmUp: boolean;
  /** The package that opens the stores. */
  readonly storeEngine: StoreEngine;
  readonly logLevel: LogLevel;
}

/** The commands, called with valid settings. */
export interface Commands {
  dev(config: DevConfig): Promise<void>;
  /** Receives all arguments unchanged, since the benchmark parses its own flags. */
  bench(args: readonly string[]): Promise<void>;
}

interface DevFlags {
  readonly members?: number;
  readonly dataDir: string;
  readonly clientPorts?: readonly number[];
  readonly host: string;
  readonly cors?: string;
  readonly ui?: UiMode;
  readonly memory?: boolean;
  readonly walDir?: string;
  readonly autoCompactionMode: string;
  readonly autoCompactionRetention: string;
  readonly maxTxnOps: number;
  readonly maxRequestBytes: number;
  readonly watchProgressNotifyInterval: number;
  readonly leaseReads?: boolean;
  readonly warmUp: boolean;
  readonly storeEngine: StoreEngine;
  readonly logLevel: LogLevel;
}

/** The `quorlet` command. */
export function command(commands: Commands): Command {
  const program = new Command("quorlet").helpCommand(false);
  program.helpInformation = helpText;
  addDev(program, commands);
  addBench(program, commands);
  return program;
}

/** Arguments and environment for running one member. */
export interface ServerCommand {
  /** Flags of the server. */
  readonly args: readonly string[];
  readonly environment: NodeJS.ProcessEnv;
}

/**
 * A line that starts with a flag is for the server, as with `etcd`. So is an empty line if the
 * environment contains settings, as in a compose file.
 *
 * @returns undefined for other commands.
 * @throws {ConfigError} if the options of `quorlet member` are invalid.
 */
export function serverCommand(
  args: readonly string[],
  environment: NodeJS.ProcessEnv,
): ServerCommand | undefined {
  const [first, ...rest] = args;
  if (first === "serve") return { args: rest, environment };
  // This command never read variables, so the environment may contain those of another etcd.
  if (first === "member") return { args: serverFlags(rest), environment: {} };
  const isMeant =
    first?.startsWith("-") ??
    Object.keys(environment).some((name) => flagOfVariable(name) !== undefined);
  return isMeant ? { args, environment } : undefined;
}

/** Whether the line asks for the version. As in etcd, other flags are ignored then. */
export function asksVersion(args: readonly string[]): boolean {
  return args[0]?.startsWith("-") === true && args.some((arg) => /^--?version$/.test(arg));
}

/**
 * Whether to print the help about the server and all commands. `dev` and the benchmark have their
 * own help.
 */
export function asksHelp(args: readonly string[]): boolean {
  const [first = ""] = args;
  const isAsked = args.some((arg) => /^--?(h|help)$/.test(arg));
  return first === "help" || (isAsked && /^(-|serve$|member$)/.test(first));
}

function addBench(program: Command, commands: Commands): void {
  const rows = [
    ["bench", "load on a cluster, and what it costs", []],
    ["check", "checks of a running cluster: perf", ["check"]],
  ] as const;
  for (const [name, text, first] of rows) {
    program
      .command(name)
      .description(text)
      .helpOption(false)
      .allowUnknownOption()
      .argument("[args...]")
      .action((args: readonly string[]) => commands.bench([...first, ...args]));
  }
}

function addDev(program: Command, commands: Commands): void {
  program
    .command("dev")
    .description("run a whole cluster in this process")
    .addOption(
      new Option(
        "--members <count>",
        "Raft members (default: those of the data directory, or 3)",
      ).argParser(integer(1, devMembersMax)),
    )
    .option("--data-dir <dir>", "directory of the data", ".quorlet")
    .addOption(
      new Option("--client-ports <ports>", "comma list, 0: any free port").argParser(portList),
    )
    .option("--host <address>", "address to listen on", "127.0.0.1")
    .option("--cors <origins>", "comma list of origins whose web pages may connect; *: all")
    .addOption(
      new Option(
        "--ui <mode>",
        "the live page; write allows edits and faults (default: read on loopback, else off)",
      ).choices(uiModes),
    )
    .addOption(
      new Option("--memory", "keep all data in memory; it is lost when the process ends").conflicts(
        "dataDir",
      ),
    )
    .addOption(
      new Option("--wal-dir <dir>", "directory of the logs, for a separate disk").conflicts(
        "memory",
      ),
    )
    .option("--no-warm-up", "do not compile the code of puts and gets while no client calls yet")
    .option(
      "--lease-reads",
      "leaders answer reads while their lease is valid; needs clocks that run at the same speed",
    )
    .addOption(
      new Option(
        "--store-engine <package>",
        "package that opens the data; data of another one are converted",
      )
        .choices(storeEngines)
        .default("auto"),
    )
    .addOption(
      new Option("--auto-compaction-mode <mode>", "unit of the retention")
        .choices(["periodic", "revision"])
        .default("periodic"),
    )
    .option("--auto-compaction-retention <retention>", "history to keep: 30m, 1000; 0: all", "0")
    .addOption(
      new Option("--max-txn-ops <count>", "most operations in a transaction")
        .argParser(integer(0, Number.MAX_SAFE_INTEGER))
        .default(defaultRequestLimits.txnOpsMax),
    )
    .addOption(
      new Option("--max-request-bytes <bytes>", "largest request")
        .argParser(integer(0, requestBytesCeiling))
        .default(defaultRequestLimits.requestBytesMax),
    )
    .addOption(watchProgressOption())
    .addOption(logLevelOption())
    .action((flags: DevFlags) => commands.dev(devConfig(flags)));
}

/** etcd's minimum. */
const watchProgressMsMin = 100;

const watchProgressOption = (): Option =>
  new Option(
    "--watch-progress-notify-interval <duration>",
    "time between progress messages to idle watches",
  )
    .argParser(duration(watchProgressMsMin))
    .default(600_000, "10m");

const logLevelOption = (): Option =>
  new Option("--log-level <level>", "lowest level that is logged on stderr")
    .choices(["debug", "info", "warn", "error", "silent"])
    .default("warn");

/** @throws {ConfigError} if flags contradict each other. */
export function devConfig(flags: DevFlags): DevConfig {
  const { members = 3 } = flags;
  const clientPorts = flags.clientPorts ?? defaultPorts(members);
  if (clientPorts.length !== members) {
    throw new ConfigError(
      `--client-ports names ${clientPorts.length} ports for ${members} members`,
    );
  }
  const fixed = clientPorts.filter((port) => port !== 0);
  if (new Set(fixed).size !== fixed.length) throw new ConfigError("--client-ports repeats a port");
  return Object.freeze({
    members,
    isCountSaid: flags.members !== undefined || flags.clientPorts !== undefined,
    dataDir: flags.memory === true ? undefined : flags.dataDir,
    walDir: flags.walDir,
    clientPorts,
    host: flags.host,
    cors: flags.cors?.split(",").map((origin) => origin.trim()),
    ui: flags.ui ?? (isLoopback(flags.host) ? "read" : "off"),
    autoCompaction: autoCompactionOf(
      { mode: flags.autoCompactionMode, retention: flags.autoCompactionRetention },
      () => new ConfigError(`--auto-compaction-retention must be ${retentionWanted}`),
    ),
    requests: { txnOpsMax: flags.maxTxnOps, requestBytesMax: flags.maxRequestBytes },
    watchProgressMs: flags.watchProgressNotifyInterval,
    leaseReads: flags.leaseReads === true,
    warmUp: flags.warmUp,
    storeEngine: flags.storeEngine,
    logLevel: flags.logLevel,
  });
}

// 2379, 22379, 32379, ... as in etcd's own local cluster; any free port from the seventh member on.
function defaultPorts(members: number): readonly number[] {
  return Array.from({ length: members }, (_, i) => {
    const port = i === 0 ? 2379 : 12_379 + i * 10_000;
    return port < 65_536 ? port : 0;
  });
}

function integer(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (!/^\d+$/.test(text) || value < min || value > max) {
      throw new InvalidArgumentError(`It must be a whole number from ${min} to ${max}.`);
    }
    return value;
  };
}

function duration(msMin: number): (text: string) => number {
  return (text) => {
    const value = parseDuration(text) ?? 0;
    if (value >= msMin) return value;
    throw new InvalidArgumentError(`It must be a time from ${msMin}ms: 500ms, 10m.`);
  };
}

function portList(text: string): readonly number[] {
  return text.split(",").map(integer(0, 65_535));
}

// Accepts the command lines of etcd's `benchmark` tool.

import { type Command, InvalidArgumentError, Option } from "commander";
import { ignores } from "./flagEffects.ts";
import { count } from "./options.ts";

/** etcd's names for flags that have another name here. */
const synonyms: Readonly<Record<string, string>> = {
  "--sequential-keys": "--sequential",
  "--key-space-size": "--key-space",
  "--keys": "--key-space",
  "--keys-per-txn": "--txn-ops",
  "--put-rate": "--rate",
  "--put-total": "--total",
  "--watch-per-stream": "--watchers-per-stream",
};

/** etcd's flags that also accept `=true` and `=false`. */
const booleanFlag =
  /^(--(?:sequential-keys|target-leader|precise|sample|report-perfdash))=(true|false)$/;

const etcdDefaults = { limit: 1_000, streams: 10 };

const closestCommands: ReadonlyMap<string, string> = new Map([
  ["mvcc", "`bench apply` measures the store without network or log"],
  ["watch-get", "`bench scale-watchers` measures requests while many watchers exist"],
]);

const inWorkload = (fields: string): string =>
  `use \`bench run --workload FILE\` with ${fields} in the file`;
const readsValues = "`bench range` always reads keys and values";

/** Each flag, the value that matches what this benchmark does, and the closest equivalent. */
const unsupportedFlags: readonly (readonly [string, string | undefined, string])[] = [
  ["--auto-sync-interval <time>", "0", "list every member in --endpoints"],
  ["--compact-interval <time>", "0", inWorkload("compactEvery")],
  ["--compact-index-delta <n>", undefined, inWorkload("compactEvery")],
  ["--check-hashkv [bool]", "false", "run `quorlet endpoint hashkv` afterwards"],
  ["--count-only [bool]", "false", readsValues],
  ["--keys-only [bool]", "false", readsValues],
  ["--end-key <key>", "", "--limit sets the length of a range"],
  ["--isolation <level>", "r", "`bench stm` uses repeatable reads, as --isolation=r does"],
  ["--txn-wr-percent <n>", "100", "`bench stm` writes every key that it reads"],
  ["--stm-locker <kind>", "stm", "`bench run --workload locks` measures locks"],
  ["--watched-key-total <n>", "1", inWorkload("count and watchers")],
  ["--prevkv [bool]", "false", inWorkload("watchers and prevKv")],
];

/** Moves the command before the flags that precede it, and translates the names of flags. */
export function normalizeArguments(
  args: readonly string[],
  program: Command,
  requestCommands: readonly string[],
): readonly string[] {
  // The command is the first word that names one and is not the value of a flag.
  const at = args.findIndex((arg, i) => {
    if (closestCommands.has(arg)) return !/^--[^=]+$/.test(args[i - 1] ?? "");
    const command = program.commands.find((one) => one.name() === arg);
    const isValue = command?.options.some(({ long, required }) => required && long === args[i - 1]);
    return command !== undefined && !isValue;
  });
  const name = args[at];

  const closest = closestCommands.get(name ?? "");
  if (closest) throw new Error(`etcd's ${name} command is not supported; ${closest}`);
  if (name === undefined && args[0]?.startsWith("--") && !args.includes("--help")) {
    throw new Error("a command is required, such as `bench run`; --help-all lists the commands");
  }
  if (name === undefined || (at > 0 && !args[0]?.startsWith("--"))) return args;

  const flags = args.toSpliced(at, 1);
  if (!requestCommands.includes(name)) return [name, ...flags];
  return [name, ...flags.flatMap(translate)];
}

function translate(arg: string): readonly string[] {
  const [, flag = arg, value] = booleanFlag.exec(arg) ?? [];
  return value === "false" ? [] : [flag.replace(/^--[^=]+/, (name) => synonyms[name] ?? name)];
}

/** Adds etcd's flags and arguments that have no synonym. */
export function addEtcdSyntax(command: Command): void {
  const add = (option: Option) => command.addOption(option.hideHelp());
  const isGiven = (name: string): boolean => command.getOptionValueSource(name) === "cli";
  /** Results record the options, so a translated flag is removed. */
  const take = <T>(name: string): T | undefined => {
    const value = command.getOptionValue(name);
    command.setOptionValue(name, undefined);
    return value;
  };

  add(new Option("--consistency <level>").choices(["l", "s"]));
  if (command.name() === "range") {
    command
      .argument("[key]", "read this existing key instead of the benchmark's own")
      .argument("[range-end]", "read all keys from key up to this one");
  }
  if (command.name() === "txn-mixed") {
    // etcd's tool also ignores these arguments.
    command.allowExcessArguments();
    add(new Option("--rw-ratio <ratio>").argParser(parseRatio).conflicts("reads"));
  }
  if (command.name().startsWith("watch")) {
    add(count("--watchers-per-stream <n>", "", undefined).conflicts(["watchers", "client"]));
  }

  const outputFlags = "precise sample report-perfdash";
  for (const name of outputFlags.split(" ")) add(new Option(`--${name}`));
  ignores(command, outputFlags, "here; --json prints exact figures and a timeline");

  for (const [flags, accepted, advice] of unsupportedFlags) {
    const option = new Option(flags);
    add(option).on(`option:${option.name()}`, (value: string | null) => {
      take(option.attributeName());
      if (value === accepted) return;

      const given = value ? `${option.long}=${value}` : option.long;
      throw new Error(`${given} is not supported; ${advice}`);
    });
  }

  command.hook("preAction", () => {
    const consistency = take("consistency");
    if (consistency) command.setOptionValue("serializable", consistency === "s");

    const [key, end = ""] = command.args;
    const reads = take<number>("rwRatio");
    if (command.name() === "txn-mixed" && (key !== undefined || reads !== undefined)) {
      command.setOptionValue("prefix", true);
      if (!isGiven("limit")) command.setOptionValue("limit", etcdDefaults.limit);
      command.setOptionValue("reads", reads ?? (isGiven("reads") ? command.opts().reads : 1));
    } else if (key !== undefined) {
      if (command.getOptionValue("prefix")) {
        throw new Error("--prefix cannot be used with a key; write a range, such as `range a/ a0`");
      }
      const limit: number = isGiven("limit") ? command.getOptionValue("limit") : 0;
      command.setOptionValue("givenRange", { key, end, limit });
    }

    const watchersPerStream = take<number>("watchersPerStream");
    if (watchersPerStream !== undefined) {
      const streams = isGiven("streams") ? command.getOptionValue("streams") : etcdDefaults.streams;
      command.setOptionValue("totalStreams", streams);
      command.setOptionValue("watchers", streams * watchersPerStream);
    }
  });
}

function parseRatio(text: string): number {
  if (/^\d*\.?\d+$/.test(text)) return Number(text);
  throw new InvalidArgumentError("It must be a number of reads per write, such as 4 or 0.125.");
}

// Accepts the command lines of etcd's `benchmark` tool.
import { type Command, Option } from "commander";

/** etcd's names for flags that have another name here. */
const synonyms: Readonly<Record<string, string>> = {
  "--sequential-keys": "--sequential",
  "--sequential-keys=true": "--sequential",
  "--target-leader=true": "--target-leader",
  "--key-space-size": "--key-space",
  "--keys": "--key-space",
  "--keys-per-txn": "--txn-ops",
  "--put-rate": "--rate",
  "--put-total": "--total",
};

/** Moves the command before the flags that precede it, and translates the names of flags. */
export function normalizeArguments(
  args: readonly string[],
  program: Command,
  requestCommands: readonly string[],
): readonly string[] {
  const at = args.findIndex((arg, i) => {
    const command = program.commands.find((one) => one.name() === arg);
    const isValue = command?.options.some(({ long, required }) => required && long === args[i - 1]);
    return command !== undefined && !isValue;
  });
  const name = args[at];
  if (name === undefined && args[0]?.startsWith("--") && !args.includes("--help"))
    throw new Error("a command is required, such as `bench run`; --help-all lists the commands");
  if (name === undefined || (at > 0 && !args[0]?.startsWith("--"))) return args;
  const flags = args.toSpliced(at, 1);
  if (!requestCommands.includes(name)) return [name, ...flags];
  const translate = (arg: string): string =>
    arg.replace(/^--.+/s, (all) => synonyms[all] ?? all.replace(/^[^=]+/, (f) => synonyms[f] ?? f));
  return [name, ...flags.map(translate)];
}

/** etcd's flags that have no synonym. */
export function addEtcdFlags(command: Command): void {
  const consistency = new Option("--consistency <level>").choices(["l", "s"]).hideHelp();
  command.addOption(consistency).on("option:consistency", (level: string) => {
    command.setOptionValue("serializable", level === "s");
    command.setOptionValue("consistency", undefined);
  });
  for (const flag of ["--precise", "--sample"])
    command
      .addOption(new Option(flag).hideHelp())
      .on(`option:${flag.slice(2)}`, () =>
        console.error(`${flag} has no effect; --json prints exact figures and a timeline.`),
      );
}

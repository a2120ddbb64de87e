// Generates the manual's list of benchmark commands and flags from the definitions that `--help`
// also uses.
import type { Command, Option } from "commander";
import { benchCommand } from "../../bench/cli.ts";
import { blocks, code, codeList, groupsOf, plain, table } from "./markdown.ts";

const head = `# Benchmark commands and flags

This page is generated from the definitions that \`quorlet bench COMMAND --help\` prints. The
[benchmarking guide](../guide/benchmarking.md) shows how to use them. Flags that many commands
accept are listed once, under [Shared flags](#shared-flags); a command's help shows which of them
apply to it.
`;

/** The commands of other groups are only listed. */
const describedGroups = ["Main commands", "Result files"];

const visibleFlags = ({ options }: Command): readonly Option[] =>
  options.filter(({ hidden }) => !hidden);

/** The description of a shared flag can continue with details that apply to only some commands. */
const isSameFlag = (flag: Option, shared: Option): boolean =>
  flag.flags === shared.flags && shared.description.startsWith(flag.description);

const defaultOf = ({ defaultValue, defaultValueDescription }: Option): string =>
  defaultValue === undefined || defaultValue === false
    ? ""
    : (defaultValueDescription ?? `${defaultValue}`);

const titleOf = (heading = "Other"): string => heading.replace(/:$/, "");

function flagTable(flags: readonly Option[]): string {
  if (flags.length === 0) return "";
  const row = (flag: Option): readonly string[] => [
    code(flag.flags),
    defaultOf(flag) && code(defaultOf(flag)),
    plain(flag.description) +
      (flag.argChoices ? `: ${codeList(flag.argChoices)}` : "") +
      (flag.envVar ? `; also ${code(flag.envVar)}` : ""),
  ];
  return table(["Flag", "Default", "Description"], flags.map(row));
}

function differentDefaults(flags: readonly Option[], shared: readonly Option[]): string {
  const defaults = flags
    .filter((flag) =>
      shared.some((one) => isSameFlag(flag, one) && defaultOf(flag) !== defaultOf(one)),
    )
    .map((flag) =>
      defaultOf(flag) ? code(`${flag.long} ${defaultOf(flag)}`) : `no ${code(`${flag.long}`)}`,
    );
  return defaults.length === 0 ? "" : `Different defaults: ${defaults.join(", ")}.`;
}

function section(command: Command, shared: readonly Option[]): string {
  const flags = visibleFlags(command);
  const operands = command.registeredArguments.map((operand) => {
    const name = operand.name().toUpperCase() + (operand.variadic ? "..." : "");
    return operand.required ? name : `[${name}]`;
  });
  const description = plain(command.description()).replace(/^./, (first) => first.toUpperCase());
  const sentences = [
    description.replace(/\.?$/, "."),
    operands.length > 0 && `Arguments: ${code(operands.join(" "))}.`,
    differentDefaults(flags, shared),
  ];
  return blocks(
    `### ${command.name()}`,
    sentences.filter(Boolean).join(" "),
    flagTable(flags.filter((flag) => !shared.some((one) => isSameFlag(flag, one)))),
  );
}

const commandList = (commands: readonly Command[]): string =>
  commands
    .map((command) => `- ${code(command.name())}: ${plain(command.description())}\n`)
    .join("");

export function benchReference(): string {
  const { commands } = benchCommand("");
  // `put` accepts every group of flags, but its help omits those for other types of requests.
  const shared = commands
    .filter((command) => command.name() === "put")
    .flatMap(({ options }) => options)
    .filter(({ hidden, helpGroupHeading: group }) => group && (!hidden || group === "Requests:"));
  return blocks(
    head,
    ...groupsOf(commands, (command) => titleOf(command.helpGroup())).flatMap(([title, group]) => [
      `## ${title}`,
      ...(describedGroups.includes(title)
        ? group.map((command) => section(command, shared))
        : [
            "`quorlet bench COMMAND --help` lists the flags of these commands.",
            commandList(group),
          ]),
    ]),
    "## Shared flags",
    ...groupsOf(shared, (flag) => titleOf(flag.helpGroupHeading)).flatMap(([title, flags]) => [
      `### ${title}`,
      flagTable(flags),
    ]),
  );
}

// Generates the manual's list of benchmark commands and flags from the definitions that `--help` also uses.
import type { Command, Option } from "commander";
import { benchCommand } from "../../bench/cli.ts";
import { blocks, code, codeList, plain, table } from "./markdown.ts";

const head = `# Benchmark commands and flags

This page is generated from the definitions that \`quorlet bench COMMAND --help\` prints. The
[benchmarking guide](../guide/benchmarking.md) shows how to use them. Flags that many commands accept are listed once, under
[Shared flags](#shared-flags).
`;

const visibleFlags = ({ options }: Command): readonly Option[] =>
  options.filter(({ hidden }) => !hidden);

const isSameFlag = (a: Option, b: Option): boolean =>
  a.flags === b.flags && a.description === b.description;

const defaultOf = ({ defaultValue, defaultValueDescription }: Option): string =>
  defaultValue === undefined || defaultValue === false
    ? ""
    : (defaultValueDescription ?? `${defaultValue}`);

/** @returns the items by heading, in the order of their first appearance. */
function byHeading<Item>(
  items: readonly Item[],
  headingOf: (item: Item) => string | undefined,
): readonly (readonly [string, readonly Item[]])[] {
  return [...new Set(items.map(headingOf))].map((heading) => [
    (heading ?? "Other").replace(/:$/, ""),
    items.filter((item) => headingOf(item) === heading),
  ]);
}

const flagGroups = (flags: readonly Option[]): readonly (readonly [string, readonly Option[]])[] =>
  byHeading(flags, (flag) => flag.helpGroupHeading);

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

/** Names the shared flags that a command accepts, by group where that is shorter. */
function sharedList(flags: readonly Option[], shared: readonly Option[]): string {
  const names = (some: readonly Option[]): string => codeList(some.map(({ long }) => `${long}`));
  const parts = flagGroups(shared).flatMap(([heading, group]) => {
    const accepted = group.filter((one) => flags.some((flag) => isSameFlag(flag, one)));
    const omitted = group.filter((one) => !accepted.includes(one));
    const title = `*${heading.replace(/ \(.*/, "")}*`;
    if (omitted.length === 0) return title;
    if (omitted.length < accepted.length) return `${title} except ${names(omitted)}`;
    return accepted.length === 0 ? [] : names(accepted);
  });
  const defaults = flags
    .filter((flag) =>
      shared.some((one) => isSameFlag(flag, one) && defaultOf(flag) !== defaultOf(one)),
    )
    .map((flag) =>
      defaultOf(flag) ? code(`${flag.long} ${defaultOf(flag)}`) : `no ${code(`${flag.long}`)}`,
    );
  return (
    (parts.length === 0 ? "" : `- Shared flags: ${parts.join("; ")}\n`) +
    (defaults.length === 0 ? "" : `- Different defaults: ${defaults.join(", ")}\n`)
  );
}

function section(command: Command, shared: readonly Option[]): string {
  const flags = visibleFlags(command);
  const operands = command.registeredArguments.map((operand) => {
    const name = operand.name().toUpperCase() + (operand.variadic ? "..." : "");
    return operand.required ? name : `[${name}]`;
  });
  const usage = ["quorlet bench", command.name(), ...operands].join(" ");
  const description = plain(command.description()).replace(/^./, (first) => first.toUpperCase());
  return blocks(
    `### ${command.name()}`,
    description.replace(/\.?$/, "."),
    (operands.length === 0 ? "" : `- Usage: ${code(usage)}\n`) + sharedList(flags, shared),
    flagTable(flags.filter((flag) => !shared.some((one) => isSameFlag(flag, one)))),
  );
}

export function benchReference(): string {
  const { commands } = benchCommand("");
  // `put` accepts every group of flags, but its help omits those for other types of requests.
  const shared = commands
    .filter((command) => command.name() === "put")
    .flatMap(({ options }) => options)
    .filter(({ hidden, helpGroupHeading: group }) => group && (!hidden || group === "Requests:"));
  return blocks(
    head,
    ...byHeading(commands, (command) => command.helpGroup()).flatMap(([heading, group]) => [
      `## ${heading}`,
      ...group.map((command) => section(command, shared)),
    ]),
    "## Shared flags",
    ...flagGroups(shared).flatMap(([heading, flags]) => [`### ${heading}`, flagTable(flags)]),
  );
}

// Help texts: the list of commands, the flags of each one, and suggestions for misspelled words.
import { editDistance } from "../base/editDistance.ts";
import type { ClientLine } from "./clientLine.ts";
import type { CommandTable } from "./command.ts";
import type { CommandIo } from "./environment.ts";
import { ExitCode } from "./failure.ts";
import { type FoundCommand, findCommand, type NoCommand, nextWords } from "./findCommand.ts";
import { parseLine, UsageError } from "./flags/clientSyntax.ts";
import { type FlagTable, nearestFlag } from "./flags/flag.ts";
import { flagSection, twoColumns, wrap } from "./flags/helpLayout.ts";
import { globalFlags, helpFlag } from "./globals.ts";
import { quoted } from "./goText.ts";
import { commandsOf, groups } from "./toolCommands.ts";

type Tool = ClientLine["tool"];

interface Context {
  readonly tool: Tool;
  readonly args: readonly string[];
  readonly io: CommandIo;
}

/**
 * Handles a command line without a command.
 * @returns the exit code.
 */
export async function helpFor(
  { group, unknown }: NoCommand,
  { tool, args, io }: Context,
): Promise<number> {
  if (group === "" && unknown === "help") return await helpAbout(args, { tool, args, io });
  // etcdctl prints the list of a group's commands if the second word is unknown.
  if (unknown === undefined || (group !== "" && tool !== "quorlet")) {
    // An unknown flag can hide the command, as in `snapshot --endpoint URL save FILE`.
    const error = flagError(args);
    if (error !== undefined) io.writeError(`Error: ${error.message}`);
    io.write(listText(group, tool));
    return error?.exitCode ?? ExitCode.success;
  }
  const typedBefore = group === "" ? tool : `${tool} ${group}`;
  const near = nearWords(unknown, group, commandsOf(tool));
  const hint =
    near.length === 0
      ? ""
      : `\n\nDid you mean this?\n${near.map((word) => `\t${word}\n`).join("")}`;
  const reason = `Error: unknown command ${quoted(unknown)} for ${quoted(typedBefore)}${hint}`;
  const more = `Run '${typedBefore} --help' for usage.`;
  // etcdctl prints the error twice.
  io.writeError(tool === "quorlet" ? `${reason}\n${more}` : `${reason}\n${more}\n${reason}`);
  return ExitCode.error;
}

function flagError(args: readonly string[]): UsageError | undefined {
  try {
    parseLine(args, { ...globalFlags, ...helpFlag });
    return undefined;
  } catch (error) {
    if (error instanceof UsageError) return error;
    throw error;
  }
}

async function helpAbout(args: readonly string[], { tool, io }: Context): Promise<number> {
  const found = findCommand(commandsOf(tool), args.toSpliced(args.indexOf("help"), 1));
  if (found.kind === "none") io.write(listText(found.group, tool));
  else {
    const { flags } = await found.row.load();
    io.write(commandHelp(found, { tool, flags }));
  }
  return ExitCode.success;
}

/** Commands within two edits of the word, or that start with it. */
function nearWords(typed: string, group: string, table: CommandTable): readonly string[] {
  const word = typed.toLowerCase();
  return [...nextWords(table, group).values()]
    .map(([name = ""]) => name)
    .filter((name) => name.startsWith(word) || editDistance(word, name, 3) < 3);
}

/** Prints the error for an invalid command line. */
export function printUsageError(
  error: UsageError,
  { found, tool, flags, io }: { found: FoundCommand; tool: Tool; flags: FlagTable; io: CommandIo },
): void {
  const { message } = error;
  if (tool !== "quorlet") {
    // Print the error twice, as etcdctl does.
    io.writeError(`Error: ${message}\n\nError: ${message}`);
    io.write(commandHelp(found, { tool, flags }));
    return;
  }
  const typed = /^unknown flag: --(.+)$/s.exec(message)?.[1];
  const near = typed === undefined ? undefined : nearestFlag(typed, { ...globalFlags, ...flags });
  const isOfProgram = found.row.usage.includes("[-- command") && near === undefined;
  const dashes = isOfProgram ? "; write -- before a command with flags of its own" : "";
  const hint = near === undefined ? dashes : `; did you mean --${near}?`;
  io.writeError(`Error: ${message}${hint}\nRun '${tool} ${found.name} --help' for its flags.`);
}

export function commandHelp(
  { name, row }: Pick<FoundCommand, "name" | "row">,
  { tool, flags }: { readonly tool: Tool; readonly flags: FlagTable },
): string {
  return [
    `${wrap(`${row.summary}.`)}\n`,
    `Usage:\n  ${wrap([tool, name, row.usage, "[flags]"].filter(Boolean).join(" "), 4)}\n`,
    `Example:\n  ${tool} ${row.example}\n`,
    ...(Object.keys(flags).length === 0 ? [] : [flagSection("Flags", flags)]),
    flagSection(
      "Global flags (also environment variables, such as ETCDCTL_ENDPOINTS)",
      globalFlags,
    ),
  ].join("\n");
}

/** The list of all commands, or of those in a group. */
function listText(group: string, tool: Tool): string {
  const commands = commandsOf(tool);
  const names = Object.keys(commands)
    .filter((name) => group === "" || name.startsWith(`${group} `))
    .sort();
  return [
    `${groups[group] ?? "Client commands for a Quorlet or etcd cluster"}:\n`,
    twoColumns(names.map((name) => [name, commands[name]?.summary ?? ""])),
    `Run '${`${tool} ${group}`.trim()} COMMAND --help' for flags and an example.\n`,
  ].join("\n");
}

// Help texts: the list of commands, the flags of each one, and suggestions for misspelled words.
import { editsBetween } from "../base/editDistance.ts";
import type { ClientLine } from "./clientLine.ts";
import type { CommandTable } from "./command.ts";
import type { CommandIo } from "./environment.ts";
import { ExitCode } from "./failure.ts";
import { type FoundCommand, findCommand, type NoCommand, nextWords } from "./findCommand.ts";
import type { Flag, FlagTable, UsageError } from "./flags/clientSyntax.ts";
import { globalFlags } from "./globals.ts";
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
    io.write(listText(group, tool));
    return ExitCode.success;
  }
  const typedBefore = group === "" ? tool : `${tool} ${group}`;
  const near = nearWords(unknown, group, commandsOf(tool));
  const hint =
    near.length === 0
      ? ""
      : `\n\nDid you mean this?\n${near.map((word) => `\t${word}\n`).join("")}`;
  const why = `Error: unknown command ${quoted(unknown)} for ${quoted(typedBefore)}${hint}`;
  const more = `Run '${typedBefore} --help' for usage.`;
  // etcdctl prints the error twice.
  io.writeError(tool === "quorlet" ? `${why}\n${more}` : `${why}\n${more}\n${why}`);
  return ExitCode.error;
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
    .filter((name) => name.startsWith(word) || editsBetween(word, name, 3) < 3);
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
  const near = typed === undefined ? undefined : nearFlag(typed, { ...globalFlags, ...flags });
  const isOfProgram = found.row.usage.includes("[-- command") && near === undefined;
  const dashes = isOfProgram ? "; write -- before a command with flags of its own" : "";
  const hint = near === undefined ? dashes : `; did you mean --${near}?`;
  io.writeError(`Error: ${message}${hint}\nRun '${tool} ${found.name} --help' for its flags.`);
}

function nearFlag(typed: string, flags: FlagTable): string | undefined {
  const [nearest] = Object.keys(flags)
    .map((name) => ({ name, edits: editsBetween(typed, name, 3) }))
    .filter(({ edits }) => edits < 3)
    .sort((a, b) => a.edits - b.edits);
  return nearest?.name;
}

export function commandHelp(
  { name, row }: Pick<FoundCommand, "name" | "row">,
  { tool, flags }: { readonly tool: Tool; readonly flags: FlagTable },
): string {
  const own = Object.keys(flags).length === 0 ? [] : ["Flags:", ...flagRows(flags), ""];
  return [
    `${row.summary}.`,
    "",
    `  ${tool} ${[name, row.usage, "[flags]"].filter((part) => part !== "").join(" ")}`,
    "",
    "Example:",
    `  ${tool} ${row.example}`,
    "",
    ...own,
    "Flags of all commands, each with a variable such as ETCDCTL_ENDPOINTS:",
    ...flagRows(globalFlags),
    "",
  ].join("\n");
}

function flagRows(flags: FlagTable): readonly string[] {
  const rows = Object.entries(flags).map(
    ([name, flag]) => [headOf(name, flag), flag.help] as const,
  );
  const width = Math.max(...rows.map(([head]) => head.length));
  return rows.map(([head, help]) => `  ${head.padEnd(width)}  ${help}`);
}

function headOf(name: string, { kind, short, fallback }: Flag): string {
  const letter = short === undefined ? "    " : `-${short}, `;
  if (kind === "bool") return `${letter}--${name}${fallback === "true" ? "=true" : ""}`;
  return `${letter}--${name}=${fallback ?? (kind === "text" || kind === "list" ? "…" : "0")}`;
}

/** The list of all commands, or of those in a group. */
export function listText(group: string, tool: Tool): string {
  const commands = commandsOf(tool);
  const names = Object.keys(commands)
    .filter((name) => group === "" || name.startsWith(`${group} `))
    .sort();
  const width = Math.max(...names.map((name) => name.length));
  const title = groups[group] ?? "Talk to a cluster of Quorlet or etcd";
  return [
    `${title}:`,
    "",
    ...names.map((name) => `  ${name.padEnd(width)}  ${commands[name]?.summary}`),
    "",
    `${tool}${group === "" ? "" : ` ${group}`} COMMAND --help has the flags of each, and an example.`,
    "",
  ].join("\n");
}

// Help texts: the list of commands, the flags of each one, and suggestions for misspelled words.

import { ExitCode } from "../../admin/failure.ts";
import { type Topic, topics } from "../../commandLine/catalog/commandRow.ts";
import { type Tool, toolAliases } from "../../commandLine/clientLine.ts";
import { type FlagTable, nearestFlag } from "../../commandLine/flags/flag.ts";
import { flagSection, twoColumns, wrap } from "../../commandLine/flags/helpLayout.ts";
import { parseLine, UnknownFlagError, UsageError } from "../flags/clientSyntax.ts";
import { globalFlags, helpFlag } from "../globals.ts";
import type { CommandIo } from "../io/environment.ts";
import { detailSections } from "./commandDetails.ts";
import { groupHelp, groups, unknownCommand } from "./commandGroups.ts";
import { buildCommandTree, commandsOf } from "./commandTree.ts";
import { type FoundCommand, findCommand, type NoCommand, nextWords } from "./findCommand.ts";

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
  const isOverview = /^(help( -\S*)*|--?h|--?help)$/.test(args.join(" "));
  if (tool === "quorlet" && isOverview) {
    io.write(overview());
    return ExitCode.success;
  }
  if (group === "" && unknown === "help") return await helpAbout(args, { tool, args, io });

  // etcdctl prints the list of a group's commands if the second word is unknown.
  if (unknown === undefined || (group !== "" && tool !== "quorlet")) {
    // An unknown flag can hide the command, as in `snapshot --endpoint URL save FILE`.
    const error = flagError(args);
    if (error !== undefined) io.writeError(`Error: ${error.message}`);
    io.write(listText(group, tool));
    return error?.exitCode ?? ExitCode.success;
  }

  const table = buildCommandTree(tool);
  if (group === "" && nextWords(table, group).has(unknown)) {
    io.writeError(`Error: the command ${unknown} must come first, and has flags of its own`);
    io.writeError(`Run '${tool} ${unknown} --help' for usage.`);
    return ExitCode.error;
  }

  const { reason, advice } = unknownCommand(unknown, { tool, table, group });
  // etcdctl prints the error twice.
  const repetition = tool === "quorlet" ? "" : `\nError: ${reason}`;
  io.writeError(`Error: ${reason}\n${advice}${repetition}`);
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
  if (found.kind === "none") {
    io.write(listText(found.group, tool));
  } else {
    const { flags } = await found.row.load();
    io.write(commandHelp(found, { tool, flags }));
  }
  return ExitCode.success;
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

  const typed = error instanceof UnknownFlagError ? error.flag : undefined;
  const near = typed === undefined ? undefined : nearestFlag(typed, { ...globalFlags, ...flags });
  const mayBeProgramFlag = found.row.usage?.includes("[-- command") && near === undefined;
  const dashes = mayBeProgramFlag ? "; write -- before a command with flags of its own" : "";
  const hint = near === undefined ? dashes : `; did you mean --${near}?`;
  io.writeError(`Error: ${message}${hint}\nRun '${tool} ${found.name} --help' for its flags.`);
}

export function commandHelp(
  { name, row }: Pick<FoundCommand, "name" | "row">,
  { tool, flags }: { readonly tool: Tool; readonly flags: FlagTable },
): string {
  const summary = wrap(`${row.summary}.`);
  const usage = wrap([tool, name, row.usage, "[flags]"].filter(Boolean).join(" "), 4);
  const globalTitle = "Global flags (also environment variables, such as ETCDCTL_ENDPOINTS)";

  const sections = [`${summary}\n`, `Usage:\n  ${usage}\n`, `Example:\n  ${tool} ${row.example}\n`];
  if (Object.keys(flags).length > 0) sections.push(flagSection("Flags", flags));
  sections.push(...detailSections(name), flagSection(globalTitle, globalFlags));
  return sections.join("\n");
}

/** The list of all client commands, or of those in a group. */
const listText = (group: string, tool: Tool): string =>
  groupHelp({ tool, table: commandsOf(tool), group });

/** The text of `quorlet --help`, which fits on a screen of 80 by 24 characters. */
export function overview(): string {
  const tree = buildCommandTree("quorlet");
  const wordsOf = (topic: Topic): string[] =>
    [...nextWords(tree, "").keys()]
      .filter((word) => ((tree[word] ?? groups[word])?.topic ?? "Other") === topic)
      .map((word) => (toolAliases.has(word) ? `${word} (as ${toolAliases.get(word)})` : word));
  const others = topics.filter((topic) => topic !== "Start");
  return `Quorlet is a distributed key-value store compatible with etcd's v3 API.

Usage: quorlet COMMAND [flags]

Start a cluster:
${twoColumns(wordsOf("Start").map((word) => [word, tree[word]?.summary ?? ""]))}
Work with a cluster:
${twoColumns(others.map((topic) => [topic, wordsOf(topic).sort().join(", ")]))}
Begin with 'quorlet dev'. 'quorlet COMMAND --help' describes a command, and
'quorlet serve --help' lists the server's flags.
`;
}

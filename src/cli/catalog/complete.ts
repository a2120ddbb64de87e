// Suggests words for the end of an incomplete command line.

import { flagsOfCommand } from "../../commandLine/catalog/commandFlags.ts";
import { isServerWord } from "../../commandLine/catalog/serverCommands.ts";
import { serverFlags } from "../../commandLine/catalog/serverFlags.ts";
import { clientLine, type Tool, toolAliases } from "../../commandLine/clientLine.ts";
import { completeFlag, startingWith } from "../../commandLine/flags/completeFlag.ts";
import type { FlagTable } from "../../commandLine/flags/flag.ts";
import { splitOperands } from "../../commandLine/flags/serverSyntax.ts";
import { addClientFlags, globalFlags } from "../globals.ts";
import { groups } from "./commandGroups.ts";
import { buildCommandTree, commandsOf } from "./commandTree.ts";
import { findCommand, nextWords } from "./findCommand.ts";

/**
 * @param words the words of the line, of which the last is incomplete.
 * @returns lines with a word, optionally followed by a tab and its description.
 */
export async function completions(
  tool: Tool,
  words: readonly string[],
): Promise<readonly string[]> {
  const before = words.slice(0, -1);
  const [first = ""] = before;
  const other = tool === "quorlet" ? toolAliases.get(first) : undefined;
  if (other !== undefined || first === "help") return completions(other ?? tool, words.slice(1));

  const position = tool === "quorlet" ? serverPosition(before) : undefined;
  const { flags, group } = position ?? (await clientPosition(tool, before));
  const flagCompletions = completeFlag(flags, words);
  if (flagCompletions !== undefined || group === undefined) return flagCompletions ?? [];

  const tree = buildCommandTree(tool);
  const next = [...nextWords(tree, group)].map(
    ([name, [word]]) => `${word}\t${(tree[name] ?? groups[name])?.summary}`,
  );
  return startingWith(words.at(-1) ?? "", next.sort());
}

/** What may follow some complete words. */
interface Position {
  readonly flags: FlagTable;
  /** The group whose commands may follow. */
  readonly group: string | undefined;
}

async function clientPosition(tool: Tool, words: readonly string[]): Promise<Position> {
  const found = findCommand(commandsOf(tool), words);
  if (found.kind === "none") {
    return { flags: globalFlags, group: found.unknown === undefined ? found.group : undefined };
  }

  const own = addClientFlags(tool, (await found.row.load()).flags);
  return { flags: { ...own, ...globalFlags }, group: undefined };
}

/** @returns undefined if the words begin a client command. */
function serverPosition(words: readonly string[]): Position | undefined {
  const [first, ...rest] = words;
  if (first === undefined) return { flags: { ...serverFlags, ...globalFlags }, group: "" };

  if (isServerWord(first)) {
    const [second] = splitOperands(rest, flagsOfCommand(first)).operands;
    const name = `${first} ${second}`;
    return {
      flags: flagsOfCommand(name in buildCommandTree("quorlet") ? name : first),
      group: second === undefined ? first : undefined,
    };
  }

  const isServer = first.startsWith("-") && clientLine(["", "", ...words]) === undefined;
  return isServer ? { flags: serverFlags, group: undefined } : undefined;
}

// Suggests words for the end of an incomplete command line.
import { type ClientLine, clientLine } from "./clientLine.ts";
import { findCommand, nextWords } from "./findCommand.ts";
import type { Flag, FlagTable } from "./flags/flag.ts";
import { globalFlags } from "./globals.ts";
import { devFlags, serverFlags } from "./serve/flags.ts";
import { serverCommands } from "./serve/help.ts";
import { isSetupName, runsMember, setupCommands } from "./setup/commandTable.ts";
import { commandsOf } from "./toolCommands.ts";

/**
 * @param words the last one is incomplete.
 * @returns lines with a word, optionally followed by a tab and its description.
 */
export async function completions(
  tool: ClientLine["tool"],
  words: readonly string[],
): Promise<readonly string[]> {
  const typed = words.at(-1) ?? "";
  const before = words.slice(0, -1);
  const table = commandsOf(tool);
  const found = findCommand(table, before);
  const own = found.kind === "command" ? (await found.row.load()).flags : {};
  const flags = Object.entries<Flag>(
    (tool === "quorlet" && serverFlagsFor(before)) || { ...own, ...globalFlags },
  );
  for (const [name, { kind, short, choices = [] }] of flags) {
    // Without choices, the shell offers files.
    const isValue = before.at(-1) === `--${name}` || (short && before.at(-1) === `-${short}`);
    if (isValue && kind !== "bool") return startingWith(typed, choices);
    if (typed.startsWith(`--${name}=`)) {
      return startingWith(
        typed,
        choices.map((choice) => `--${name}=${choice}`),
      );
    }
  }
  if (typed.startsWith("-")) {
    const names = flags.map(
      ([name, { kind, help }]) => `--${name}${kind === "bool" ? "" : "="}\t${help}`,
    );
    return startingWith(typed, names);
  }
  if (found.kind === "command" || found.unknown !== undefined) return [];
  const next = [...nextWords(table, found.group).keys()].map((name) => {
    const word = name.split(" ").at(-1) ?? "";
    return table[name] === undefined ? word : `${word}\t${table[name].summary}`;
  });
  const servers = Object.entries(serverCommands).map(([word, text]) => `${word}\t${text}`);
  const isFirst = tool === "quorlet" && found.group === "";
  return startingWith(typed, [...next, ...(isFirst ? servers : [])].sort());
}

/** @returns undefined if the words begin a client command. */
function serverFlagsFor(words: readonly string[]): FlagTable | undefined {
  const [first] = words;
  if (first === undefined) return { ...serverFlags, ...globalFlags };
  if (first === "dev") return devFlags;
  if (isSetupName(first))
    return { ...(runsMember(first) && serverFlags), ...setupCommands[first].flags };
  return /^(-|serve$)/.test(first) && !clientLine(["", "", ...words]) ? serverFlags : undefined;
}

const startingWith = (typed: string, words: readonly string[]): readonly string[] =>
  words.filter((word) => word.startsWith(typed));

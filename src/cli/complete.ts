// Suggests words for the end of an incomplete command line.
import type { ClientLine } from "./clientLine.ts";
import { findCommand, nextWords } from "./findCommand.ts";
import type { Flag, FlagTable } from "./flags/clientSyntax.ts";
import { globalFlags } from "./globals.ts";
import { formats } from "./output/report.ts";
import { commandsOf } from "./toolCommands.ts";

/** Commands that only the name `quorlet` has, besides commands. */
const serverWords: Readonly<Record<string, string>> = {
  bench: "Put load on a cluster and measure it",
  dev: "Run a whole cluster, to try it and to develop with it",
};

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
  if (/^(-w|--write-out)$/.test(before.at(-1) ?? "")) return startingWith(typed, formats);
  if (typed.startsWith("--write-out=")) {
    return startingWith(
      typed,
      formats.map((format) => `--write-out=${format}`),
    );
  }
  // The shell offers files for other values.
  if (typed.includes("=")) return [];
  if (typed.startsWith("-")) {
    const own = found.kind === "command" ? (await found.row.load()).flags : {};
    return startingWith(typed, flagWords({ ...own, ...globalFlags }));
  }
  if (found.kind === "command" || found.unknown !== undefined) return [];
  const next = [...nextWords(table, found.group).keys()].map((name) => {
    const word = name.split(" ").at(-1) ?? "";
    return table[name] === undefined ? word : `${word}\t${table[name].summary}`;
  });
  const servers = Object.entries(serverWords).map(([word, text]) => `${word}\t${text}`);
  const isFirst = tool === "quorlet" && found.group === "";
  return startingWith(typed, [...next, ...(isFirst ? servers : [])].sort());
}

const startingWith = (typed: string, words: readonly string[]): readonly string[] =>
  words.filter((word) => word.startsWith(typed));

const flagWords = (flags: FlagTable): readonly string[] =>
  Object.entries(flags).map(
    ([name, { kind, help }]: readonly [string, Flag]) =>
      `--${name}${kind === "bool" ? "" : "="}\t${help}`,
  );

// Finds the client command in a line. Its words may be shortened if they remain unambiguous, and
// flags may precede them.

import type { CommandDescription, CommandTable } from "../../commandLine/catalog/commandRow.ts";
import type { Tool } from "../../commandLine/clientLine.ts";
import type { ClientRow } from "../command.ts";
import type { FlagTable } from "../flags/clientSyntax.ts";
import { addClientFlags, globalFlags } from "../globals.ts";
import { commandsOf } from "./commandTree.ts";

export interface FoundCommand {
  readonly kind: "command";
  /** For example "lease grant". */
  readonly name: string;
  readonly row: ClientRow;
  /** The arguments without the words of the command. */
  readonly args: readonly string[];
}

/** The line contains no command: it asks for help or has an error. */
export interface NoCommand {
  readonly kind: "none";
  /** The words that match the start of a command, such as "lease"; otherwise "". */
  readonly group: string;
  /** The word at the position of the command, if it is unknown. */
  readonly unknown: string | undefined;
}

/**
 * Also allows the command's own flags, with their values, before it. A word counts as a value only
 * if the resulting command confirms it, so `--prefix get del` remains a get.
 */
export async function resolveCommand(
  tool: Tool,
  args: readonly string[],
): Promise<FoundCommand | NoCommand> {
  const table = commandsOf(tool);
  const assumed = new Set<string>();
  const found = findCommand(table, args, assumed);
  if (assumed.size === 0) return found;

  if (found.kind === "command") {
    const flags = addClientFlags(tool, (await found.row.load()).flags);
    if ([...assumed].every((arg) => takesValue(flags, arg))) return found;
  }
  return findCommand(table, args);
}

/** @param assumed if given, unknown flags are assumed to take a value, and are added to it. */
export function findCommand(
  table: CommandTable<ClientRow>,
  args: readonly string[],
  assumed?: Set<string>,
): FoundCommand | NoCommand {
  let group = "";
  let remaining = args;
  for (;;) {
    const at = firstWord(remaining, assumed);
    const word = remaining[at];
    if (word === undefined) return { kind: "none", group, unknown: undefined };

    const name = match(table, group, word);
    if (name === undefined) return { kind: "none", group, unknown: word };

    remaining = remaining.toSpliced(at, 1);
    const row = table[name];
    if (row !== undefined) return { kind: "command", name, row, args: remaining };
    group = name;
  }
}

/**
 * @returns the position of the first word that is not a flag; the length of the line if there is
 * none.
 */
function firstWord(args: readonly string[], assumed: Set<string> | undefined): number {
  for (let i = 0; i < args.length; i++) {
    const arg = args[i] ?? "";
    if (arg === "--") return args.length;
    if (!arg.startsWith("-") || arg === "-") return i;
    const hasAttachedValue = arg.includes("=") || (!arg.startsWith("--") && arg.length > 2);
    if (hasAttachedValue) continue;

    const hasValue = takesValue(globalFlags, arg);
    if (hasValue) {
      i++;
    } else if (hasValue === undefined && assumed !== undefined) {
      assumed.add(arg);
      i++;
    }
  }
  return args.length;
}

/** @returns undefined if the flag is not in the table. */
function takesValue(flags: FlagTable, arg: string): boolean | undefined {
  const row = Object.entries(flags).find(
    ([name, flag]) => arg === `--${name}` || ("short" in flag && arg === `-${flag.short}`),
  );
  return row && row[1].kind !== "bool";
}

/** @returns the name of the command, or the common first words of several. */
function match(table: CommandTable<ClientRow>, group: string, word: string): string | undefined {
  const found = new Set<string>();
  for (const [name, words] of nextWords(table, group)) {
    if (words.includes(word)) return name;
    if (words.some((known) => known.startsWith(word))) found.add(name);
  }

  const [only, ...others] = found;
  return others.length === 0 ? only : undefined;
}

/** The words that may follow, with their aliases. */
export function nextWords(
  table: CommandTable<CommandDescription>,
  group: string,
): ReadonlyMap<string, readonly string[]> {
  const prefix = group === "" ? "" : `${group} `;
  const next = new Map<string, readonly string[]>();
  for (const [name, { aliases = [] }] of Object.entries(table)) {
    if (!name.startsWith(prefix)) continue;
    const [word = "", ...more] = name.slice(prefix.length).split(" ");
    next.set(`${prefix}${word}`, more.length === 0 ? [word, ...aliases] : [word]);
  }
  return next;
}

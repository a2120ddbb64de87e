// Shell completion of the words after `quorlet bench`.
import type { Command, Option } from "commander";
import { completeFlag, startingWith } from "../src/commandLine/flags/completeFlag.ts";
import type { Flag } from "../src/commandLine/flags/flag.ts";

/**
 * @param words the last one is incomplete.
 * @returns lines with a word, optionally followed by a tab and its description.
 */
export function benchCompletions(program: Command, words: readonly string[]): readonly string[] {
  const [first = "", ...rest] = words;
  const subcommand = rest.length > 0 && program.commands.find((one) => one.name() === first);
  if (subcommand) return benchCompletions(subcommand, rest);

  const flags = program.options.filter(({ hidden }) => !hidden).map(toFlagEntry);
  const commands = program.commands.map((one) => `${one.name()}\t${one.description()}`);
  return (
    completeFlag(Object.fromEntries(flags), words) ??
    (rest.length === 0 ? startingWith(first, commands) : [])
  );
}

const toFlagEntry = (option: Option): [string, Flag] => [
  option.name(),
  {
    kind: option.required ? "text" : "bool",
    help: option.description,
    choices: option.argChoices ?? [],
  },
];

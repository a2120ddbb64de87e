// Completes the name or the value of a flag.
import type { FlagTable } from "./flag.ts";

/**
 * @param words the words of the line, of which the last is incomplete.
 * @returns undefined if the last word is neither a flag nor its value.
 */
export function completeFlag(
  flags: FlagTable,
  words: readonly string[],
): readonly string[] | undefined {
  const [typed = "", previous] = words.toReversed();
  for (const [name, { kind, short, choices = [] }] of Object.entries(flags)) {
    // Without choices, the shell offers files.
    const isValue = previous === `--${name}` || (short && previous === `-${short}`);
    if (isValue && kind !== "bool") return startingWith(typed, choices);
    if (typed.startsWith(`--${name}=`)) {
      const assignments = choices.map((choice) => `--${name}=${choice}`);
      return startingWith(typed, assignments);
    }
  }

  if (!typed.startsWith("-")) return undefined;
  const names = Object.entries(flags).map(
    ([name, { kind, help }]) => `--${name}${kind === "bool" ? "" : "="}\t${help}`,
  );
  return startingWith(typed, names);
}

export const startingWith = (typed: string, words: readonly string[]): readonly string[] =>
  words.filter((word) => word.startsWith(typed));

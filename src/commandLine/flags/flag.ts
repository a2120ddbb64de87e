// The definition of a flag, from which parsing, help, completion and the reference page derive.
import { editDistance } from "../../base/text/editDistance.ts";

export interface Flag {
  /** A `bool` needs no value. A `list` is comma-separated. */
  readonly kind: "bool" | "text" | "integer" | "duration" | "list";
  readonly help: string;
  /** A single letter. */
  readonly short?: string;
  /** The default, as the user would write it. Without it, the default is false, 0 or empty. */
  readonly fallback?: string;
  /** The values that help and completion offer. */
  readonly choices?: readonly string[];
}

export type FlagTable = Readonly<Record<string, Flag>>;

/** @returns the name most similar to a misspelled one, if any is close enough to suggest. */
export function nearestFlag(typed: string, flags: FlagTable): string | undefined {
  const longer = Object.keys(flags).find((name) => lacksOneWord(typed, name));
  if (longer !== undefined) return longer;

  const limit = Math.min(4, Math.ceil(typed.length / 3) + 1);
  return Object.keys(flags)
    .map((name) => ({ name, edits: editDistance(typed, name, limit) }))
    .filter(({ edits }) => edits < limit)
    .sort((a, b) => a.edits - b.edits)[0]?.name;
}

/** A single word, such as "file", is a part of too many names. */
function lacksOneWord(typed: string, name: string): boolean {
  const words = name.split("-");
  return words.length > 2 && words.some((_, at) => words.toSpliced(at, 1).join("-") === typed);
}

/** As in etcd, a script can override a flag by repeating it. The values may be secrets. */
export const repeatedFlagWarning = (name: string): string =>
  `--${name} is given more than once; only its last value is used`;

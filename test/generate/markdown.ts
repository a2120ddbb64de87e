// Markdown for the generated pages of the manual.
import type { Flag, FlagTable } from "../../src/commandLine/flags/flag.ts";

export const code = (text: string): string => `\`${text}\``;

export const codeList = (texts: readonly string[]): string => texts.map(code).join(", ");

/** Help is plain text, so characters that Markdown would interpret are escaped. */
export const plain = (text: string): string =>
  text.replace(/`[^`]*`|[<*]/g, (match) => (match.length === 1 ? `\\${match}` : match));

export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |\n`;
  return `${line(head)}|${"---|".repeat(head.length)}\n${rows.map(line).join("")}`;
}

export const flagNames = (names: readonly string[]): string =>
  codeList(names.map((name) => `--${name}`));

/** A flag with the form of its value, such as `--limit=INTEGER`. */
export function flagSyntax(name: string, { kind, short, choices }: Flag): string {
  const value = choices?.length ? choices.join("|") : kind.toUpperCase();
  const long = kind === "bool" ? `--${name}` : `--${name}=${value}`;
  return codeList(short === undefined ? [long] : [long, `-${short}`]);
}

/** Empty for a flag that is off or unset by default. */
export const flagDefault = ({ fallback }: Flag): string =>
  fallback && fallback !== "false" ? code(fallback) : "";

/** @returns the names of the flags that the other table has with the same meaning and default. */
export const commonFlags = (flags: FlagTable, other: FlagTable): readonly string[] =>
  Object.entries(flags).flatMap(([name, { help, fallback }]) =>
    other[name]?.help === help && other[name].fallback === fallback ? [name] : [],
  );

export const withoutFlags = (flags: FlagTable, names: readonly string[]): FlagTable =>
  Object.fromEntries(Object.entries(flags).filter(([name]) => !names.includes(name)));

/** @returns the items by key, in the order of their first appearance. */
export const groupsOf = <Item>(
  items: readonly Item[],
  keyOf: (item: Item) => string,
): readonly (readonly [key: string, items: readonly Item[]])[] =>
  [...new Set(items.map(keyOf))].map((key) => [key, items.filter((item) => keyOf(item) === key)]);

/** Separates the blocks that are not empty by blank lines. */
export const blocks = (...texts: readonly string[]): string =>
  texts
    .filter((text) => text !== "")
    .map((text) => `${text.trimEnd()}\n`)
    .join("\n");

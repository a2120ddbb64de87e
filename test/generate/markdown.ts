// Markdown for the generated pages of the manual.
import type { FlagTable } from "../../src/cli/flags/flag.ts";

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

export const flagTable = (flags: FlagTable): string =>
  table(
    ["Flag", "Value", "Default", "Description"],
    Object.entries(flags).map(([name, { kind, short, choices, fallback, help }]) => [
      codeList(short === undefined ? [`--${name}`] : [`--${name}`, `-${short}`]),
      choices?.length ? codeList(choices) : kind,
      fallback ? code(fallback) : "",
      plain(help),
    ]),
  );

/** Separates the blocks that are not empty by blank lines. */
export const blocks = (...texts: readonly string[]): string =>
  texts
    .filter((text) => text !== "")
    .map((text) => `${text.trimEnd()}\n`)
    .join("\n");

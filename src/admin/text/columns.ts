// Fits text into the columns of a terminal.
import { maxOf } from "../../base/collections/extremes.ts";

/**
 * Aligns the cells of a table, with two spaces between them.
 * @param numberColumns how many of the leftmost columns are aligned to the right.
 */
export function alignedLines(rows: readonly (readonly string[])[], numberColumns = 0): string[] {
  const widths = (rows[0] ?? []).map((_, at) => maxOf(rows.map((row) => row[at]?.length ?? 0)));
  const padded = (cell: string, at: number): string =>
    at < numberColumns ? cell.padStart(widths[at] ?? 0) : cell.padEnd(widths[at] ?? 0);
  return rows.map((row) => row.map(padded).join("  ").trimEnd());
}

/** An upper bound: every character from the first wide one in Unicode on counts as two columns. */
const columnsOf = (character: string): number => (character >= "\u1100" ? 2 : 1);

/** How many of the first characters fit. */
function countFitting(characters: readonly string[], width: number): number {
  let used = 0;
  const count = characters.findIndex((character) => {
    used += columnsOf(character);
    return used > width;
  });
  return count < 0 ? characters.length : count;
}

/** Breaks a text after spaces, or within a word that is too wide. No character is dropped. */
export function brokenLines(text: string, width: number): string[] {
  const characters = Array.from(text);
  const lines: string[] = [];
  while (characters.length > 0) {
    const fitting = Math.max(1, countFitting(characters, width));
    const afterSpace = characters.lastIndexOf(" ", fitting - 1) + 1;
    const count = fitting < characters.length && afterSpace > 0 ? afterSpace : fitting;
    lines.push(characters.splice(0, count).join(""));
  }
  return lines;
}

/** Replaces the end of a text that is too wide by an ellipsis. */
export const truncated = (text: string, width: number): string => elided(text, width, width - 1);

/** Shortens a text in the middle, since keys often differ only at one end. */
export const shortened = (text: string, width: number): string => elided(text, width, width >> 1);

function elided(text: string, width: number, headWidth: number): string {
  const characters = Array.from(text);
  if (countFitting(characters, width) === characters.length) return text;

  const head = characters.slice(0, countFitting(characters, headWidth));
  const tailCount = countFitting(characters.toReversed(), width - 1 - headWidth);
  return [...head, "…", ...characters.slice(characters.length - tailCount)].join("");
}

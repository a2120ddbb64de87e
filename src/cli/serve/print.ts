// Prints the messages of the server commands.
import { escapeControls } from "../../base/controlCharacters.ts";

export function table(rows: readonly (readonly string[])[]): string {
  const widths = (rows[0] ?? []).map((_, column) =>
    Math.max(...rows.map((row) => row[column]?.length ?? 0)),
  );
  return rows
    .map((row) =>
      row
        .map((cell, column) => cell.padEnd(widths[column] ?? 0))
        .join("  ")
        .trimEnd(),
    )
    .join("\n");
}

/** Member names and error texts may come from other hosts. */
const printable = (text: string): string => text.split("\n").map(escapeControls).join("\n");

export function say(text: string): void {
  process.stdout.write(`${printable(text)}\n`);
}

export function printError(text: string): void {
  process.stderr.write(`quorlet: ${printable(text)}\n`);
}

// Writes the files that the user has asked for.
import { existsSync, mkdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { namingFile } from "../../src/base/fileError.ts";

/** The extensions of the files that --out writes. */
export const outputTypes = ["jsonl", "md", "html", "svg", "csv"];

export const writeOutput = (file: string, text: string): void =>
  namingFile("write", file, () => writeFileSync(file, text));

/** Moves a command's previous files to a subdirectory, which `DIR/*.jsonl` does not match. */
export function keepEarlierOutput(out: string, name: string): void {
  const typesAt = (stem: string) => outputTypes.filter((type) => existsSync(`${stem}.${type}`));
  const from = join(out, name);
  const folder = join(out, "earlier");
  const types = typesAt(from);
  if (types.length === 0) return;

  let number = 1;
  while (typesAt(join(folder, `${name}-${number}`)).length > 0) number++;
  const to = join(folder, `${name}-${number}`);

  namingFile("create", folder, () => mkdirSync(folder, { recursive: true }));
  for (const type of types) renameSync(`${from}.${type}`, `${to}.${type}`);
  console.error(`Moved the previous results to ${to}.{${types}}`);
}

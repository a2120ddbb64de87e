// Writes a file that the user has asked for.
import { writeFileSync } from "node:fs";
import { namingFile } from "../../src/base/fileError.ts";

export const writeOutput = (file: string, text: string): void =>
  namingFile("write", file, () => writeFileSync(file, text));

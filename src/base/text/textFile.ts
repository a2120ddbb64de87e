// Reads a whole text file.
import { readFileSync } from "node:fs";
import { FileError } from "../fileError.ts";
import { decodeText } from "./text.ts";

/** @throws {FileError} if the file cannot be read, or has an unsupported encoding. */
export function readTextFile(path: string): string {
  try {
    return decodeText(readFileSync(path));
  } catch (cause) {
    throw new FileError("read", path, cause);
  }
}

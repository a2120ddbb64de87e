// Recognizes the client commands that can run for long, before the command table is loaded.
import { type ClientLine, isKeyValueLine } from "../../commandLine/clientLine.ts";

const longRunningWords: ReadonlySet<string> = new Set([
  "backup",
  "check",
  "elect",
  "export",
  "import",
  "keep-alive",
  "lock",
  "make-mirror",
  "revert",
  "snapshot",
  "top",
  "ui",
  "watch",
]);

/** Can also be true if an argument is such a word, which only delays the start slightly. */
export const isLongRunning = (line: ClientLine): boolean =>
  !isKeyValueLine(line) && line.args.some((word) => longRunningWords.has(word));

// Splits a line into words, which are separated by spaces or quoted.
import { utf8Text } from "../base/bytes.ts";
import { ExitCode, Failure } from "./failure.ts";
import { unquoted } from "./goText.ts";

/** @throws {Failure} if an escape sequence is invalid. */
export function wordsOf(line: string): readonly string[] {
  const words = line.match(/"(?:[^"\\]|\\.)*"|'[^']*'|[^'"\s]\S*[^'"\s]?/g) ?? [];
  return words.map((word) => {
    if (word.startsWith("'")) return word.slice(1, -1);
    if (!word.startsWith('"')) return word;
    const bytes = unquoted(word);
    if (bytes === undefined) throw new Failure("bad quoted string", ExitCode.invalidInput);
    return utf8Text(bytes);
  });
}

// Parses a file that was selected for import.
import { type FilePair, pairOf } from "../../client/transfer.ts";
import { utf8Of } from "../text/byteText.ts";

/** @throws {SyntaxError} naming the first line that is no pair. */
export function parseLines(file: Uint8Array): readonly FilePair[] {
  // A lenient decoder would import other bytes than those of the file.
  const text = utf8Of(file)?.replace(/^\ufeff/, "");
  if (text === undefined) throw new SyntaxError("The file must be encoded in UTF-8.");
  return text.split("\n").flatMap((line, i) => {
    if (line.trim() === "") return [];
    try {
      return [pairOf(JSON.parse(line))];
    } catch (cause) {
      throw new SyntaxError(`Line ${i + 1} must be a JSON object with a key and a value.`, {
        cause,
      });
    }
  });
}

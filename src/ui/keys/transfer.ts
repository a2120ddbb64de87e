// Parses a file that was selected for import.
import { type FilePair, parseFilePair } from "../../client/kv/transfer.ts";
import { decodeStrictUtf8 } from "../text/byteText.ts";

export interface ParsedLines {
  /** Each iteration parses the file again, because the pairs would take many times its size. */
  readonly pairs: Iterable<FilePair>;
  readonly count: number;
  readonly leased: number;
}

const lineFeed = 10;

/** @throws {SyntaxError} naming the first line that is not a valid key-value. */
export function parseLines(file: Uint8Array): ParsedLines {
  const pairs = { [Symbol.iterator]: () => parsePairs(file) };
  let count = 0;
  let leased = 0;
  for (const { isLeased } of pairs) {
    count++;
    if (isLeased) leased++;
  }
  return { pairs, count, leased };
}

function* parsePairs(file: Uint8Array): Generator<FilePair, void> {
  for (let start = 0, number = 1; start < file.length; number++) {
    const lineFeedAt = file.indexOf(lineFeed, start);
    const end = lineFeedAt < 0 ? file.length : lineFeedAt + 1;
    // A lenient decoder would import other bytes than those of the file.
    const line = decodeStrictUtf8(file.subarray(start, end))?.trim();
    if (line === undefined) throw new SyntaxError("The file must be encoded in UTF-8.");

    start = end;
    if (line !== "") yield parseLine(line, number);
  }
}

function parseLine(line: string, number: number): FilePair {
  try {
    return parseFilePair(JSON.parse(line));
  } catch (cause) {
    throw new SyntaxError(`Line ${number} must be a JSON object with a key and a value.`, {
      cause,
    });
  }
}

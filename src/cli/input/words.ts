// Splits the input lines of txn and interactive watch into words, and validates text arguments.

import { badArguments, ExitCode, Failure } from "../../admin/failure.ts";
import { bytesToString, isUtf8 } from "../../admin/text/byteStrings.ts";
import { quoted, unquoted } from "../../admin/text/goText.ts";

/**
 * Only ASCII white space separates words. A quote inside a bare word is an ordinary character.
 * @throws {Failure} for an invalid escape or a misplaced quote. etcdctl splits the word at such a
 * quote, which can turn the deletion of one key into the deletion of a range.
 */
export function splitWords(line: string): readonly string[] {
  const words = line.matchAll(/("[^"\\]*(?:\\.[^"\\]*)*"|'[^']*')(?![^\t\n\f\r ])|[^\t\n\f\r ]+/gs);
  return Array.from(words, ([word, inQuotes]) => {
    if (!/^["']/.test(word)) return word;
    if (inQuotes === undefined) {
      throw new Failure(
        `a quoted word must end with a closing quote and white space, got ${quoted(word)}`,
        ExitCode.invalidInput,
      );
    }

    if (word.startsWith("'")) return word.slice(1, -1);
    const bytes = unquoted(word);
    if (bytes === undefined) {
      throw new Failure(`bad quoted string: invalid escape in ${word}`, ExitCode.invalidInput);
    }
    return bytesToString(bytes);
  });
}

/** Go's strings.TrimSpace, which differs from `trim` for U+0085 and U+FEFF. */
export function trimSpace(text: string): string {
  let end = text.length;
  while (/\p{White_Space}/u.test(text.charAt(end - 1))) end--;
  return text.slice(0, end).replace(/^\p{White_Space}+/u, "");
}

/**
 * Validates a name, path or password. The error omits the value, which may be a secret.
 * @throws {Failure}
 */
export function requireUtf8(name: string, text: string): string {
  if (isUtf8(text)) return text;
  throw badArguments(`${name} must be valid UTF-8; only keys and values may contain other bytes`);
}

// Parses .env and Java properties files. Their libraries accept any text, so what they would skip
// or change without notice is rejected here.
import type { Pair } from "dot-properties";
import { describe } from "../../client/numbers.ts";
import { type FilePair, pairOf } from "../../client/transfer.ts";
import { loadDotenv, loadProperties } from "../../server/libraries.ts";
import { lineAt, located, type ParsedFile } from "./textFile.ts";

/** A name, and a value in quotes or up to the end of the line. */
const envEntry =
  /(?:export[ \t]+)?([\w.-]+)[ \t]*=([ \t]*)("[^"]*"|'[^']*'|`[^`]*`|[^\n]*)([^\n]*)/y;

export function parseEnv(text: string): ParsedFile {
  const pairs: FilePair[] = [];
  let reference: string | undefined;
  const lineStart = /\S/g;
  for (let start = lineStart.exec(text); start !== null; start = lineStart.exec(text)) {
    const { index } = start;
    if (start[0] === "#") {
      lineStart.lastIndex = text.indexOf("\n", index) + 1 || text.length;
      continue;
    }
    envEntry.lastIndex = index;
    const entry = envEntry.exec(text);
    pairs.push(
      located(
        () => lineAt(text, index),
        () => envPair(entry),
      ),
    );
    if (/^(?!').*?\$[{A-Z_]/s.test(entry?.[3] ?? "")) reference ??= entry?.[1];
    lineStart.lastIndex = envEntry.lastIndex;
  }
  return {
    pairs,
    warning: reference && `variables such as the one in ${reference} are not expanded`,
  };
}

/** Rejects the values on which dotenv, Docker Compose and shells disagree. */
function envPair(entry: RegExpExecArray | null): FilePair {
  if (entry === null) throw new SyntaxError("expected NAME=VALUE or a comment");
  const [, key = "", space = "", value = "", rest = ""] = entry;
  const quote = /^["'`]/.exec(value)?.[0];
  const invalid = (reason: string): SyntaxError => new SyntaxError(`the value of ${key} ${reason}`);
  if (quote === '"' && /\\[^nr]/.test(value))
    throw invalid("has an ambiguous backslash; put the value in single quotes");
  if (quote && (value.length < 2 || !value.endsWith(quote) || !/^\s*(#|$)/.test(rest)))
    throw invalid("must end with its closing quote");
  if (!quote && /^[^#]*(?<!\s)#/.test(space + value))
    throw invalid("has an ambiguous #; put the value in quotes, or a space before the comment");
  return pairOf({ key, value: loadDotenv().parse(`NAME=${value}`).NAME });
}

export function parseProperties(text: string): ParsedFile {
  const entries = loadProperties()
    .parseLines(text, true)
    .filter((line): line is Required<Pair> => line.type === "PAIR");
  return {
    pairs: entries.map(({ key, value, range: [start, , , end] }) =>
      located(
        () => lineAt(text, start),
        () => {
          checkProperty(text.slice(start, end));
          return pairOf({ key, value });
        },
      ),
    ),
  };
}

function checkProperty(source: string): void {
  // The start of a JSON, YAML, XML or INI file.
  if (/^([{<]|---\s*$|\[[^=:]*$)/.test(source))
    throw new SyntaxError(`expected a property; received ${describe(source)}`);
  for (const [sequence] of source.matchAll(/\\(u[\da-fA-F]{4}|.)/gs))
    if (sequence === "\\u")
      throw new SyntaxError(
        "\\u must be followed by four hexadecimal digits; write a backslash as \\\\",
      );
}

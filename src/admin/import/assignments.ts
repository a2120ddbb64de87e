// Parses .env and Java properties files. What other tools would skip or change without notice is
// rejected or reported here.
import type { Pair } from "dot-properties";
import { loadProperties } from "../../base/libraries.ts";
import { type FilePair, parseFilePair } from "../../client/kv/transfer.ts";
import { describe } from "../../client/numbers.ts";
import { lineAt, type ParsedFile, withLocation } from "./textFile.ts";

/** A name, and a value in quotes or up to the end of the line. */
const envEntry =
  /(?:export[ \t]+)?([\w.-]+)[ \t]*=([ \t]*)("[^"]*"|'[^']*'|`[^`]*`|[^\n]*)([^\n]*)/y;

/** Values that are kept as written, as dotenv keeps them, although a shell would change them. */
const shellDifferences: readonly (readonly [value: RegExp, warning: (key: string) => string])[] = [
  [/^(?!').*?\$[{(A-Z_]/s, (key) => `variables such as the one in ${key} are not expanded`],
  [/^(?!["'`])[^#]*\\/, (key) => `backslashes such as the one in ${key} are kept`],
  [
    /^(?!["'`])[^#]*[\s;][A-Z_][A-Z\d_]*=/,
    (key) => `assignments after the first one in a line are part of its value, as in ${key}`,
  ],
];

export function parseEnv(text: string): ParsedFile {
  const pairs: FilePair[] = [];
  const warnings = new Map<RegExp, string>();
  const lineStart = /\S/g;
  for (let start = lineStart.exec(text); start !== null; start = lineStart.exec(text)) {
    const { index } = start;
    if (start[0] === "#") {
      const lineEnd = text.indexOf("\n", index);
      lineStart.lastIndex = lineEnd === -1 ? text.length : lineEnd + 1;
      continue;
    }

    envEntry.lastIndex = index;
    const entry = envEntry.exec(text);
    pairs.push(
      withLocation(
        () => lineAt(text, index),
        () => envPair(entry, text.slice(envEntry.lastIndex)),
      ),
    );

    const [, key = "", , value = ""] = entry ?? [];
    for (const [pattern, warning] of shellDifferences) {
      if (!warnings.has(pattern) && pattern.test(value)) warnings.set(pattern, warning(key));
    }
    lineStart.lastIndex = envEntry.lastIndex;
  }

  return { pairs, warning: [...warnings.values()].join("; ") || undefined };
}

/**
 * Rejects the values on which dotenv, Docker Compose and shells disagree.
 * @param following the text after the entry.
 */
function envPair(entry: RegExpExecArray | null, following: string): FilePair {
  if (entry === null) throw new SyntaxError("expected NAME=VALUE or a comment");
  const [, key = "", space = "", value = "", rest = ""] = entry;
  const quote = /^["'`]/.exec(value)?.[0];
  const invalid = (reason: string): SyntaxError => new SyntaxError(`the value of ${key} ${reason}`);

  if (quote === undefined) {
    const [uncommented = ""] = value.split("#", 1);
    if (uncommented !== value && !/\s/.test((space + uncommented).slice(-1))) {
      throw invalid("has an ambiguous #; put the value in quotes, or a space before the comment");
    }

    const bare = uncommented.trim();
    const sign = continuationSign(bare, following);
    if (sign === undefined) return parseFilePair({ key, value: bare });
    throw invalid(`${sign}, so it may continue on the next line; put the whole value in quotes`);
  }

  if (quote === '"' && /\\[^nr]/.test(value)) {
    throw invalid("has an ambiguous backslash; put the value in single quotes");
  }
  if (value.length < 2 || !value.endsWith(quote) || !/^\s*(#|$)/.test(rest)) {
    throw invalid("must end with its closing quote");
  }

  const inner = value.slice(1, -1);
  const unescaped = quote === '"' ? inner.replaceAll("\\n", "\n").replaceAll("\\r", "\r") : inner;
  return parseFilePair({ key, value: unescaped });
}

/** The next line of such a value would become a key of its own if it contains "=". */
function continuationSign(bare: string, following: string): string | undefined {
  if (bare.endsWith("\\") && /^\n[ \t]*\S/.test(following)) return "ends with a backslash";

  for (const quote of ['"', "'"]) {
    const parts = bare.split(quote);
    // An apostrophe or a sign for inches follows a letter or a digit.
    const isOpen = parts.length % 2 === 0 && /[\s=:,([{]$/.test(parts.at(-2) ?? "");
    if (isOpen && following.includes(quote)) return "opens a quote";
  }

  // openssl wraps base64 at 64 characters, and base64(1) at 76.
  const isWrapped = [64, 76].includes(bare.length) && /^[A-Za-z\d+/]+$/.test(bare);
  if (!isWrapped) return undefined;
  const last = /^\n([A-Za-z\d]*[a-z][A-Za-z\d]*==?)(?:\n|$)/.exec(following)?.[1];
  return last !== undefined && last.length % 4 === 0 ? "looks like wrapped base64" : undefined;
}

export function parseProperties(text: string): ParsedFile {
  const entries = loadProperties()
    .parseLines(text, true)
    .filter((line): line is Required<Pair> => line.type === "PAIR");
  return {
    pairs: entries.map(({ key, value, range: [start, , , end] }) =>
      withLocation(
        () => lineAt(text, start),
        () => {
          checkProperty(text.slice(start, end));
          return parseFilePair({ key, value });
        },
      ),
    ),
  };
}

function checkProperty(source: string): void {
  // Reject what looks like the start of a JSON, YAML, XML or INI file.
  if (/^([{<]|---\s*$|\[[^=:]*$)/.test(source)) {
    throw new SyntaxError(`expected a property; received ${describe(source)}`);
  }

  for (const [sequence] of source.matchAll(/\\(u[\da-fA-F]{4}|.)/gs)) {
    if (sequence === "\\u") {
      throw new SyntaxError(
        "\\u must be followed by four hexadecimal digits; write a backslash as \\\\",
      );
    }
  }
}

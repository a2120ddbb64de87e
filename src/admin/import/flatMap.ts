// Parses a flat YAML or JSON map. YAML includes JSON, and its failsafe schema keeps the spelling of
// every value. A syntax tree takes 40 times the size of its text, so the entries are taken from the
// parser in batches.
import type { CST, Scalar } from "yaml";
import { attempt } from "../../base/attempt.ts";
import { loadYaml } from "../../base/libraries.ts";
import { type FilePair, parseFilePair } from "../../client/kv/transfer.ts";
import { describe } from "../../client/numbers.ts";
import { bufferedMiBMax, lineAt, withLocation } from "./textFile.ts";

const batchCharacters = 1 << 14;
const entryMiBMax = 32;
/** What a token adds to the size of its entry, besides its text. */
const tokenCharacters = 4;
/** Nested values are errors. Beyond these limits, they are rejected without being parsed. */
const nested = { depthMax: 32, charactersMax: 1 << 16 };

const notAMap =
  "the file must contain a JSON or YAML map, an export, or the output of etcdctl get -w json; other files need --format";
const notAScalar =
  "expected a single value; for nested YAML or JSON, pass --format yaml or --format json";
export const multipleDocuments = "the file must contain one YAML document";
const jsonSyntaxErrors =
  "JSON must not contain comments, curly or unmatched quotes, or non-breaking spaces outside strings";

/** The limit on escapes bounds the stack of the regular expression. */
const jsonString = /"[^"\\]*(?:\\.[^"\\]*){0,100000}"/.source;
const jsonEntry = `[ \\t\\n]*(${jsonString}) *: *(?:(${jsonString})|(-?\\d[\\d.eE+-]*|true|false|null))[ \\t\\n]*(?:,|(\\}[ \\t\\n]*$))`;

/**
 * Ordinary JSON is matched directly, which is several times faster. The YAML parser does the rest.
 */
export function* mapPairs(text: string): Generator<FilePair, void> {
  const entry = new RegExp(jsonEntry, "y");
  entry.lastIndex = /^[ \n]*\{/.exec(text)?.[0].length ?? text.length;
  let matched = 0;
  for (let found = entry.exec(text); found !== null; found = entry.exec(text)) {
    const pair = jsonPair(found);
    if (pair === undefined) break;
    yield pair;
    const isLastEntry = found[4] !== undefined;
    if (isLastEntry) return;
    matched++;
  }

  // The YAML parser starts from the beginning, so skip the entries that were already yielded.
  for (const pair of yamlPairs(text)) {
    if (matched > 0) matched--;
    else yield pair;
  }
}

/** @returns undefined for an invalid entry, which the YAML parser reports with its line. */
const jsonPair = ([, key = "", quoted, plain]: RegExpExecArray): FilePair | undefined =>
  attempt(() =>
    parseFilePair({ key: JSON.parse(key), value: quoted ? JSON.parse(quoted) : plain }),
  );

function* yamlPairs(text: string): Generator<FilePair, void> {
  const { Composer, isAlias, isMap, isNode, isScalar } = loadYaml();
  const anchors = new Map<string, unknown>();
  let aliasedCharacters = 0;

  function scalar(node: unknown, isInBraces: boolean | undefined): unknown {
    if (isAlias(node)) {
      if (!anchors.has(node.source)) {
        throw new SyntaxError(`*${node.source} must refer to an earlier anchor, or be in quotes`);
      }
      const value = anchors.get(node.source);
      aliasedCharacters += String(value).length;
      if (aliasedCharacters <= bufferedMiBMax << 20) return value;
      throw new RangeError(`aliases must expand to at most ${bufferedMiBMax} MiB in total`);
    }

    if (!isScalar(node)) throw new SyntaxError(notAScalar);
    if (isInBraces) checkJsonScalar(text, node);
    if (node.anchor) anchors.set(node.anchor, node.value);
    return node.value;
  }

  let placeholderCount = 0;
  for (const tokens of splitIntoBatches(text)) {
    // The parser's own check for duplicate keys takes quadratic time.
    const composer = new Composer({ schema: "failsafe", uniqueKeys: false });
    const [document] = composer.compose(tokens, true, text.length);
    const problem = document?.errors[0] ?? document?.warnings[0];
    if (problem !== undefined) throw yamlErrorAt(text, problem.pos[0], problem.message);

    const contents = document?.contents;
    if (!contents || (isScalar(contents) && contents.value === "")) return;
    if (!isMap(contents)) throw new SyntaxError(notAMap);
    for (const { key, value } of contents.items.slice(placeholderCount)) {
      yield withLocation(
        () => `${lineAt(text, isNode(key) ? key.range[0] : 0)}: key ${describe(String(key))}`,
        () =>
          parseFilePair({ key: scalar(key, contents.flow), value: scalar(value, contents.flow) }),
      );
    }
    if (contents.flow) placeholderCount = 1;
  }
}

/**
 * Yields a document for each batch of entries. In braces, a comma precedes every entry but the
 * first, so each later batch starts with a placeholder.
 */
function* splitIntoBatches(text: string): Generator<readonly CST.Token[], void> {
  const { Lexer, Parser } = loadYaml();
  const parser = new Parser();
  const tokens: CST.Token[] = [];
  let batchStart = 0;
  let entryStart = 0;
  let entrySize = 0;
  let entries = 0;
  let hasDocument = false;

  for (const lexeme of new Lexer().lex(text)) {
    for (const token of parser.next(lexeme)) {
      hasDocument ||= token.type === "document";
      if (!["comment", "newline", "space"].includes(token.type)) tokens.push(token);
    }

    const [document, map, inner] = parser.stack;
    if (document?.type === "document" && hasDocument) {
      throw yamlErrorAt(text, document.offset, multipleDocuments);
    }
    entrySize += lexeme.length + tokenCharacters;
    if (entrySize > entryMiBMax << 20) {
      throw yamlErrorAt(text, entryStart, `an entry of a map must be at most ${entryMiBMax} MiB`);
    }

    if (document?.type !== "document" || map === undefined || !("items" in map)) continue;
    const isDeep = parser.stack.length > nested.depthMax;
    if (map.type === "block-seq" || (map.type === "flow-collection" && map.start.source === "[")) {
      if (isDeep || parser.offset - map.offset > nested.charactersMax) {
        throw new SyntaxError(notAMap);
      }
      continue;
    }
    const isNested = inner !== undefined && "items" in inner;
    if (isNested && (isDeep || parser.offset - inner.offset > nested.charactersMax)) {
      throw yamlErrorAt(text, inner.offset, notAScalar);
    }

    if (map.items.length === entries) continue;
    // The parser may still change the last two entries.
    if (map.items.length > 3 && parser.offset - batchStart >= batchCharacters) {
      const before = tokens.filter(({ type }) => type === "directive" || type === "error");
      yield [...before, { ...document, value: takeBatch(map) }];
      batchStart = parser.offset;
    }
    entryStart = parser.offset;
    entrySize = 0;
    entries = map.items.length;
  }

  yield [...tokens, ...parser.end()];
}

/** Moves all entries but the last two into a complete map. */
function takeBatch(map: CST.BlockMap | CST.FlowCollection): CST.Token {
  const count = map.items.length - 2;
  if (map.type === "block-map") {
    const batch = { ...map, items: map.items.splice(0, count) };
    const [next] = map.items;
    map.offset = (next?.start[0] ?? next?.key ?? next?.sep?.[0] ?? map).offset;
    return batch;
  }

  const { offset, indent } = map;
  const key = { type: "scalar", offset, indent, source: "placeholder" } as const;
  const items = map.items.splice(0, count, { start: [], key, sep: [] });
  return { ...map, items, end: [{ type: "flow-map-end", offset, indent, source: "}" }] };
}

/** YAML would read some syntax errors in a JSON file as part of a key or value. */
export function checkJsonScalar(text: string, { type, value, range }: Scalar): void {
  if (type === "PLAIN" && /(?<!:)\/[/*]|["\u201c-\u201e\u2018\u00a0]/.test(String(value))) {
    throw new SyntaxError(jsonSyntaxErrors);
  }
  if (type === "QUOTE_DOUBLE") checkEscapes(text.slice(range?.[0], range?.[1]));
}

/** YAML has more escapes than JSON, and would change a path such as "C:\Programs". */
function checkEscapes(source: string): void {
  if (!source.includes("\\")) return;
  for (const [pair] of source.matchAll(/\\./gs)) {
    if (!/^\\["\\/bfnrtu]$/.test(pair)) {
      throw new SyntaxError(`JSON has no escape ${pair}; write a backslash as \\\\`);
    }
  }
}

export function yamlErrorAt(text: string, offset: number, reason: string): SyntaxError {
  const isComment = /^\/[/*]/.test(text.slice(offset, offset + 2));
  return new SyntaxError(`${lineAt(text, offset)}: ${isComment ? jsonSyntaxErrors : reason}`);
}

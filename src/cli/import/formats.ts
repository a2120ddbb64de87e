// Recognizes and parses the file formats that can be imported.

import { describe } from "../../client/numbers.ts";
import { type FilePair, pairOf } from "../../client/transfer.ts";
import { loadYaml } from "../../server/libraries.ts";
import { checkBuffered } from "./textFile.ts";

const recordField = /^((key|value)(Base64)?|(create|mod)Revision|version|lease)$/;
const jsonMistakes =
  "JSON must not contain comments, curly or unmatched quotes, or non-breaking spaces outside strings";

/** The result can be iterated repeatedly. An export is parsed again each time, to save memory. */
export function parsePairs(lines: () => Iterable<string>): Iterable<FilePair> {
  if (isExport(lines())) return { [Symbol.iterator]: () => exportedPairs(lines()) };
  let text = "";
  for (const line of lines()) {
    text += line;
    checkBuffered(text.length);
  }
  const { header, kvs = [], ...others } = jsonFields(text);
  const isResponse =
    "revision" in Object(header) &&
    Object.keys(others).every((name) => name === "count" || name === "more");
  if (!isResponse || !Array.isArray(kvs)) return mapPairs(text);
  return kvs.map((kv, i) =>
    located(`kvs[${i}]`, () => pairOf({ keyBase64: kv?.key, valueBase64: kv?.value ?? "" })),
  );
}

function jsonFields(text: string): Readonly<Record<string, unknown>> {
  try {
    const value = JSON.parse(text);
    return value?.constructor === Object ? value : {};
  } catch {
    return {};
  }
}

function isExport(lines: Iterable<string>): boolean {
  for (const line of lines) {
    if (line.trim() === "") continue;
    const names = Object.keys(jsonFields(line));
    return (
      names.some((name) => name.startsWith("key")) && names.every((name) => recordField.test(name))
    );
  }
  return true;
}

function* exportedPairs(lines: Iterable<string>): Generator<FilePair, void> {
  let number = 0;
  for (const line of lines) {
    number++;
    if (line.trim() !== "") yield located(`line ${number}`, () => pairOf(JSON.parse(line)));
  }
}

/** YAML includes JSON, and its failsafe schema keeps the spelling of every value. */
function mapPairs(text: string): readonly FilePair[] {
  const { isAlias, isMap, isNode, isScalar, LineCounter, parseDocument } = loadYaml();
  const lineCounter = new LineCounter();
  const lineAt = (offset = 0): string => `line ${lineCounter.linePos(offset).line}`;
  // The parser's own check for duplicate keys takes quadratic time.
  const document = parseDocument(text, {
    schema: "failsafe",
    uniqueKeys: false,
    prettyErrors: false,
    lineCounter,
  });
  const [problem] = [...document.errors, ...document.warnings];
  if (problem !== undefined) {
    const [offset] = problem.pos;
    const reason =
      problem.code === "MULTIPLE_DOCS"
        ? "the file must contain one YAML document"
        : problem.message;
    const isComment = /^\/[/*]/.test(text.slice(offset, offset + 2));
    throw new SyntaxError(`${lineAt(offset)}: ${isComment ? jsonMistakes : reason}`);
  }
  const { contents } = document;
  if (contents === null || (isScalar(contents) && contents.value === "")) return [];
  if (!isMap(contents))
    throw new SyntaxError(
      "the file must contain a JSON or YAML map, an export, or the output of etcdctl get -w json",
    );
  const isInBraces = contents.flow;
  const anchors = new Map<string, unknown>();
  function scalar(node: unknown): unknown {
    if (isAlias(node)) {
      if (anchors.has(node.source)) return anchors.get(node.source);
      throw new SyntaxError(`*${node.source} must refer to an earlier anchor, or be in quotes`);
    }
    if (!isScalar(node))
      throw new SyntaxError("expected a single value; put maps and lists in quotes");
    // YAML would read these mistakes in a JSON file as part of a key or value.
    if (
      isInBraces &&
      node.type === "PLAIN" &&
      /(?<!:)\/[/*]|["“”„‘\u00a0]/.test(String(node.value))
    )
      throw new SyntaxError(jsonMistakes);
    if (isInBraces && node.type === "QUOTE_DOUBLE")
      checkEscapes(text.slice(node.range?.[0], node.range?.[1]));
    if (node.anchor) anchors.set(node.anchor, node.value);
    return node.value;
  }
  return contents.items.map(({ key, value }) =>
    located(`${lineAt(isNode(key) ? key.range[0] : 0)}: key ${describe(String(key))}`, () =>
      pairOf({ key: scalar(key), value: scalar(value) }),
    ),
  );
}

/** YAML has more escapes than JSON, and would change a path such as "C:\Programs". */
function checkEscapes(source: string): void {
  const invalid = source.match(/\\./gs)?.find((pair) => !/^\\["\\/bfnrtu]$/.test(pair));
  if (invalid !== undefined)
    throw new SyntaxError(`JSON has no escape ${invalid}; write a backslash as \\\\`);
}

function located(location: string, parse: () => FilePair): FilePair {
  try {
    return parse();
  } catch (cause) {
    throw new SyntaxError(`${location}: ${cause instanceof Error ? cause.message : cause}`, {
      cause,
    });
  }
}

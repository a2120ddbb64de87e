// Recognizes and parses the file formats that can be imported.

import { describe } from "../../client/numbers.ts";
import { type FilePair, pairOf } from "../../client/transfer.ts";
import { mapPairs } from "./flatMap.ts";
import { linesOf, located, type TextFile, wholeText } from "./textFile.ts";

export interface ParsedFile {
  /** Can be iterated repeatedly. The pairs are created again each time, to save memory. */
  readonly pairs: Iterable<FilePair>;
  /** The reason why the file is probably not what the user meant to save. */
  readonly defect?: string | undefined;
  readonly warning?: string | undefined;
}

const recordField = /^((key|value)(Base64)?|(create|mod)Revision|version|lease)$/;
const recordFieldsMax = 16;
const errorCharactersMax = 1 << 16;
/** Fields in the error responses of etcd's JSON gateway, its v2 API and HTTP proxies. */
const errorField =
  /^(error(_?code)?|(grpc_|http_|status_?)?code|(http_)?status|message|details|reason|cause|index)$/i;
/** Errors of etcdctl, curl and proxies that are also valid YAML, and etcdctl's log lines. */
const errorText =
  /^(Error: |curl: |rpc error: |upstream connect error|<(!doctype|html|\?xml)|\{"level":"(warn|error|fatal)","ts":)/i;

const repeatable = (pairs: () => Iterator<FilePair>): Iterable<FilePair> => ({
  [Symbol.iterator]: pairs,
});

export function parseFile(file: TextFile): ParsedFile {
  if (isExport(linesOf(file))) return { pairs: repeatable(() => exportedPairs(linesOf(file))) };
  const text = wholeText(file);
  if (/^\s*```/.test(text)) throw new SyntaxError("remove the Markdown code fence (```)");
  return (
    parseDump(text) ?? {
      pairs: repeatable(() => mapPairs(text)),
      defect: isError(text)
        ? `the file contains an error response instead of keys: ${describe(text.trim())}`
        : undefined,
    }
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
    // The line may be a whole map, which is too large to parse for this test.
    if (line.split(/(?<!\\)"\s*:/, recordFieldsMax + 1).length > recordFieldsMax) return false;
    const names = Object.keys(jsonFields(line));
    return (
      names.some((name) => name.startsWith("key")) && names.every((name) => recordField.test(name))
    );
  }
  return true;
}

function* exportedPairs(lines: Iterable<string>): Generator<FilePair, void> {
  let number = 0;
  const location = (): string => `line ${number}`;
  for (const line of lines) {
    number++;
    if (line.trim() !== "") yield located(location, () => pairOf(JSON.parse(line)));
  }
}

/** Parses a range response, as etcdctl and the JSON gateway print it. */
function parseDump(text: string): ParsedFile | undefined {
  if (!/^\s*\{\s*"(header"\s*:\s*\{|kvs"\s*:\s*\[|count"\s*:|more"\s*:)/.test(text))
    return undefined;
  if (!/"header"\s*:\s*\{|"kvs"\s*:\s*\[/.test(text)) return undefined;
  const requirement = "the file must contain one complete response of etcdctl get -w json";
  const response: Readonly<Record<string, unknown>> = located(
    () => requirement,
    () => JSON.parse(text),
  );
  const { header, kvs = [], count = 0, more, ...others } = response;
  if (!("revision" in Object(header)) || !Array.isArray(kvs) || Object.keys(others).length > 0)
    throw new SyntaxError(`${requirement}, or a map without nested values`);
  const pairs = repeatable(function* () {
    for (const [i, kv] of kvs.entries())
      yield located(
        () => `kvs[${i}]`,
        () => pairOf({ keyBase64: kv?.key, valueBase64: kv?.value ?? "", lease: kv?.lease }),
      );
  });
  const isPartial = Number(count) > kvs.length;
  const share = isPartial ? `only ${kvs.length} of ${count} keys` : "only some of the keys";
  if (more || (isPartial && kvs.length === 0))
    return {
      pairs,
      defect: `the dump is incomplete: it has ${share}; repeat the get without --limit or --count-only`,
    };
  // Revision filters and programs such as jq remove keys deliberately.
  if (isPartial) return { pairs, warning: `the dump is incomplete: it has ${share}` };
  const hasNoValues = kvs.length > 0 && kvs.every((kv) => !kv?.value);
  return {
    pairs,
    warning: hasNoValues ? "all values are empty, as after get --keys-only" : undefined,
  };
}

function isError(text: string): boolean {
  if (text.length > errorCharactersMax) return false;
  const fields = jsonFields(text);
  const names = Object.keys(fields);
  if (names.length > 0 && names.every((name) => errorField.test(name)))
    return (
      names.some((name) => /^error/i.test(name)) ||
      ("message" in fields &&
        typeof (fields.code ?? fields.status ?? fields.statusCode) === "number")
    );
  // A map may have a key such as "error" among others.
  const lines = text.trim().split("\n");
  return lines.length === 1 || /^[<{]/.test(text.trim())
    ? errorText.test(lines[0] ?? "")
    : lines.every((line) => errorText.test(line));
}

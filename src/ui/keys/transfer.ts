// Keys to a file and back. Each line is an object with `key` and `value` as text, or `keyBase64` and
// `valueBase64` for other bytes.
import { utf8Bytes } from "../../base/bytes.ts";
import type { Client } from "../../client/client.ts";
import { bytesOf, latin1Of, shownKey, utf8Of } from "../text/byteText.ts";

export interface FilePair {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

export interface ImportCounts {
  readonly written: number;
  /** Keys that existed and were left as they are. */
  readonly kept: number;
}

const writesAtOnce = 256;
const writtenBytesAtOnce = 2 << 20;

/** Yields the lines of a prefix, all as of one revision. */
export async function* exportLines(client: Client, prefix: Uint8Array): AsyncGenerator<string> {
  const fields = ["key", "keyBase64", "value", "valueBase64"];
  for await (const pair of client.scan({ prefix })) yield `${JSON.stringify(pair, fields)}\n`;
}

/** @throws {SyntaxError} naming the first line that is no pair. */
export function parseLines(file: Uint8Array): readonly FilePair[] {
  // A lenient decoder would import other bytes than those of the file.
  const text = utf8Of(file)?.replace(/^\ufeff/, "");
  if (text === undefined) throw new SyntaxError("The file must be encoded in UTF-8.");
  return text.split("\n").flatMap((line, i) => {
    if (line.trim() === "") return [];
    try {
      const fields = Object(JSON.parse(line));
      const key = fieldOf(fields, "key");
      if (key.length === 0) throw new SyntaxError("the key is empty");
      return [{ key, value: fieldOf(fields, "value") }];
    } catch (cause) {
      throw new SyntaxError(`Line ${i + 1} must be a JSON object with a key and a value.`, {
        cause,
      });
    }
  });
}

/** Yields the counts so far. An import is no transaction: what was written before an error stays. */
export async function* importPairs(
  client: Client,
  pairs: readonly FilePair[],
  { overwrites }: { readonly overwrites: boolean },
): AsyncGenerator<ImportCounts> {
  const counts = { written: 0, kept: 0 };
  async function write({ key, value }: FilePair): Promise<void> {
    try {
      const result = await (overwrites ? client.put(key, value) : client.create(key, value));
      counts[result === undefined ? "kept" : "written"]++;
    } catch (cause) {
      const why = cause instanceof Error ? cause.message : String(cause);
      throw new Error(`The import stopped at ${shownKey(latin1Of(key))}: ${why}`, { cause });
    }
  }
  for (const group of groupsOf(pairs)) {
    const outcomes = await Promise.allSettled(group.map(write));
    yield { ...counts };
    for (const outcome of outcomes) if (outcome.status === "rejected") throw outcome.reason;
  }
}

function* groupsOf(pairs: readonly FilePair[]): Generator<readonly FilePair[]> {
  const group: FilePair[] = [];
  let bytes = 0;
  for (const pair of pairs) {
    bytes += pair.key.length + pair.value.length;
    if (group.push(pair) < writesAtOnce && bytes < writtenBytesAtOnce) continue;
    yield group.splice(0);
    bytes = 0;
  }
  yield group;
}

function fieldOf(fields: Readonly<Record<string, unknown>>, name: string): Uint8Array {
  const { [name]: text, [`${name}Base64`]: base64 } = fields;
  if (typeof text === "string") return utf8Bytes(text);
  if (typeof base64 === "string") return bytesOf(atob(base64));
  throw new SyntaxError(`the ${name} is missing`);
}

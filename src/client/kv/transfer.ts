// Exports and imports keys. Each line of a file is a JSON object with `key` and `value` as text, or
// `keyBase64` and `valueBase64` for other bytes. A key with a lease also has `lease`, its decimal
// ID.

import { errorMessage } from "../../base/builtins.ts";
import { utf8Bytes } from "../../base/bytes.ts";
import type { Client } from "../client.ts";
import { quoteKey } from "./requests.ts";
import type { KeyValue } from "./results.ts";

export interface FilePair {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** Whether the key had a lease, which an import cannot restore. */
  readonly isLeased: boolean;
}

export interface ImportCounts {
  readonly written: number;
  /** Keys that existed and were left as they are. */
  readonly kept: number;
}

export interface ExportLine {
  readonly line: string;
  readonly isLeased: boolean;
}

const lineFields = ["key", "keyBase64", "value", "valueBase64"];
const leasedLineFields = [...lineFields, "lease"];
const exportTimeoutMsDefault = 30_000;
const writesAtOnce = 256;
const writtenBytesAtOnce = 2 << 20;

export const leasedWarning = (count: number): string => {
  const subject = count === 1 ? "1 key has" : `${count} keys have`;
  return `${subject} a lease. Imported keys never expire, so a lock or election key blocks its lock or election until it is deleted.`;
};

export const withoutLeased = (pairs: Iterable<FilePair>): Iterable<FilePair> => ({
  *[Symbol.iterator]() {
    for (const pair of pairs) {
      if (!pair.isLeased) yield pair;
    }
  },
});

/** Yields the lines of a prefix, all as of one revision. The timeout applies to each line. */
export async function* exportLines(
  client: Client,
  prefix: Uint8Array,
  { timeoutMs = exportTimeoutMsDefault, revision = 0 } = {},
): AsyncGenerator<ExportLine> {
  for await (const pair of client.scan({ prefix }, { timeoutMs, revision })) yield exportLine(pair);
}

export function exportLine(pair: KeyValue): ExportLine {
  const isLeased = pair.lease !== 0n;
  return { line: `${JSON.stringify(pair, isLeased ? leasedLineFields : lineFields)}\n`, isLeased };
}

/** Yields the counts so far. An import is not atomic: keys written before an error remain. */
export async function* importPairs(
  client: Client,
  pairs: Iterable<FilePair>,
  { overwrites }: { readonly overwrites: boolean },
): AsyncGenerator<ImportCounts> {
  const counts = { written: 0, kept: 0 };

  async function tryWrite(key: Uint8Array, value: Uint8Array): Promise<boolean> {
    const result = overwrites ? await client.put(key, value) : await client.create(key, value);
    return result !== undefined;
  }

  async function write({ key, value }: FilePair): Promise<void> {
    try {
      const outcome = (await tryWrite(key, value)) ? "written" : "kept";
      counts[outcome]++;
    } catch (cause) {
      const reason = errorMessage(cause);
      const name = quoteKey(key).replace(/^"(.*)"$/, "$1");
      throw new Error(`The import stopped at ${name}: ${reason}`, { cause });
    }
  }

  for (const group of splitIntoRequestGroups(pairs)) {
    const outcomes = await Promise.allSettled(group.map(write));
    yield { ...counts };
    for (const outcome of outcomes) {
      if (outcome.status === "rejected") throw outcome.reason;
    }
  }
}

/** Splits the keys into groups whose requests are sent together. */
export function* splitIntoRequestGroups(pairs: Iterable<FilePair>): Generator<readonly FilePair[]> {
  const group: FilePair[] = [];
  let bytes = 0;
  for (const pair of pairs) {
    bytes += pair.key.length + pair.value.length;
    group.push(pair);
    if (group.length < writesAtOnce && bytes < writtenBytesAtOnce) continue;

    yield group.splice(0);
    bytes = 0;
  }
  yield group;
}

/** @throws {Error} unless the record has a non-empty key and a value. */
export function parseFilePair(record: unknown): FilePair {
  const key = decodeField(Object(record), "key");
  if (key.length === 0) throw new SyntaxError("the key must not be empty");
  const isLeased = Number(Object(record).lease ?? 0) !== 0;
  return { key, value: decodeField(Object(record), "value"), isLeased };
}

function decodeField(fields: Readonly<Record<string, unknown>>, name: string): Uint8Array {
  const { [name]: text, [`${name}Base64`]: base64 } = fields;
  if (typeof text === "string" && !/\p{Surrogate}/u.test(text)) return utf8Bytes(text);
  if (typeof base64 !== "string") {
    throw new SyntaxError(`the ${name} must be a string of valid Unicode`);
  }

  const binary = atob(base64);
  return new Uint8Array(binary.length).map((_, i) => binary.charCodeAt(i));
}

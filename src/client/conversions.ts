// Detects a value that was converted when it was read, and is written back without being converted
// back. If a schema turns seconds into milliseconds, a stored 5 is read as 5000, and storing that
// changes the field to 5,000,000. A new input of 5000 is valid, though, so a write is rejected only
// if it repeats a field of the read on which it depends. Any other write causes at most a warning,
// because the last read of its key may belong to another namespace, cluster or revision.

import { toLatin1, utf8Bytes, utf8Text } from "../base/bytes.ts";
import type { KeyValue } from "../protocol/proto/kv.ts";
import { describe } from "./numbers.ts";
import { type Bytes, quoteKey, toBytes } from "./requests.ts";
import { warnOnce } from "./unknownOptions.ts";

/** Decodes JSON. */
type Decode = (text: string) => unknown;

/** A number or string that is read back as a different one. */
interface Conversion {
  /** The object that contains the field; undefined if the field is the whole value. */
  readonly owner: object | undefined;
  readonly path: string;
  /** The name of the field and both values, for comparisons. */
  readonly change: string;
  readonly given: unknown;
  readonly readBack: unknown;
}

interface ConvertedRead {
  readonly decode: Decode;
  /** The conversions that writing the value back would cause. */
  readonly ids: ReadonlySet<string>;
}

/** The number of keys whose last read is remembered, and the number and size of their fields. */
const keysMax = 4_096;
const fieldsMax = 32;
const fieldCharactersMax = 200;

// These contain only converted values, and so are empty in most programs.
const readsByKey = new Map<string, ConvertedRead & { readonly modRevision: number }>();
const readsByBytes = new WeakMap<Uint8Array, ConvertedRead>();
const changesByOwner = new WeakMap<object, Set<string>>();
let hasConverted = false;

const idOf = ({ path, change }: Conversion): string => `${path} ${change}`;

/** Remembers the fields of a decoded value that must not be written back as they are. */
export function onDecoded(
  bytes: Uint8Array,
  stored: unknown,
  value: unknown,
  decode: Decode,
): void {
  const inputs = new Set(attempt(() => differences(value, stored))?.map((found) => found.readBack));
  if (inputs.size === 0) return;
  // The value is not a valid input if the schema has changed the type of another field.
  const all =
    conversionsOf(value, decode) ??
    attempt(() => differences(value, decode(JSON.stringify(overlay(stored, value)))));
  if (!all?.length) return;
  // A field such as the current time differs in every read, whatever is stored.
  const generated = attempt(() => differences(value, decode(JSON.stringify(stored))));
  const paths = new Set(generated?.map(({ path }) => path));
  // The output of one element may be the input of another, which can move to its place.
  const conversions = all.filter(({ given, path }) => !inputs.has(given) && !paths.has(path));
  if (conversions.length === 0) return;
  hasConverted = true;
  readsByBytes.set(bytes, { decode, ids: new Set(conversions.map(idOf)) });
  for (const { owner, change } of conversions)
    if (owner) changesByOwner.set(owner, (changesByOwner.get(owner) ?? new Set()).add(change));
}

/** Assigns the value that was just decoded to its key, since programs write copies of it. */
export function onRead({ key, value, modRevision }: KeyValue): void {
  const read = hasConverted && readsByBytes.get(value);
  if (!read) return;
  const id = toLatin1(key);
  readsByKey.delete(id);
  const ids = [...read.ids].filter((text) => text.length <= fieldCharactersMax).slice(0, fieldsMax);
  readsByKey.set(id, { decode: read.decode, ids: new Set(ids), modRevision });
  const [oldest = ""] = readsByKey.keys();
  if (readsByKey.size > keysMax) readsByKey.delete(oldest);
}

/** @throws {TypeError} if the value contains a decoded object with a converted field. */
export function checkEncoded(value: unknown, decode: Decode): void {
  if (!hasConverted) return;
  const repeated = conversionsOf(value, decode)?.find(
    ({ owner, change }) => owner && changesByOwner.get(owner)?.has(change),
  );
  if (repeated) throw new TypeError(explain("cannot encode the value", repeated));
}

/**
 * Warns if the value is text that repeats a converted field of the key's last read.
 * @param modRevision the revision that the write replaces, if it has that condition.
 * @throws {TypeError} instead, if that is the revision which was read.
 */
export function checkWritten(key: Bytes, value: Bytes, modRevision?: number): void {
  if (readsByKey.size === 0 || typeof value !== "string") return;
  const bytes = toBytes(key);
  const read = readsByKey.get(toLatin1(bytes));
  const repeated = read && repeatedIn(value, read);
  if (repeated && read.modRevision === modRevision) throw cannotWrite(bytes, repeated);
  readsByKey.delete(toLatin1(bytes));
  if (!repeated) return;
  const advice = () => explain(`key ${quoteKey(bytes)}`, repeated);
  warnOnce("a write may convert a field twice", advice, "QUORLET_CONVERTED_TWICE");
}

/** @throws {TypeError} if the value is text that repeats a converted field of the pair. */
export function checkReplaced(pair: KeyValue | undefined, value: Bytes): void {
  const read = pair && readsByBytes.get(pair.value);
  const repeated = read && typeof value === "string" && repeatedIn(value, read);
  if (repeated) throw cannotWrite(pair.key, repeated);
}

/**
 * The same check for any codec that stores JSON, which may also convert values when it encodes them.
 * It also rejects an integer that decoding has rounded.
 * @returns a function that checks the new value and its encoding.
 */
export function checkerOfModified(
  { key, value: bytes }: KeyValue,
  value: unknown,
  codec: { decode(bytes: Uint8Array): unknown },
): (changed: unknown, encoded: Uint8Array) => void {
  const stored: unknown = attempt(() => JSON.parse(utf8Text(bytes)));
  const integers = stored === undefined ? [] : longIntegersOf(bytes);
  onDecoded(bytes, stored, value, (text) => codec.decode(utf8Bytes(text)));
  const read = readsByBytes.get(bytes);
  return (changed, encoded) => {
    if (integers.length > 0)
      rejectRounded(key, new Set(integers), new Set(longIntegersOf(encoded)));
    if (read === undefined) return;
    const conversions = attempt(() => differences(changed, codec.decode(encoded)));
    const repeated = conversions?.find((conversion) => read.ids.has(idOf(conversion)));
    if (repeated) throw cannotWrite(key, repeated);
  };
}

const longIntegersOf = (json: Uint8Array): string[] =>
  utf8Text(json).match(/(?<![\w."])\d{16,21}(?![\w."])/g) ?? [];

/** `JSON.parse` rounds integers above 2^53, such as the IDs that a Go program has stored. */
function rejectRounded(key: Uint8Array, before: Set<string>, after: Set<string>): void {
  for (const integer of before) {
    const rounded = String(Number(integer));
    if (after.has(integer) || before.has(rounded) || !after.has(rounded)) continue;
    const problem = `the integer ${integer} would be rounded to ${rounded}`;
    throw new TypeError(`cannot write key ${quoteKey(key)}: ${problem}; use a codec that keeps it`);
  }
}

const repeatedIn = (text: string, { decode, ids }: ConvertedRead): Conversion | undefined =>
  attempt(() => differences(JSON.parse(text), decode(text)))?.find((found) => ids.has(idOf(found)));

const cannotWrite = (key: Uint8Array, repeated: Conversion): TypeError =>
  new TypeError(explain(`cannot write key ${quoteKey(key)}`, repeated));

const explain = (subject: string, { path, given, readBack }: Conversion): string =>
  `${subject}: ${path} was read as ${describe(given)}, and would be read back as ${describe(readBack)}; ` +
  "convert it back to the codec's input before writing it";

/** How the value would change if it were stored as it is. */
const conversionsOf = (value: unknown, decode: Decode): Conversion[] | undefined =>
  attempt(() => differences(value, decode(JSON.stringify(value))));

/** The stored value, with those fields of the decoded one that have kept their type. */
function overlay(stored: unknown, value: unknown): unknown {
  if (!isObject(stored) || !isObject(value)) return typeof stored === typeof value ? value : stored;
  const fields = Object.keys(stored).map((name) => [name, overlay(stored[name], value[name])]);
  return Object.assign(Array.isArray(stored) ? [] : {}, Object.fromEntries(fields));
}

/** The numbers and strings of `value` that differ in `other`. Fields that are missing do not count. */
function differences(value: unknown, other: unknown): Conversion[] {
  const found: Conversion[] = [];
  const names = ["value"];
  function visit(given: unknown, readBack: unknown, owner: object | undefined): void {
    if (given === readBack || readBack === undefined) return;
    if (typeof given === "number" || typeof given === "string") {
      const change = `${names.at(-1)} ${JSON.stringify(given)} ${describe(readBack)}`;
      found.push({ owner, path: names.join("."), change, given, readBack });
    } else if (isObject(given) && isObject(readBack)) {
      for (const name of Object.keys(given)) {
        names.push(name);
        visit(given[name], readBack[name], given);
        names.pop();
      }
    }
  }
  visit(value, other, undefined);
  return found;
}

const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === "object" && value !== null && !ArrayBuffer.isView(value);

/** @returns undefined if `run` throws. */
export function attempt<T>(run: () => T): T | undefined {
  try {
    return run();
  } catch {
    return undefined;
  }
}

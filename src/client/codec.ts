// Codecs convert values of a program's own types to bytes and back.

import { isDate, tagOf } from "../base/builtins.ts";
import { utf8Text } from "../base/bytes.ts";
import { attempt, checkEncoded, onDecoded } from "./conversions.ts";
import { describe } from "./numbers.ts";
import type { Bytes } from "./requests.ts";

export interface Codec<T, Input = T> {
  encode(value: Input): Bytes;
  /** @throws if the bytes are invalid. */
  decode(bytes: Uint8Array): T;
}

/** The common interface of schema libraries (standardschema.dev), as far as it is used. */
export interface StandardSchema<T> {
  readonly "~standard": {
    validate(value: unknown): SchemaResult<T> | Promise<SchemaResult<T>>;
  };
}

type SchemaResult<T> =
  | { readonly value: T; readonly issues?: undefined }
  | { readonly issues: readonly SchemaIssue[] };

interface SchemaIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

interface SchemaInput<Input> {
  readonly "~standard": { readonly types?: { readonly input: Input } | undefined };
}

/**
 * Creates a JSON codec, optionally validated by a Standard Schema (Zod, Valibot, ArkType).
 * `encode` takes the schema's input and `decode` returns its output, so a transform takes effect
 * once: if the schema converts seconds to milliseconds, you write 5 and read 5000. Convert such a
 * value back before you write it again. If `modify`, `transaction` or `update` replaces that value
 * with 5000, it throws a TypeError, and other writes to the key cause a warning. To store 5000 on
 * purpose, pass the encoded value as bytes, or give `modify` a `json()` without the schema.
 *
 * The codec stores the schema's output, with defaults filled in and unknown fields stripped, if
 * reading it yields the same value. Otherwise it stores the input. `encode` throws a TypeError for a
 * value that `decode` could not read back, such as a `Map`, `NaN`, or a `Date` for `z.date()`.
 * Validation errors name the path within the value, and `pair.as(codec)` adds the key.
 * @example
 * const config = json(z.object({ port: z.number() }));
 * await client.put("config", config.encode({ port: 80 }));
 */
export function json<T, Input>(schema: StandardSchema<T> & SchemaInput<Input>): Codec<T, Input | T>;
export function json<T>(schema?: StandardSchema<T>): Codec<T>;
export function json<T>(schema?: StandardSchema<T>): Codec<T, unknown> {
  if (schema === undefined)
    return { encode: stringifyExactly, decode: (bytes) => JSON.parse(utf8Text(bytes)) };
  if (typeof schema?.["~standard"]?.validate !== "function") {
    throw new TypeError(`schema must implement Standard Schema; received ${describe(schema)}`);
  }
  const decodeText = (text: string): T => validate(schema, JSON.parse(text));
  return {
    encode: (value) => {
      checkEncoded(value, decodeText);
      // Serialize first, because a schema may modify its input in place.
      const input = attempt(() => stringify(value));
      const output = validate(schema, value);
      const normalized = stableJson(schema, output);
      if (normalized !== undefined) return normalized;
      const text = input ?? stringify(value);
      const problem = "value would not match the schema when read back from JSON";
      if (!isSameData(output, validate(schema, JSON.parse(text), problem))) checkLoss(value, text);
      return text;
    },
    decode: (bytes) => {
      const text = utf8Text(bytes);
      const stored: unknown = JSON.parse(text);
      const value = validate(schema, stored);
      // A schema that returns its input may have modified it.
      onDecoded(bytes, value === stored ? JSON.parse(text) : stored, value, decodeText);
      return value;
    },
  };
}

function stringifyExactly(value: unknown): string {
  const text = stringify(value);
  checkLoss(value, text);
  return text;
}

/** JSON stores these as `{}`. A promise is the result of a forgotten `await`. */
const lostTypes = ["Map", "Set", "Promise", "RegExp", "ArrayBuffer"];

/** @throws {TypeError} if `text` has lost the contents of a field. */
function checkLoss(value: unknown, text: string): void {
  if (!text.includes("null") && !text.includes("{}")) return;
  JSON.stringify(value, (name, field: unknown) => {
    const type = typeof field === "object" ? tagOf(field) : "";
    const isLost = typeof field === "number" ? !Number.isFinite(field) : lostTypes.includes(type);
    if (!isLost) return field;
    const place = name === "" ? "" : ` in the field ${describe(name)}`;
    throw new TypeError(`value must be serializable as JSON; received ${type || field}${place}`);
  });
}

function stringify(value: unknown): string {
  const text: string | undefined = JSON.stringify(value);
  if (text !== undefined) return text;
  throw new TypeError(`value must be serializable as JSON; received ${describe(value)}`);
}

function validate<T>(
  schema: StandardSchema<T>,
  value: unknown,
  problem = "value does not match the schema",
): T {
  const result = schema["~standard"].validate(value);
  if ("then" in result) {
    result.then(undefined, () => {});
    throw new TypeError("json() does not support asynchronous schemas");
  }
  if (result.issues === undefined) return result.value;
  throw new TypeError(`${problem}: ${Array.from(result.issues, describeIssue).join("; ")}`);
}

function describeIssue({ message, path = [] }: SchemaIssue): string {
  const names = Array.from(path, (part) => String(typeof part === "object" ? part.key : part));
  return names.length === 0 ? message : `${names.join(".")}: ${message}`;
}

/**
 * Returns the JSON of the schema's output if reading it yields the same output. Storing that form
 * fixes generated defaults and omits the fields that the schema strips.
 */
function stableJson<T>(schema: StandardSchema<T>, output: T): string | undefined {
  return attempt(() => {
    const text = stringify(output);
    return isSameData(output, validate(schema, JSON.parse(text))) ? text : undefined;
  });
}

/** Compares primitives, dates, arrays and plain objects. Other objects count as different. */
function isSameData(a: unknown, b: unknown): boolean {
  if (isDate(a) && isDate(b)) return a.getTime() === b.getTime();
  if (!isPlain(a) || !isPlain(b)) return a === b;
  return (
    Array.isArray(a) === Array.isArray(b) &&
    Object.keys({ ...a, ...b }).every((name) => isSameData(a[name], b[name]))
  );
}

function isPlain(value: unknown): value is Readonly<Record<string, unknown>> {
  if (typeof value !== "object" || value === null) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  return Array.isArray(value) || prototype === null || Object.getPrototypeOf(prototype) === null;
}

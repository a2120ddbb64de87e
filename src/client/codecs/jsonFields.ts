// Inspects the fields of values that are stored as JSON, and rejects those that JSON would damage.

import { attempt } from "../../base/attempt.ts";
import { tagOf } from "../../base/builtins.ts";
import { quoteKey } from "../kv/requests.ts";
import { describe } from "../numbers.ts";

/** The names that lead to a field. */
export type Path = readonly string[];

export const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === "object" && value !== null;

export const fieldAt = (root: unknown, path: Path): unknown =>
  path.reduce((value, name) => (isObject(value) ? value[name] : undefined), root);

/** JSON stores these as `{}`. A promise is the result of a forgotten `await`. */
const lostTypes = ["Map", "Set", "Promise", "RegExp", "ArrayBuffer"];

/**
 * @param decoded returns what a schema makes of the value and of the text. It may derive a field
 *   again.
 * @throws {TypeError} if `text` has lost the contents of a field.
 */
export function checkLoss(
  value: unknown,
  text: string,
  decoded?: () => { readonly output: unknown; readonly readBack: unknown },
): void {
  if (!text.includes("null") && !text.includes("{}")) return;

  let lost = attempt(() => findLostFields(value)) ?? [];
  if (decoded !== undefined && lost.length > 0) {
    const { output, readBack } = decoded();
    // The schema may have renamed the field.
    const lostInOutput = attempt(() => findLostFields(output)) ?? [];
    lost = [...lost, ...lostInOutput].filter(
      ({ path }) => describeShape(fieldAt(output, path)) !== describeShape(fieldAt(readBack, path)),
    );
  }
  if (lost[0] === undefined) return;

  const { path, type } = lost[0];
  const place = path.length === 0 ? "" : ` in the field ${describe(path.at(-1))}`;
  throw new TypeError(`value must be serializable as JSON; received ${type}${place}`);
}

function findLostFields(value: unknown): { path: Path; type: string }[] {
  const lost: { path: Path; type: string }[] = [];
  const paths = new Map<unknown, Path>();
  JSON.stringify(value, function (this: unknown, name, field: unknown) {
    if (!isObject(field) && !isNonFinite(field)) return field;

    const path = paths.get(this)?.concat(name) ?? [];
    if (!isObject(field)) lost.push({ path, type: `${field}` });
    else if (lostTypes.includes(tagOf(field))) lost.push({ path, type: tagOf(field) });
    paths.set(field, path);
    return field;
  });
  return lost;
}

const isNonFinite = (value: unknown): boolean =>
  typeof value === "number" && !Number.isFinite(value);

/** Returns only the type and size, or the pattern, since a derived field may vary between reads. */
function describeShape(value: unknown): string {
  if (!isObject(value)) return isNonFinite(value) ? `${value}` : typeof value;
  if (tagOf(value) === "RegExp") return String(value);
  const size = value.size ?? value.byteLength;
  return `${tagOf(value)} ${typeof size === "number" ? size : Object.keys(value).length}`;
}

const findLongIntegers = (text: string): Set<string> =>
  new Set(text.match(/(?<![\w."])\d{16,21}(?![\w."])/g));

/**
 * `JSON.parse` rounds integers above 2^53, such as the IDs that a Go program has stored.
 * @throws {TypeError} if `after` has the rounded form of an integer in `before`.
 */
export function checkRounding(key: Uint8Array, before: string, after: string): void {
  const stored = findLongIntegers(before);
  if (stored.size === 0 || attempt(() => JSON.parse(before)) === undefined) return;

  const written = findLongIntegers(after);
  for (const integer of stored) {
    const rounded = String(Number(integer));
    if (written.has(integer) || stored.has(rounded) || !written.has(rounded)) continue;

    const problem = `the integer ${integer} would be rounded to ${rounded}`;
    throw new TypeError(`cannot write key ${quoteKey(key)}: ${problem}; use a codec that keeps it`);
  }
}

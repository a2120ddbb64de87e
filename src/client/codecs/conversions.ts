// Warns about a field that was converted when it was read, and is written without being converted
// back. If a schema turns seconds into milliseconds, a stored 5 is read as 5000, and storing that
// changes the field to 5,000,000. The program may also intend a new input of 5000, so the write is
// not rejected.

import { attempt } from "../../base/attempt.ts";
import { warnOnce } from "../unknownOptions.ts";
import { fieldAt, isObject, type Path } from "./jsonFields.ts";

interface Rewrite {
  /** The text that was read. */
  readonly before: string;
  /** The text that is being written. */
  readonly after: string;
  /** What the program has given to the codec. */
  readonly value: unknown;
  readonly decode: (text: string) => unknown;
}

const advice =
  "unless it is a new input, pass the inverse conversion to json(), as in json(schema, schema.encode)";

/** Field names can be data, so one codec could otherwise cause many warnings. */
const reportedCodecs = new WeakSet<object>();

export function warnIfConvertedTwice(codec: object, rewrite: Rewrite): void {
  if (reportedCodecs.has(codec)) return;
  const path = attempt(() => findConvertedTwice(rewrite));
  if (path === undefined) return;

  reportedCodecs.add(codec);
  const problem = `${path.join(".")} is written as it was read, and the codec will convert it again`;
  warnOnce(problem, () => advice, "QUORLET_CONVERTED_TWICE");
}

/**
 * Returns the path of the first such field. Every path begins with "value".
 * @throws if a text is not JSON, or cannot be decoded.
 */
function findConvertedTwice({ before, after, value, decode }: Rewrite): Path | undefined {
  const stored = { value: JSON.parse(before) };
  const written = { value: JSON.parse(after) };
  const isAsGivenIn = (root: unknown) => (path: Path) =>
    fieldAt({ value: root }, path) === fieldAt({ value }, path);

  const repeated = changedFields(stored, written, [])
    .filter(isAsGivenIn(written.value))
    .filter(isAsGivenIn(decode(before)));
  if (repeated.length === 0) return undefined;

  const isKept = isAsGivenIn(decode(after));
  const converted = repeated.filter((path) => !isKept(path));

  // The earlier input restores a converted field, but not one that is generated or derived from
  // others.
  for (const path of converted) {
    const parent = Object(fieldAt(written, path.slice(0, -1)));
    parent[`${path.at(-1)}`] = fieldAt(stored, path);
  }
  return converted.find(isAsGivenIn(decode(JSON.stringify(written.value))));
}

/** The numbers and strings of `after` that differ in `before`. */
function changedFields(before: unknown, after: unknown, path: Path): Path[] {
  if (typeof after === "number" || typeof after === "string") return after === before ? [] : [path];
  if (!isObject(after)) return [];
  return Object.keys(after).flatMap((name) =>
    changedFields(fieldAt(before, [name]), after[name], [...path, name]),
  );
}

// Finds a field that a schema would convert again if its output were written back. If a schema
// turns seconds into milliseconds, `encode` cannot tell a 5000 that was read from a new input of
// 5000 seconds.
import { attempt } from "../../base/attempt.ts";
import { tagOf } from "../../base/builtins.ts";
import { fieldAt, isObject, type Path } from "./jsonFields.ts";

/**
 * A generated field, such as a random choice, also changes. A conversion differs from it in that
 * it always has the same result. Chance imitates that this often in fewer than 1 of 10^10 tries.
 */
const confirmingReads = 16;

/**
 * @param validate applies the schema, and throws if the value is invalid.
 * @param input the stored data.
 * @param readBack what the schema makes of it.
 */
export function findRepeatedConversion(
  validate: (value: unknown) => unknown,
  input: unknown,
  readBack: unknown,
): Path | undefined {
  const read = (value: unknown): unknown => attempt(() => toJsonData(validate(toJsonData(value))));
  const output = attempt(() => toJsonData(readBack));

  /** Returns those of the fields in which each read of `value` does or does not equal the output. */
  const confirm = (fields: readonly Path[], value: unknown, isEqual: boolean): readonly Path[] => {
    let confirmed = fields;
    for (let i = 0; i < confirmingReads && confirmed.length > 0; i++) {
      const result = read(value);
      confirmed = confirmed.filter((path) => isSameField(output, result, path) === isEqual);
    }
    return confirmed;
  };

  // If the schema changes a field's type, a program restores that field and may overlook others.
  for (const written of [output, withInputTypes(output, input)]) {
    const again = read(written);
    const changed = again === undefined ? [] : findChangedFields(output, again);
    const [path] = confirm(confirm(changed, input, true), written, false);
    if (path !== undefined) return path;
  }
  return undefined;
}

const toJsonData = (value: unknown): unknown =>
  JSON.parse(JSON.stringify(value, (_, field) => (typeof field === "bigint" ? `${field}` : field)));

const isSameField = (a: unknown, b: unknown, path: Path): boolean =>
  findChangedFields(fieldAt(a, path), fieldAt(b, path)).length === 0;

function findChangedFields(before: unknown, after: unknown, path: Path = []): Path[] {
  if (!isObject(before) || !isObject(after)) return before === after ? [] : [path];
  return Object.keys({ ...before, ...after }).flatMap((name) =>
    findChangedFields(before[name], after[name], [...path, name]),
  );
}

/** Returns the output, but with the input's value in each field that is missing or has another type. */
function withInputTypes(output: unknown, input: unknown): unknown {
  if (input === undefined) return output;
  if (tagOf(output) !== tagOf(input)) return input;
  if (!isObject(output) || !isObject(input)) return output;

  if (Array.isArray(output) && Array.isArray(input)) {
    const findOrigin = indexElements(input);
    return output.map((element, i) => withInputTypes(element, findOrigin(element) ?? input[i]));
  }
  const names = Object.keys({ ...input, ...output });
  return Object.fromEntries(names.map((name) => [name, withInputTypes(output[name], input[name])]));
}

/**
 * A schema may sort or filter a list, so an element need not keep its position.
 * @returns a function that finds the only element which has one of the fields of a given one.
 */
function indexElements(list: readonly unknown[]): (element: unknown) => unknown {
  const owners = new Map<string, unknown>();
  for (const element of list) {
    for (const field of describeFields(element)) {
      owners.set(field, owners.has(field) ? undefined : element);
    }
  }
  return (element) =>
    describeFields(element)
      .map((field) => owners.get(field))
      .find((owner) => owner !== undefined);
}

/** The text of a number equals that of the bigint or string to which it was converted. */
function describeFields(element: unknown): readonly string[] {
  const fields = isObject(element) ? Object.entries(element) : [element];
  return fields.map((field) => JSON.stringify(field).replaceAll('"', ""));
}

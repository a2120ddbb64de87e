// The types of the fields in messages.ts. Each checks a decoded msgpack value against its limits.
import type { LeaseId, LogIndex, MemberId, Term } from "../../base/brand.ts";
import { isUint8Array } from "../../base/builtins.ts";
import { rejectFrame } from "./counters.ts";

export interface Field<T> {
  /**
   * @param name the name of the field, for the error message.
   * @throws {FrameFault} for a value of another type, or beyond the limits.
   */
  read(value: unknown, name: string): T;
  /** @returns the value that msgpackr encodes. */
  write(value: T): unknown;
}

export type Fields = Readonly<Record<string, Field<unknown>>>;
export type Values<F extends Fields> = { readonly [Name in keyof F]: ReturnType<F[Name]["read"]> };

const reject = (name: string, expected: string): never =>
  rejectFrame(`the field ${name} must be of type ${expected}`);

/** A field that msgpack represents as it is. */
const scalar = <T>(description: string, isValid: (value: unknown) => boolean): Field<T> => ({
  read: (value, name) => (isValid(value) ? (value as T) : reject(name, description)),
  write: (value) => value,
});

const integer = <T extends number>(description: string, min: number, max: number): Field<T> =>
  scalar(description, (value) => Number.isInteger(value) && isWithin(Number(value), min, max));

const isWithin = (value: number, min: number, max: number): boolean => value >= min && value <= max;

export const boolean = scalar<boolean>("boolean", (value) => typeof value === "boolean");
export const float = scalar<number>("float", Number.isFinite);
export const int53 = scalar<number>("int53", Number.isSafeInteger);
export const uint32 = integer<number>("uint32", 0, 2 ** 32 - 1);
export const uint48 = integer<number>("uint48", 0, 2 ** 48 - 1);
export const uint53 = integer<number>("uint53", 0, Number.MAX_SAFE_INTEGER);
export const term = uint53 as Field<Term>;
export const logIndex = uint53 as Field<LogIndex>;

/** A measurement, which the sender rounds up. */
export const rounded: Field<number> = {
  ...uint32,
  write: (value) => Math.min(Math.ceil(value), 2 ** 32 - 1),
};

export const memberId = scalar<MemberId>("uint64", (id) => typeof id === "bigint" && id >= 0n);
export const leaseId = scalar<LeaseId>("int64", (id) => typeof id === "bigint" && id < 2n ** 63n);

export const text = (bytesMax: number): Field<string> =>
  scalar(
    `text(${bytesMax})`,
    (value) => typeof value === "string" && Buffer.byteLength(value) <= bytesMax,
  );

/** The type of a field named `payload`, whose bytes follow the msgpack header. */
export const bytes = (bytesMax: number): Field<Uint8Array> =>
  scalar(
    `bytes(${bytesMax})`,
    (value) => isUint8Array(value) && isWithin(value.length, 1, bytesMax),
  );

/** Records as they are stored, including their unknown fields. The receiver must validate them. */
export const document = scalar<unknown>("document", (value) => typeof value === "object");

/** The position of a name is on the wire: only append. */
export function oneOf<const Name extends string>(...names: readonly Name[]): Field<Name> {
  const description = names.join(" or ");
  return {
    read: (value, name) =>
      names[typeof value === "number" ? value : -1] ?? reject(name, description),
    write: (value) => names.indexOf(value),
  };
}

/** A field that is added to an existing message must be optional, and the last one. */
export const optional = <T>(field: Field<T>): Field<T | undefined> => ({
  read: (value, name) =>
    value === null || value === undefined ? undefined : field.read(value, name),
  write: (value) => (value === undefined ? null : field.write(value)),
});

export const list = <T>(lengthMax: number, item: Field<T>): Field<readonly T[]> => ({
  read: (value, name) =>
    Array.isArray(value) && value.length <= lengthMax
      ? value.map((one) => item.read(one, name))
      : reject(name, `array of at most ${lengthMax} items`),
  write: (values) => values.map((one) => item.write(one)),
});

/** An array of the values, in the order of the fields. Further values are ignored. */
export function record<F extends Fields>(fields: F): Field<Values<F>> {
  const entries = Object.entries(fields);

  return {
    read(value, name) {
      if (!Array.isArray(value)) return reject(name, "array");

      const values: Record<string, unknown> = {};
      let position = 0;
      for (const [key, field] of entries) {
        values[key] = field.read(value[position], key);
        position++;
      }
      return values as Values<F>;
    },
    write: (values) => entries.map(([key, field]) => field.write(values[key])),
  };
}

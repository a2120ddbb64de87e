// Type checks for built-in classes. Jest and Vitest run code in a context with its own Error and
// Uint8Array, in which `instanceof` is false for the values that Node itself creates.
// biome-ignore-all lint/plugin: `instanceof` is the fast path here

export const tagOf = (value: unknown): string => Object.prototype.toString.call(value).slice(8, -1);

export const isError = (value: unknown): value is Error =>
  value instanceof Error || ["Error", "DOMException"].includes(tagOf(value));

export const isRangeError = (value: unknown): value is RangeError =>
  value instanceof RangeError || (isError(value) && value.name === "RangeError");

export const isAggregateError = (value: unknown): value is AggregateError =>
  value instanceof AggregateError || (isError(value) && value.name === "AggregateError");

export const isUint8Array = (value: unknown): value is Uint8Array =>
  value instanceof Uint8Array || (ArrayBuffer.isView(value) && tagOf(value) === "Uint8Array");

export const isArrayBuffer = (value: unknown): value is ArrayBuffer =>
  value instanceof ArrayBuffer || tagOf(value) === "ArrayBuffer";

// biome-ignore lint/style/noRestrictedGlobals: only the type is used
export const isDate = (value: unknown): value is Date => tagOf(value) === "Date";

/** The message of an error, or any other thrown value as text. */
export const errorMessage = (error: unknown): string =>
  isError(error) ? error.message : String(error);

/** The `code` of an error, such as "ENOENT". */
export const errorCode = (error: unknown): unknown =>
  isError(error) && "code" in error ? error.code : undefined;

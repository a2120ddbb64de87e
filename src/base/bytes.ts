// Byte strings: comparison, copies, and latin1 strings that sort like their bytes.

// Browsers have no Buffer: functions that the client uses have an alternative, the others are for
// servers only.
const hasBuffer = typeof Buffer !== "undefined";

export const emptyBytes: Uint8Array = new Uint8Array(0);

/** Bytes [from, to) of an array, without creating a view. */
export interface ByteSpan {
  readonly bytes: Uint8Array;
  readonly from: number;
  readonly to: number;
}

export const spanOf = (bytes: Uint8Array): ByteSpan => ({ bytes, from: 0, to: bytes.length });

/** Total length of the parts. */
export function totalBytes(parts: readonly { readonly length: number }[]): number {
  let total = 0;
  for (const part of parts) total += part.length;
  return total;
}

/** Compares byte by byte: negative, 0 or positive. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  if (hasBuffer) return Buffer.compare(a, b);
  return Number(precedes(b, a)) - Number(precedes(a, b));
}

/**
 * Whether `a` sorts before `b`. For short keys, this loop costs less than a call of the runtime.
 */
export function precedes(a: Uint8Array, b: Uint8Array): boolean {
  const length = Math.min(a.length, b.length);
  for (let i = 0; i < length; i++) {
    if (a[i] !== b[i]) return (a[i] ?? 0) < (b[i] ?? 0);
  }
  return a.length < b.length;
}

export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && compareBytes(a, b) === 0;
}

/** A Buffer over the same memory, without a copy. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes)
    ? bytes
    : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** @returns an array that owns its memory; its content is undefined. */
export const allocateBytes: (length: number) => Uint8Array = hasBuffer
  ? Buffer.allocUnsafeSlow
  : (length) => new Uint8Array(length);

/** Joins the parts into a new array. */
export function joinBytes(parts: readonly Uint8Array[]): Uint8Array {
  const whole = allocateBytes(totalBytes(parts));
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}

/** The UTF-8 bytes of a text; may be a part of a shared buffer. */
export const utf8Bytes: (text: string) => Uint8Array = hasBuffer
  ? (text) => Buffer.from(text, "utf8")
  : (text) => new TextEncoder().encode(text);

/** Invalid UTF-8 becomes U+FFFD. */
export const utf8Text: (bytes: Uint8Array) => string = hasBuffer
  ? (bytes) => asBuffer(bytes).toString("utf8")
  : (bytes) => new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes);

// These methods accept any Uint8Array; creating a Buffer for each key would cost as much again (71
// against 118 ns).
const { latin1Slice, base64Slice } = hasBuffer
  ? (Buffer.prototype as unknown as Slices)
  : browserSlices();

type Slices = Record<
  "latin1Slice" | "base64Slice",
  (this: Uint8Array, from: number, to: number) => string
>;

function browserSlices(): Slices {
  const argumentsMax = 8_192;
  return {
    latin1Slice(from, to) {
      let text = "";
      for (let at = from; at < to; at += argumentsMax) {
        // A spread would run an iterator over each byte.
        const part = this.subarray(at, Math.min(to, at + argumentsMax));
        text += Reflect.apply(String.fromCharCode, undefined, part);
      }
      return text;
    },
    base64Slice(from, to) {
      return btoa(sliceToLatin1(this, from, to));
    },
  };
}

/** One character, 0 to 255, per byte. `<` compares two such strings exactly like their bytes. */
export function toLatin1(bytes: Uint8Array): string {
  return latin1Slice.call(bytes, 0, bytes.length);
}

/** Like `toLatin1`, for bytes [from, to), without creating a view. */
export function sliceToLatin1(bytes: Uint8Array, from: number, to: number): string {
  return latin1Slice.call(bytes, from, to);
}

/** Bytes [from, to) in padded base64, without creating a view. */
export function sliceToBase64(bytes: Uint8Array, from: number, to: number): string {
  return base64Slice.call(bytes, from, to);
}

/** The bytes of a string made by `toLatin1`. */
export function fromLatin1(text: string): Uint8Array {
  if (hasBuffer) return Buffer.from(text, "latin1");
  const bytes = new Uint8Array(text.length);
  for (let i = 0; i < bytes.length; i++) bytes[i] = text.charCodeAt(i);
  return bytes;
}

/** A copy that owns exactly its memory. */
export function copyBytes(bytes: Uint8Array): Uint8Array {
  const copy = new Uint8Array(bytes.length);
  copy.set(bytes);
  return copy;
}

/** Copies a part of an array. */
export function copySpan({ bytes, from, to }: ByteSpan): Uint8Array {
  return copyBytes(bytes.subarray(from, to));
}

export function fillsItsBuffer(bytes: Uint8Array): boolean {
  return bytes.byteLength === bytes.buffer.byteLength;
}

/**
 * Frees the memory without a garbage collection; `bytes` is then empty. Does nothing if the buffer
 * also holds other bytes.
 */
export function freeBuffer(bytes: Uint8Array): void {
  const { buffer } = bytes;
  if (fillsItsBuffer(bytes) && "transfer" in buffer) buffer.transfer(0);
}

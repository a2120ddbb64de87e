// A fast path for the form of nearly all puts: a key and a value, in this order, and nothing else.
// Locating the two costs a fraction of decoding a PutRequest, since it creates no reader, request
// or views.
import { emptyBytes } from "../../base/bytes.ts";

export class PlainPut {
  /** Positions in the bytes that were read last. */
  readonly key = { bytes: emptyBytes, from: 0, to: 0 };
  readonly value = { bytes: emptyBytes, from: 0, to: 0 };

  /**
   * Reads the PutRequest in bytes [from, to).
   *
   * @returns false for any other put and for invalid bytes; `decodePutRequest` handles those.
   */
  read(bytes: Uint8Array, from: number, to: number): boolean {
    if (bytes[from] !== Tag.key) return false;

    const { key, value } = this;
    key.bytes = bytes;
    value.bytes = bytes;
    key.from = afterLength(bytes, from + 1);
    key.to = key.from + lengthAt(bytes, from + 1);
    if (key.to === key.from || bytes[key.to] !== Tag.value) return false;

    const lengthFrom = key.to + 1;
    value.from = afterLength(bytes, lengthFrom);
    value.to = value.from + lengthAt(bytes, lengthFrom);
    return value.from <= to && value.to === to;
  }
}

const Tag = { key: 0x0a, value: 0x12 } as const;

/**
 * Reads a length of one to three bytes. For a longer one it returns the size of all bytes, so that
 * the caller's checks fail.
 */
function lengthAt(bytes: Uint8Array, at: number): number {
  const first = bytes[at] ?? 0;
  if (first < 0x80) return first;
  const second = bytes[at + 1] ?? 0;
  if (second < 0x80) return (first & 0x7f) | (second << 7);
  const third = bytes[at + 2] ?? 0;
  if (third >= 0x80) return bytes.length;
  return (first & 0x7f) | ((second & 0x7f) << 7) | (third << 14);
}

function afterLength(bytes: Uint8Array, at: number): number {
  if ((bytes[at] ?? 0) < 0x80) return at + 1;
  return (bytes[at + 1] ?? 0) < 0x80 ? at + 2 : at + 3;
}

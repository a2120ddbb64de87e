// Parses DER, the encoding of certificates and revocation lists (X.690, chapters 8 and 10).

export const DerTag = {
  integer: 0x02,
  sequence: 0x30,
  utcTime: 0x17,
  generalizedTime: 0x18,
} as const;

export interface DerValue {
  readonly tag: number;
  readonly content: Buffer;
  /** Including tag and length. */
  readonly whole: Buffer;
}

/**
 * The values of a sequence, as views.
 * @throws {RangeError} for anything else.
 */
export function derSequence(value: DerValue | undefined): readonly DerValue[] {
  if (value?.tag !== DerTag.sequence) throw new RangeError("it is no DER sequence");
  return derValues(value.content);
}

/**
 * The consecutive values in `bytes`, as views.
 * @throws {RangeError} for bytes that are not DER.
 */
export function derValues(bytes: Buffer): readonly DerValue[] {
  const values: DerValue[] = [];
  for (let at = 0; at < bytes.length; ) {
    const value = valueAt(bytes, at);
    values.push(value);
    at += value.whole.length;
  }
  return values;
}

function valueAt(bytes: Buffer, at: number): DerValue {
  const tag = bytes.readUInt8(at);
  const first = bytes.readUInt8(at + 1);
  // The byte is the length itself, or the number of bytes that hold the length.
  const lengthBytes = first < 0x80 ? 0 : first - 0x80;
  const start = at + 2 + lengthBytes;
  const end = start + (first < 0x80 ? first : bytes.readUIntBE(at + 2, lengthBytes));
  if (end > bytes.length) throw new RangeError("it ends too early");
  return { tag, content: bytes.subarray(start, end), whole: bytes.subarray(at, end) };
}

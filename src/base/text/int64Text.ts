// Signed 64-bit integers as decimal text, which is how counters are stored.

/** The length of the lowest value, -9223372036854775808. */
export const int64TextLengthMax = 20;

const canonicalPattern = /^(?:0|-?[1-9][0-9]{0,18})$/;

export const isInt64 = (value: bigint): boolean => BigInt.asIntN(64, value) === value;

/**
 * Accepts only the text that formatting the number gives, so not "+1", " 1", "01" or "-0".
 * @returns undefined for any other text, and for a number that needs more than 64 bits.
 */
export function parseCanonicalInt64(text: string): bigint | undefined {
  if (!canonicalPattern.test(text)) return undefined;
  const value = BigInt(text);
  return isInt64(value) ? value : undefined;
}

// Integers in JSON, exact to 64 bits. 12, -3, 1.0, 25e1 and 1.5e1 are integers, 1.5 is not.

const plainInteger = /^-?(0|[1-9]\d{0,14})$/;
const numberPattern = /^(-?)(0|[1-9]\d*)(?:\.(\d+))?(?:[eE]([+-]?\d+))?/;
/** A larger exponent is rejected, since it does not give a 64-bit number in practice. */
const exponentMax = 5000;

/** @returns a number for up to 15 plain digits, otherwise a bigint; undefined for a non-integer. */
export function parseJsonInteger(text: string): number | bigint | undefined {
  if (plainInteger.test(text)) return Number(text);

  const match = numberPattern.exec(text);
  if (match === null || match[0].length !== text.length) return undefined;
  const [, sign = "", integerPart = "", fraction = "", exponentText = "0"] = match;
  const exponent = Number(exponentText);
  if (Math.abs(exponent) > exponentMax) return undefined;

  // Rewrite the number as digits times a power of ten: 1.50e3 is 15 times 10^2.
  const digits = integerPart + fraction.replace(/0+$/, "");
  const powerOfTen = exponent - (digits.length - integerPart.length);
  const integerDigits =
    powerOfTen >= 0 ? digits + "0".repeat(powerOfTen) : dropZeros(digits, -powerOfTen);
  if (integerDigits === undefined) return undefined;
  return BigInt(`${sign}${integerDigits || "0"}`);
}

/** The number at the start of a text, as a decoder that reads single tokens sees it. */
export function leadingNumber(text: string): string | undefined {
  const token = numberPattern.exec(text)?.[0];
  if (token === undefined) return undefined;
  return /^[-+._0-9A-Za-z]/.test(text.slice(token.length)) ? undefined : token;
}

// Removes the last `count` digits if all of them are zeros.
function dropZeros(digits: string, count: number): string | undefined {
  const padded = digits.padStart(count, "0");
  return /^0*$/.test(padded.slice(-count)) ? padded.slice(0, -count) : undefined;
}

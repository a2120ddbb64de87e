// Reads text files as people save them: in UTF-8, in UTF-16 from some editors and shells, or in an
// older code page.

/** Thrown for bytes whose encoding is uncertain; the message says what to do. */
export class TextEncodingError extends Error {
  override readonly name = "TextEncodingError";
}

/**
 * Decodes text without its byte-order mark. UTF-16 is recognized by its mark, or by the zero byte
 * of its first letter.
 *
 * @param older how to treat bytes in an older code page, which files do not name: "latin1" is
 * correct if only ASCII matters, as in PEM files, whose notes may contain anything.
 * @throws {TextEncodingError} if letters would have to be guessed.
 */
export function decodeText(bytes: Uint8Array, older: "refuse" | "latin1" = "refuse"): string {
  const [first, second, third, fourth] = bytes;
  if (first === 0xff && second === 0xfe && third === 0 && fourth === 0) throw utf32();
  if (first === 0 && second === 0 && third === 0xfe && fourth === 0xff) throw utf32();

  const isUtf16Le = (first === 0xff && second === 0xfe) || (first !== 0 && second === 0);
  if (isUtf16Le) return decode("utf-16le", bytes);
  const isUtf16Be = (first === 0xfe && second === 0xff) || (first === 0 && second !== 0);
  if (isUtf16Be) return decode("utf-16be", bytes);

  if (older === "latin1" && !isUtf8(bytes)) return new TextDecoder("latin1").decode(bytes);
  return decode("utf-8", bytes);
}

function decode(encoding: "utf-8" | "utf-16le" | "utf-16be", bytes: Uint8Array): string {
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    throw new TextEncodingError(
      encoding === "utf-8"
        ? `line ${firstBadLine(bytes)} is not UTF-8 but in an older code page, such as Windows-1252: save the file as UTF-8`
        : "the file starts as UTF-16 but contains invalid text: save it as UTF-8",
    );
  }
}

const utf32 = (): TextEncodingError =>
  new TextEncodingError("the file is UTF-32: save it as UTF-8");

function isUtf8(bytes: Uint8Array): boolean {
  try {
    new TextDecoder("utf-8", { fatal: true }).decode(bytes);
    return true;
  } catch {
    return false;
  }
}

/**
 * Counts from 1. No part of a multi-byte character equals a line break, so each line can be checked
 * separately.
 */
function firstBadLine(bytes: Uint8Array): number {
  let line = 1;
  for (let from = 0; from < bytes.length; line++) {
    const end = bytes.indexOf(0x0a, from);
    const to = end === -1 ? bytes.length : end + 1;
    if (!isUtf8(bytes.subarray(from, to))) return line;
    from = to;
  }
  return line;
}

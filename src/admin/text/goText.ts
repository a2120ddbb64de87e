// Formats and parses values as Go does, since etcdctl's output contains them.

import { utf8Bytes } from "../../base/bytes.ts";
import { bytesToString, isUtf8, stringToBytes } from "./byteStrings.ts";

const int64Max = 2n ** 63n - 1n;
const uint64Max = 2n ** 64n - 1n;

/** Creates the error for an invalid number. The reason is the same as in etcdctl. */
type Rejection = (reason: string) => Error;

/**
 * Parses a signed 64-bit integer.
 *
 * @param base if it is 0, the prefix determines the base, as in 0x10.
 */
export function parseInt64(
  text: string,
  base: 0 | 10 | 16,
  invalid: Rejection = RangeError,
): bigint {
  const [, sign = "", digits = ""] = /^([+-]?)(.*)$/s.exec(text) ?? [];
  const size = parseDigits(digits, base);
  if (size === undefined) throw invalid(formatParseError("ParseInt", text, "invalid syntax"));

  const value = sign === "-" ? -size : size;
  if (value > int64Max || value < -int64Max - 1n) {
    throw invalid(formatParseError("ParseInt", text, "value out of range"));
  }
  return value;
}

/** Parses a hexadecimal id. */
export function parseHexId(text: string, invalid: Rejection): bigint {
  const value = parseDigits(text, 16);
  if (value === undefined) throw invalid(formatParseError("ParseUint", text, "invalid syntax"));
  if (value > uint64Max) throw invalid(formatParseError("ParseUint", text, "value out of range"));
  return value;
}

function parseDigits(text: string, base: 0 | 10 | 16): bigint | undefined {
  if (base === 16) return /^[\da-fA-F]+$/.test(text) ? BigInt(`0x${text}`) : undefined;
  if (/^\d+$/.test(text) && (base === 10 || !/^0\d/.test(text))) return BigInt(text);
  if (base === 10) return undefined;

  const plain = text.replaceAll(/(?<=\w)_(?=\w)/g, "").replace(/^0(?=\d)/, "0o");
  return /^(0x[\da-f]+|0o[0-7]+|0b[01]+|[1-9]\d*)$/i.test(plain) ? BigInt(plain) : undefined;
}

const formatParseError = (parser: string, text: string, problem: string): string =>
  `strconv.${parser}: parsing ${quoted(text)}: ${problem}`;

const escapes: Readonly<Record<string, string>> = {
  "\x07": "\\a",
  "\b": "\\b",
  "\f": "\\f",
  "\n": "\\n",
  "\r": "\\r",
  "\t": "\\t",
  "\v": "\\v",
  "\\": "\\\\",
  '"': '\\"',
};

/** Formats a string like %q: non-printable characters and bytes that are not UTF-8 are escaped. */
export function quoted(value: string | Uint8Array): string {
  return `"${escapedText(typeof value === "string" ? value : bytesToString(value))}"`;
}

function escapedText(text: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: they must be escaped.
  if (/^[^\x00-\x1f"\\\x7f-\uffff]*$/.test(text)) return text;
  return Array.from(text, escapedLetter).join("");
}

function escapedLetter(letter: string): string {
  const known = escapes[letter];
  if (known !== undefined) return known;

  const code = letter.codePointAt(0) ?? 0;
  if (code < 0x20 || code === 0x7f || !isUtf8(letter)) return `\\x${hex(code & 0xff, 2)}`;
  if (letter === " " || /^[\p{L}\p{M}\p{N}\p{P}\p{S}]$/u.test(letter)) return letter;
  return code > 0xffff ? `\\U${hex(code, 8)}` : `\\u${hex(code, 4)}`;
}

const hex = (value: number, digits: number): string => value.toString(16).padStart(digits, "0");

/**
 * Parses a quoted string.
 * @returns undefined if Go would not accept it.
 */
export function unquoted(text: string): Uint8Array | undefined {
  if (/^`[^`]*`$/.test(text)) return stringToBytes(text.slice(1, -1));
  const inner = /^"([^"\\\n]*(?:\\.[^"\\\n]*)*)"$/s.exec(text)?.[1];
  if (inner === undefined) return undefined;

  const parts: Uint8Array[] = [];
  const part =
    /[^\\]+|\\(?:([abfnrtv\\"])|x([\da-fA-F]{2})|([0-3][0-7]{2})|u([\da-fA-F]{4})|U([\da-fA-F]{8}))/y;
  while (part.lastIndex < inner.length) {
    const found = part.exec(inner);
    if (found === null) return undefined;
    const [whole, letter, byte, octal, short, long] = found;
    const code = Number.parseInt(short ?? long ?? "0", 16);
    if (code > 0x10ffff || (code >= 0xd800 && code < 0xe000)) return undefined;

    if (letter !== undefined) parts.push(utf8Bytes(unescapes.get(letter) ?? letter));
    else if (byte !== undefined) parts.push(Uint8Array.of(Number.parseInt(byte, 16)));
    else if (octal !== undefined) parts.push(Uint8Array.of(Number.parseInt(octal, 8)));
    else parts.push(stringToBytes(whole.startsWith("\\") ? String.fromCodePoint(code) : whole));
  }
  return Buffer.concat(parts);
}

const unescapes: ReadonlyMap<string, string> = new Map(
  Object.entries(escapes).map(([letter, written]) => [written.slice(1), letter]),
);

/** Formats an id as etcd does. */
export const hexId = (id: bigint): string => BigInt.asUintN(64, id).toString(16);

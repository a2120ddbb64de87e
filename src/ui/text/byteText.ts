// Converts bytes to text that a person can read and type, and back without loss. Invalid UTF-8 and
// invisible characters are written as \xNN.

import { attempt } from "../../base/attempt.ts";
import { fromLatin1, toLatin1 } from "../../base/bytes.ts";
import { withPrefix } from "../../base/collections/intervals.ts";
import type { Interval } from "../../base/collections/rangeTree.ts";

const strictUtf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const encoder = new TextEncoder();
const shownCharsMax = 500;

/** @returns undefined unless the bytes are UTF-8. */
export const decodeStrictUtf8 = (bytes: Uint8Array): string | undefined =>
  attempt(() => strictUtf8.decode(bytes));

export const formatHexByte = (byte: number): string => byte.toString(16).padStart(2, "0");

const escapeAll = (bytes: Uint8Array): string =>
  Array.from(bytes, (byte) => `\\x${formatHexByte(byte)}`).join("");

/** Returns a single line, which `unescapeBytes` converts back. */
export function escapeBytes(latin1: string): string {
  const plain = latin1.replace(/\\(?=x[\da-fA-F]{2})/g, "\\x5c");
  if (/^[ -~]*$/.test(plain)) return plain;

  const text = decodeStrictUtf8(fromLatin1(plain));
  if (text === undefined) return plain.replace(/[^ -~]/g, (char) => escapeAll(fromLatin1(char)));
  return text.replace(/(?! )[\p{C}\p{Z}]/gu, (char) => escapeAll(encoder.encode(char)));
}

/** Returns the bytes that a typed text stands for, as a latin1 string. */
export function unescapeBytes(text: string): string {
  return toLatin1(encoder.encode(text)).replace(/\\x([\da-fA-F]{2})/g, (_, hex: string) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  );
}

export const isShortened = (latin1: string): boolean => latin1.length > shownCharsMax;

/** Escapes a key. A space at either end is made visible. */
export const wholeKey = (latin1: string): string => escapeBytes(latin1).replace(/^ | $/g, "\\x20");

/** Escapes a key and shortens it for a list. */
export function shownKey(latin1: string): string {
  if (!isShortened(latin1)) return wholeKey(latin1);

  // Do not cut within a character.
  const head = latin1.slice(0, shownCharsMax).replace(/[\xc0-\xff][\x80-\xbf]*$/, "");
  return `${escapeBytes(head)}…`;
}

/** The beginning of a value, in one line. */
export const shownValue = (value: Uint8Array): string =>
  shownKey(toLatin1(value.subarray(0, shownCharsMax + 1)));

export function shownInterval({ from, to }: Interval): string {
  if (to === undefined) return from <= "\0" ? "all keys" : `from ${shownKey(from)} on`;
  if (to === `${from}\0`) return shownKey(from);
  if (to === withPrefix(from).to) return `${shownKey(from)}…`;
  return `from ${shownKey(from)} to before ${shownKey(to)}`;
}

/** Replaces white space with visible signs, and keeps the line breaks. */
export function markWhiteSpace(text: string): string {
  const signs: Readonly<Record<string, string>> = { " ": "·", "\t": "→", "\n": "↵\n" };
  return text.replace(/\s/g, (char) => signs[char] ?? escapeAll(encoder.encode(char)));
}

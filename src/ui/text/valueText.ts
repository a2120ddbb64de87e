// The forms in which a value is read and edited. None of them changes a byte or rounds a number.

import { attempt } from "../../base/attempt.ts";
import { fromLatin1, toLatin1, utf8Bytes } from "../../base/bytes.ts";
import { decodeStrictUtf8, escapeBytes, formatHexByte, unescapeBytes } from "./byteText.ts";
import { type Excerpt, joinExcerpt, shortenExcerpt, splitAtDifference } from "./excerpt.ts";

export type ValueForm = "JSON" | "Text" | "Bytes";

export interface Draft {
  readonly text: string;
  /** Whether \xNN stands for a byte. */
  readonly isEscaped: boolean;
}

const bytesPerLine = 16;
/** Deeper JSON is indented no further, or its text would grow with the square of its size. */
const indentsMax = 16;
const changeLimits = { contextChars: 40, middleChars: 120 };
/** A value of up to this many characters is shown whole, wherever it has changed. */
const shortValueChars = 200;

/** The forms that suit a value, the best first. */
export function detectForms(bytes: Uint8Array): readonly ValueForm[] {
  const text = decodeStrictUtf8(bytes);
  if (text === undefined || /[^\P{Cc}\t\r\n]/u.test(text)) return ["Bytes"];
  return isJson(text) ? ["JSON", "Text", "Bytes"] : ["Text", "Bytes"];
}

export function textIn(form: ValueForm, bytes: Uint8Array): string {
  if (form === "Bytes") return hexDump(bytes);
  const text = decodeStrictUtf8(bytes) ?? "";
  return form === "JSON" && isJson(text) ? indented(text) : createDraft(bytes).text;
}

/** A text area would drop carriage returns, so they are escaped like other control characters. */
export function createDraft(bytes: Uint8Array): Draft {
  const text = decodeStrictUtf8(bytes);
  if (text !== undefined && !/[^\P{Cc}\t\n]/u.test(text)) return { text, isEscaped: false };
  return createEscapedDraft(bytes);
}

export function createEscapedDraft(bytes: Uint8Array): Draft {
  return { text: toLatin1(bytes).split("\n").map(escapeBytes).join("\n"), isEscaped: true };
}

export const encodeDraft = ({ text, isEscaped }: Draft): Uint8Array =>
  isEscaped ? fromLatin1(unescapeBytes(text)) : utf8Bytes(text);

/** The part of a value around its change, in one line. */
export function excerptChange(
  before: Uint8Array,
  after: Uint8Array,
): { readonly excerpt: Excerpt; readonly isWhole: boolean } {
  const text = decodeStrictUtf8(after);
  const whole =
    text === undefined
      ? splitAtDifference(toLatin1(after), toLatin1(before))
      : splitAtDifference(text, decodeStrictUtf8(before) ?? "");
  const isWhole = joinExcerpt(whole).length <= shortValueChars;
  const { head, middle, tail } = isWhole ? whole : shortenExcerpt(whole, changeLimits);

  // Escaping a whole value would take too long for a busy watch.
  const escapePiece = (piece: string): string =>
    escapeBytes(text === undefined ? piece : toLatin1(utf8Bytes(piece)));
  const escapePart = (part: string): string => part.split("…").map(escapePiece).join("…");
  const excerpt = { head: escapePart(head), middle: escapePart(middle), tail: escapePart(tail) };
  return { excerpt, isWhole };
}

/** Whether the text is an object or an array in JSON. */
export function isJson(text: string): boolean {
  const value: unknown = attempt(() => JSON.parse(text));
  return typeof value === "object" && value !== null;
}

/** Moves only white space: parsing would round long numbers and drop repeated names. */
export function indented(json: string): string {
  let depth = 0;
  const newLine = (by: number): string => {
    depth += by;
    return `\n${"  ".repeat(Math.min(depth, indentsMax))}`;
  };

  return json.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\}|\[\]|[{}[\],:]|\s+/g, (token) => {
    if (token === "{" || token === "[") return token + newLine(1);
    if (token === "}" || token === "]") return newLine(-1) + token;
    if (token === ",") return token + newLine(0);
    return token === ":" ? ": " : token.trim();
  });
}

function hexDump(bytes: Uint8Array): string {
  const hexes = Array.from({ length: 256 }, (_, byte) => `${formatHexByte(byte)} `);
  const letters = toLatin1(bytes).replace(/[^ -~]/g, ".");

  const lines: string[] = [];
  for (let at = 0; at < bytes.length; at += bytesPerLine) {
    let line = `${at.toString(16).padStart(6, "0")}  `;
    for (let i = at; i < at + bytesPerLine; i++) line += hexes[bytes[i] ?? -1] ?? "   ";
    lines.push(`${line} ${letters.slice(at, at + bytesPerLine)}`);
  }
  return lines.join("\n");
}

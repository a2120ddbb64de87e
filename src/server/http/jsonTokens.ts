// Reads the tokens of a JSON text, with the error texts of protojson.
import { isUtf8 } from "node:buffer";
import { type EtcdError, StatusCode, statusError } from "../../base/errors.ts";
import { isDigit, isSpace, scanValue, unexpectedEnd } from "./jsonSyntax.ts";

/** Creates an INVALID_ARGUMENT error. It has no stack, since it is only a response. */
export function jsonRejection(reason: string): EtcdError {
  return statusError(StatusCode.invalidArgument, reason);
}

const quote = 0x22;
const backslash = 0x5c;
const comma = 0x2c;
const colon = 0x3a;
const shortEscapes: ReadonlyMap<string, string> = new Map([
  ['"', '"'],
  ["\\", "\\"],
  ["/", "/"],
  ["b", "\b"],
  ["f", "\f"],
  ["n", "\n"],
  ["r", "\r"],
  ["t", "\t"],
]);

/** A scalar: its literal text, or the content of a string. */
export interface Scalar {
  readonly kind: "string" | "number" | "true" | "false" | "null" | "other";
  readonly start: number;
  readonly text: string;
}

export class JsonTokens {
  readonly #bytes: Buffer;
  at: number;

  constructor(bytes: Buffer, from: number) {
    this.#bytes = bytes;
    this.at = from;
  }

  /** @returns the next byte that is not white space; 0 at the end. */
  peek(): number {
    const bytes = this.#bytes;
    let byte = bytes[this.at] ?? 0;
    while (isSpace(byte)) {
      this.at++;
      byte = bytes[this.at] ?? 0;
    }
    return byte;
  }

  /** Reads `byte`, or throws an error about the token in its place. */
  expect(byte: number): void {
    if (this.peek() !== byte) throw this.unexpected();
    this.at++;
  }

  /**
   * Call it after the opening bracket and after each member.
   * @returns false after reading the closing bracket.
   */
  more(first: boolean, closing: number): boolean {
    const byte = this.peek();
    if (byte === closing) {
      this.at++;
      return false;
    }
    if (first) return true;

    if (byte !== comma) throw this.unexpected();
    this.at++;
    if (this.peek() === closing) throw this.unexpected();
    return true;
  }

  /** Reads the name of a member and its colon. */
  name(): string {
    if (this.peek() !== quote) throw this.unexpected();
    const name = this.string();
    this.expect(colon);
    return name;
  }

  /** Reads a string and resolves its escapes. Unless `isText`, each byte becomes one character. */
  string(isText = true): string {
    const bytes = this.#bytes;
    this.at++;
    const start = this.at;

    let hasNonAscii = false;
    let hasEscapes = false;
    let at = start;
    for (; bytes[at] !== quote; at++) {
      const byte = bytes[at];
      if (byte === undefined || byte < 0x20) throw jsonRejection(unexpectedEnd);
      if (byte === backslash) {
        hasEscapes = true;
        at++;
      } else if (byte >= 0x80) {
        hasNonAscii = true;
      }
    }
    this.at = at + 1;

    if (hasNonAscii && !isUtf8(bytes.subarray(start, at))) {
      throw this.fault(start - 1, "invalid UTF-8 in string", "syntax error ");
    }
    if (hasEscapes) return this.#unescape(start, at);
    return bytes.toString(hasNonAscii && isText ? "utf8" : "latin1", start, at);
  }

  scalar(): Scalar {
    const first = this.peek();
    const start = this.at;
    if (first === quote) return { kind: "string", start, text: this.string() };
    if (first === 0x2d || isDigit(first)) {
      return { kind: "number", start, text: this.#readWord() };
    }

    const text = /^[tfn]/.test(String.fromCharCode(first)) ? this.#readWord() : "";
    if (text === "true" || text === "false" || text === "null") return { kind: text, start, text };
    return { kind: "other", start, text };
  }

  /** Skips a value of any type. */
  skip(): void {
    const scanned = scanValue(this.#bytes, this.at);
    if (scanned.kind !== "value") throw jsonRejection(unexpectedEnd);
    const { end } = scanned;
    if (!isUtf8(this.#bytes.subarray(this.at, end))) {
      throw this.fault(this.at, "invalid UTF-8 in string", "syntax error ");
    }
    this.at = end;
  }

  /** The token at `start`, as error messages show it. */
  raw(start: number): string {
    const scanned = scanValue(this.#bytes, start);
    const first = String.fromCharCode(this.#bytes[start] ?? 0);
    if (first === "{" || first === "[" || scanned.kind !== "value") return first;
    return this.#bytes.toString("utf8", start, scanned.end);
  }

  unexpected(): EtcdError {
    this.peek();
    return this.fault(this.at, `unexpected token ${this.raw(this.at)}`, "syntax error ");
  }

  /** An error with the position of the token, counted as in protojson. */
  fault(start: number, reason: string, kind = ""): EtcdError {
    const before = this.#bytes.toString("utf8", 0, start).trimStart();
    const lines = before.split("\n");
    const column = [...(lines.at(-1) ?? "")].length + 1;
    return jsonRejection(`proto: ${kind}(line ${lines.length}:${column}): ${reason}`);
  }

  // Reads a number or a literal, such as `true`.
  #readWord(): string {
    const start = this.at;
    while (isWordByte(this.#bytes[this.at] ?? 0)) this.at++;
    return this.#bytes.toString("latin1", start, this.at);
  }

  #unescape(start: number, end: number): string {
    const bytes = this.#bytes;
    let text = "";
    let from = start;

    for (let at = bytes.indexOf(backslash, start); at >= 0 && at < end;) {
      text += bytes.toString("utf8", from, at);
      const kind = String.fromCharCode(bytes[at + 1] ?? 0);
      from = at + (kind === "u" ? 6 : 2);
      if (kind !== "u") {
        text += decodeEscape(kind);
      } else {
        const unit = this.#codeUnit(at);
        if (unit >= 0xd800 && unit <= 0xdfff) {
          text += this.#readSurrogatePair(unit, from, start);
          from += 6;
        } else {
          text += String.fromCharCode(unit);
        }
      }
      at = bytes.indexOf(backslash, from);
    }

    return text + bytes.toString("utf8", from, end);
  }

  // The second half of a surrogate pair must follow the first one.
  #readSurrogatePair(high: number, at: number, start: number): string {
    const bytes = this.#bytes;
    if (bytes.length - at < 6) throw jsonRejection(`proto: ${unexpectedEnd}`);
    const low = bytes[at] === backslash && bytes[at + 1] === 0x75 ? this.#codeUnit(at) : 0;
    if (high <= 0xdbff && low >= 0xdc00 && low <= 0xdfff) return String.fromCharCode(high, low);

    const shown = JSON.stringify(bytes.toString("utf8", at, at + 6));
    throw this.fault(start - 1, `invalid escape code ${shown} in string`, "syntax error ");
  }

  #codeUnit(at: number): number {
    const digits = this.#bytes.toString("latin1", at + 2, at + 6);
    if (!/^[0-9a-fA-F]{4}$/.test(digits)) throw jsonRejection(unexpectedEnd);
    return Number.parseInt(digits, 16);
  }
}

function isWordByte(byte: number): boolean {
  const lowerCase = byte | 0x20;
  const isLetter = lowerCase >= 0x61 && lowerCase <= 0x7a;
  return isDigit(byte) || isLetter || "+-.".includes(String.fromCharCode(byte));
}

function decodeEscape(kind: string): string {
  const text = shortEscapes.get(kind);
  if (text === undefined) throw jsonRejection(unexpectedEnd);
  return text;
}
